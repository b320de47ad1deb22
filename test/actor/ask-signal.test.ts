import { ActorTestKit } from '@troupe/testkit'
import { getEventListeners } from 'node:events'
import { ActorError, Behaviors } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import { doubling, type Question, question } from './doubling.ts'

describe('an ask with an AbortSignal', () => {
  it('rejects with the abort reason, and a later reply becomes a dead letter', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Question>()
    const controller = new AbortController()
    const reason = new Error('the customer has left')
    const outcome = probe.ref
      .ask(question(1), { timeoutMs: 1_000, signal: controller.signal })
      .catch((error: unknown) => error)
    const { replyTo } = await probe.expectMessage()

    controller.abort(reason)

    expect(await outcome).toBe(reason)
    expect(kit.clock.timers.size).toBe(0)
    replyTo.tell(2)
    expect(kit.deadLetters.map((each) => [each.message, each.reason])).toEqual([[2, 'LateReply']])
    expect(kit.system.metrics.asksTimedOut).toBe(0)
  })

  it('sends nothing if the signal is already aborted', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Question>()
    let made = 0

    const outcome = probe.ref.ask<number>(
      (replyTo) => {
        made++
        return question(1)(replyTo)
      },
      { timeoutMs: 1_000, signal: AbortSignal.abort('too late') },
    )

    await expect(outcome).rejects.toBe('too late')
    await probe.expectNoMessage()
    expect(made).toBe(0)
  })

  it('settles, and leaves no timer or abort listener, if it is aborted or replied to while its message is being created', async () => {
    await using kit = ActorTestKit.create()
    const silent = kit.spawn<Question>(Behaviors.ignore)
    const [aborted, answered] = [new AbortController(), new AbortController()]

    const outcomes = Promise.allSettled([
      silent.ask<number>(
        (replyTo) => {
          aborted.abort('changed my mind')
          return question(1)(replyTo)
        },
        { timeoutMs: 1_000, signal: aborted.signal },
      ),
      silent.ask<number>(
        (replyTo) => {
          replyTo.tell(7)
          return question(1)(replyTo)
        },
        { timeoutMs: 1_000, signal: answered.signal },
      ),
    ])

    expect(kit.clock.timers.size).toBe(0)
    expect(getEventListeners(answered.signal, 'abort')).toEqual([])
    expect(await outcomes).toEqual([
      { status: 'rejected', reason: 'changed my mind' },
      { status: 'fulfilled', value: 7 },
    ])
  })

  it.each(['reply', 'timeout'])('removes its abort listener after the %s', async (end) => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<Question>(end === 'reply' ? doubling : Behaviors.ignore)
    const controller = new AbortController()
    const listeners = (): number => getEventListeners(controller.signal, 'abort').length
    const outcome = ref
      .ask(question(4), { timeoutMs: 100, signal: controller.signal })
      .catch((error: ActorError) => error.code)
    expect(listeners()).toBe(1)

    await kit.clock.advance(100)

    expect(await outcome).toBe(end === 'reply' ? 8 : 'ASK_TIMED_OUT')
    expect(listeners()).toBe(0)
    controller.abort()
  })
})
