import { type Behavior, Behaviors } from '@troupe/actor'
import { failAsk } from '@troupe/actor/spi'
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
  ['TARGET_TERMINATED', throwing, 50_000, 'ActorError'],
  ['NOT_SERIALIZABLE', refusing, 50_000, 'ActorError'],
  ['INVALID_ARGUMENT', silent, 0, 'RangeError'],
])(
  'an ask that fails with %s has a stack that leads to the caller',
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
