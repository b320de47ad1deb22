import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { doubling, type Question, question } from './doubling.ts'

describe('context.ask', () => {
  type Message = Question['type'] | { readonly type: 'Reply'; readonly value: number } | Failed
  interface Failed {
    readonly type: 'Failed'
    readonly error: unknown
  }

  const asker = (target: ActorRef<Question>, report: ActorRef<unknown>): Behavior<Message> =>
    Behaviors.receive<Message>((message, context) => {
      if (message === 'Question') {
        context.ask(
          target,
          question(4),
          { timeoutMs: 100 },
          (value: number) => ({ type: 'Reply', value }) as const,
          (error) => ({ type: 'Failed', error }) as const,
        )
      } else report.tell(message)
      return Behaviors.same
    })

  it('delivers a timeout to the asking actor as a message', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<unknown>()
    kit.spawn(asker(kit.spawn<Question>(Behaviors.ignore), probe.ref)).tell('Question')

    await kit.clock.advance(100)

    expect(await probe.expectMessage()).toMatchObject({
      type: 'Failed',
      error: { code: 'ASK_TIMED_OUT' },
    })
  })

  it('delivers every reply when 100 asks are pending at once', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<unknown>()
    const ref = kit.spawn(asker(kit.spawn(doubling), probe.ref))

    for (let i = 0; i < 100; i++) ref.tell('Question')

    expect(await probe.receiveMessages(100)).toEqual(
      Array.from({ length: 100 }, () => ({ type: 'Reply', value: 8 })),
    )
  })

  it("maps the reply inside the actor's turn, so that the mapping function can use the context", async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<unknown>()
    const oracle = kit.spawn(doubling)
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.ask(
          oracle,
          question(4),
          { timeoutMs: 100 },
          (value: number) => {
            context.timers.startSingleTimer('k', `later ${value}`, 10)
            return `now ${value}`
          },
          () => 'failed',
        )
        return Behaviors.receive((message) => {
          probe.ref.tell(message)
          return Behaviors.same
        })
      }),
    )

    await kit.clock.advance(10)

    expect(await probe.receiveMessages(2)).toEqual(['now 8', 'later 8'])
  })

  it('fails at once with TARGET_TERMINATED when the target has stopped', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<unknown>()
    const target = kit.spawn(doubling)
    await kit.stop(target)

    kit.spawn(asker(target, probe.ref)).tell('Question')

    expect(await probe.expectMessage()).toMatchObject({
      type: 'Failed',
      error: { code: 'TARGET_TERMINATED' },
    })
  })

  it('turns the reply into a dead letter if the asking actor has stopped', async () => {
    await using kit = ActorTestKit.create()
    const target = kit.createProbe<Question>()
    const ref = kit.spawn(asker(target.ref, kit.createProbe<unknown>().ref))
    ref.tell('Question')
    const { replyTo } = await target.expectMessage()
    await kit.stop(ref)

    replyTo.tell(3)
    await kit.settle()

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      [3, 'ActorStopped'],
    ])
  })

  it('fails the actor if the reply mapping function throws, and the supervisor strategy applies', async () => {
    await using kit = ActorTestKit.create()
    const oracle = kit.spawn(doubling)
    let lives = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          lives++
          return Behaviors.receive(() => {
            context.ask(
              oracle,
              question(4),
              { timeoutMs: 100 },
              (value: number): string => {
                throw new Error(`no message for ${value}`)
              },
              () => 'failed',
            )
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('ask')
    await kit.settle()

    expect(lives).toBe(2)
  })
})
