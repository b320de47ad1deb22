import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { ActorTestKit, BehaviorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Command =
  | { readonly type: 'Get'; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Skip' }

const counter = (count = 0): Behavior<Command> =>
  Behaviors.receive((message) => {
    switch (message.type) {
      case 'Get':
        message.replyTo.tell(count)
        return counter(count + 1)
      case 'Skip':
        return counter(count + 1)
      default:
        return message satisfies never
    }
  })

const patient = (): Behavior<Command> =>
  Behaviors.receive(async (message) => {
    await Promise.resolve()
    switch (message.type) {
      case 'Get':
        message.replyTo.tell(0)
        return Behaviors.same
      case 'Skip':
        return Behaviors.same
      default:
        return message satisfies never
    }
  })

/** What a newer node may send, in the eyes of this one. */
const unknown = { type: 'Reset', tag: 'new' } as unknown as Command

describe('an unknown message that a handler returns with `default: return message satisfies never`', () => {
  it.each([
    ['a handler', counter()],
    ['an async handler', patient()],
    ['both behaviors of an orElse', Behaviors.orElse(counter(), patient())],
  ])(
    'is reported as unhandled, and the actor keeps its state, when it is returned by %s',
    async (_, behavior) => {
      await using kit = ActorTestKit.create()
      const probe = kit.createProbe<number>()
      const ref = kit.spawn(behavior)

      ref.tell(unknown)
      ref.tell({ type: 'Get', replyTo: probe.ref })

      await probe.expectMessage(0)
      expect(kit.unhandled.map(({ message }) => message)).toEqual([unknown])
    },
  )

  it('is logged at info level the first time its type occurs, and at debug level afterward', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<number>()
    const ref = kit.spawn(counter())
    for (let i = 0; i < 3; i++) ref.tell(unknown)
    ref.tell({ type: 'Get', replyTo: probe.ref })
    await probe.expectMessage(0)

    const lines = kit.logs.withPhrase('unhandled message')
    expect(lines.map(({ level }) => level)).toEqual(['info', 'debug', 'debug'])
    expect(lines[0]?.fields).toMatchObject({ messageType: 'Reset' })
  })

  it('is also treated as unhandled by BehaviorTestKit', () => {
    const kit = BehaviorTestKit.create(counter())

    kit.run(unknown)

    expect(kit.returnedBehavior).toBe(Behaviors.unhandled)
  })

  it("becomes the actor's next behavior if the message is itself a behavior", async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const echo = Behaviors.receive<unknown>((message) => {
      probe.ref.tell(String(message))
      return Behaviors.same
    })
    const ref = kit.spawn(Behaviors.receive<unknown>((message) => message as Behavior<unknown>))

    ref.tell(echo)
    ref.tell('hello')

    await probe.expectMessage('hello')
  })
})
