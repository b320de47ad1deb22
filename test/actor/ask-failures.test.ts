import { type Behavior, Behaviors } from '@troupe/actor'
import { failAsk } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { expect, it } from 'vitest'
import { realSystem } from './real-system.ts'

const silent = Behaviors.receive(() => Behaviors.same)
const throwing = Behaviors.receive(() => {
  throw new Error('broken')
})
const refusing = Behaviors.receive((message) => {
  failAsk(message, { code: 'NOT_SERIALIZABLE', message: 'the state has a function' })
  return Behaviors.same
})

it.each<[string, Behavior<unknown>, number, string]>([
  ['ASK_TIMED_OUT', silent, 1, 'ActorError'],
  ['HANDLER_FAILED', throwing, 50_000, 'ActorError'],
  ['TARGET_TERMINATED', Behaviors.stopped, 50_000, 'ActorError'],
  ['NOT_SERIALIZABLE', refusing, 50_000, 'ActorError'],
  ['INVALID_ARGUMENT', silent, 0, 'RangeError'],
])(
  'an ask that fails with %s has a stack trace that includes the caller',
  async (code, behavior, timeoutMs, name) => {
    // With a long budget, the ask after a reply takes the path that has no promise of its own.
    const { system } = realSystem({ settings: { turnBudgetMs: 60_000 } })
    async function placeOrder(id: number) {
      await system
        .systemActorOf(behavior, `order-${id}`)
        .ask((replyTo) => ({ replyTo }), { timeoutMs })
    }
    const failed = {
      status: 'rejected',
      reason: { name, code, stack: expect.stringContaining('placeOrder') },
    }
    await new Promise((resolve) => setImmediate(resolve))
    expect(await Promise.allSettled([placeOrder(1), placeOrder(2)])).toMatchObject([failed, failed])
  },
)

it('the stack trace of a failed ask includes a caller that does not await it, for up to 1,000 asks per second', async () => {
  await using kit = ActorTestKit.create()
  const ref = kit.spawn(silent)
  function placeOrder() {
    return ref.ask((replyTo) => ({ replyTo }), { timeoutMs: 1_000 }).catch(({ stack }) => stack)
  }
  async function named(asks: number) {
    const stacks = Array.from({ length: asks }, placeOrder)
    await kit.clock.advance('1s')
    return (await Promise.all(stacks)).filter((stack) => stack.includes('placeOrder')).length
  }

  expect([await named(1_000), await named(1_160), await named(10)]).toEqual([1_000, 1_000, 10])
})
