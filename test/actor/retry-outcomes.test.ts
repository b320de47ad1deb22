import { type ActorRef, type Askable, askAgain, Behaviors, request } from '@troupe/actor'
import { failAsk, type SystemCore, Undelivered } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Get = { type: 'Get'; replyTo: ActorRef<string> }
type Options = { attempts: number; timeoutMs: number; retryTimeouts?: boolean }

describe.each<[string, (target: Askable<Get>, options: Options) => Promise<string>]>([
  ['request', (target, options) => request(target, { type: 'Get' }, options)],
  [
    'askAgain',
    (target, options) =>
      askAgain(target, (replyTo: ActorRef<string>) => ({ type: 'Get', replyTo }), options),
  ],
])('%s with several attempts', (_, ask) => {
  /** Each attempt meets the next of `fates`: a reply, silence, or a failure with that code. */
  async function run(fates: string[], options: object = {}) {
    await using kit = ActorTestKit.create()
    const began = kit.clock.monotonicMs()
    const sentAt: number[] = []
    const target = kit.spawn(
      Behaviors.receive<Get>((message) => {
        const fate = fates[sentAt.push(kit.clock.monotonicMs() - began) - 1]!
        if (fate === 'reply') message.replyTo.tell(fate)
        else if (fate !== 'silence') failAsk(message, { code: fate, message: 'lost' })
        return Behaviors.same
      }),
    )
    const result = ask(target, { attempts: fates.length, timeoutMs: 5_000, ...options }).catch(
      ({ code }) => code,
    )
    await kit.clock.advance('1m')
    return { result: await result, sentAt }
  }

  it.each(['MAILBOX_FULL', 'NOT_DELIVERED', 'NO_ROUTEES', 'TARGET_TERMINATED'])(
    "fails with the last attempt's error (%s) if no earlier attempt can have been handled, and otherwise with OUTCOME_UNKNOWN",
    async (code) => {
      expect((await run(['NOT_DELIVERED', code])).result).toBe(code)
      expect((await run(['silence', code])).result).toBe('OUTCOME_UNKNOWN')
      expect((await run(['OUTCOME_UNKNOWN', 'NOT_DELIVERED', code])).result).toBe('OUTCOME_UNKNOWN')
    },
  )

  it.each([
    [['silence', 'reply'], true, 'reply', [0, 5_000]],
    [['silence', 'reply'], false, 'ASK_TIMED_OUT', [0]],
    [['OUTCOME_UNKNOWN', 'NOT_DELIVERED', 'reply'], false, 'reply', [0, 1_000, 2_000]],
    [['NO_ROUTEES', 'silence', 'reply'], false, 'ASK_TIMED_OUT', [0, 1_000]],
    [['reply', 'reply'], 'false', 'INVALID_SETTING', []],
  ])(
    'retries a timeout only if retryTimeouts is true (attempt outcomes: %j, retryTimeouts: %j)',
    async (fates, retryTimeouts, result, sentAt) => {
      expect(await run(fates, { retryTimeouts })).toEqual({ result, sentAt })
    },
  )

  it.each([[[0, 1, 2]], [[0, 0, 0]]])(
    'does not deduplicate the messages that a custom Askable fans out within one attempt (target actors: %j)',
    async (indexes) => {
      await using kit = ActorTestKit.create()
      let runs = 0
      const counting = Behaviors.receive<Get>(({ replyTo }) => {
        replyTo.tell(String(++runs))
        return Behaviors.same
      })
      const refs = indexes.map(() => kit.spawn(counting))
      const all: Askable<Get> = {
        ask: (create, options) =>
          Promise.all(indexes.map((i) => refs[i]!.ask(create, options))) as never,
      }
      expect(await ask(all, { attempts: 3, timeoutMs: 1_000 })).toEqual(['1', '2', '3'])
    },
  )
})

it('request() retries after a short delay when sharding has routed the message to a removed node', async () => {
  await using kit = ActorTestKit.create()
  const probe = kit.createProbe<Get>()
  const { path } = probe.ref
  ;(kit.system as SystemCore).proxyTargets.set(probe.ref, { actorPath: path })
  const result = request(probe.ref, { type: 'Get' }, { attempts: 2, retryTimeouts: false })
  const first = await probe.receiveMessage()
  await kit.clock.advance('5s')
  first.replyTo.tell(new Undelivered(path, 'NodeRemoved') as never)
  await probe.expectNoMessage(50)
  await kit.clock.advance(100)
  ;(await probe.receiveMessage()).replyTo.tell('reply')
  expect(await result).toBe('reply')
})
