import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// OrElseSpec, and ReceivePartialSpec: what one behavior leaves unhandled another one may handle.

/** Handles texts that begin with its name, and counts them. */
const knowing = (name: string, notes: string[], count = 1): Behavior<string> =>
  Behaviors.receive<string>(
    (message) => {
      if (!message.startsWith(name)) return Behaviors.unhandled
      if (message.endsWith('stop')) return Behaviors.stopped
      if (message.endsWith('fail')) throw new Error('as told')
      notes.push(`${name} ${count}: ${message}`)
      return message.endsWith('same') ? Behaviors.same : knowing(name, notes, count + 1)
    },
    (signal) => {
      if (signal.type === 'PostStop') notes.push(`${name} ${signal.type}`)
      return Behaviors.unhandled
    },
  )

function fixture(wrap: (behavior: Behavior<string>) => Behavior<string> = (behavior) => behavior) {
  const kit = ActorTestKit.create()
  const notes: string[] = []
  const ref = kit.spawn(wrap(Behaviors.orElse(knowing('a', notes), knowing('b', notes))))
  const tell = async (...messages: string[]): Promise<void> => {
    for (const message of messages) ref.tell(message)
    await kit.settle()
  }
  return { kit, notes, ref, tell, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('Behaviors.orElse', () => {
  it('passes a message to the second behavior if the first does not handle it', async () => {
    await using f = fixture()

    await f.tell('a same', 'b same')

    expect(f.notes).toEqual(['a 1: a same', 'b 1: b same'])
  })

  it('reports a message as unhandled if neither behavior handles it', async () => {
    await using f = fixture()

    await f.tell('c')

    expect(f.kit.unhandled.map(({ message }) => message)).toEqual(['c'])
  })

  it('lets each of the two behaviors change state independently', async () => {
    await using f = fixture()

    await f.tell('a', 'a', 'b', 'a', 'b')

    expect(f.notes).toEqual(['a 1: a', 'a 2: a', 'b 1: b', 'a 3: a', 'b 2: b'])
  })

  it('keeps working after 20,000 behavior changes', async () => {
    await using f = fixture()

    await f.tell(...Array.from({ length: 20_000 }, (_, i) => (i % 2 === 0 ? 'a' : 'b')))

    expect(f.notes.slice(-2)).toEqual(['a 10000: a', 'b 10000: b'])
  })

  it.each(['a stop', 'b stop'])(
    'stops the actor, and sends PostStop to both behaviors, when either behavior stops: %s',
    async (message) => {
      await using f = fixture()
      const probe = f.kit.createProbe<never>()

      await f.tell(message)

      await probe.expectTerminated(f.ref)
      expect(f.notes).toEqual(['a PostStop', 'b PostStop'])
    },
  )

  it('resets both behaviors when the actor restarts after a failure in one of them', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(behavior).onFailure(SupervisorStrategy.restart()),
    )

    await f.tell('a', 'b', 'b fail', 'a', 'b')

    expect(f.notes).toEqual(['a 1: a', 'b 1: b', 'a 1: a', 'b 1: b'])
  })

  it('runs the Behaviors.setup factory of each behavior once', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const setUp = (name: string): Behavior<string> =>
      Behaviors.setup((context) => {
        notes.push(`${name} set up in ${context.self.path}`)
        return knowing(name, notes)
      })
    const ref = kit.spawn(Behaviors.orElse(setUp('a'), setUp('b')), 'pair')

    for (const message of ['b', 'a', 'b']) ref.tell(message)
    await kit.settle()

    expect(notes).toEqual([
      'a set up in /user/pair',
      'b set up in /user/pair',
      'b 1: b',
      'a 1: a',
      'b 2: b',
    ])
  })

  it('supports async handlers in both behaviors', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const slow = (name: string, count: number): Behavior<string> =>
      Behaviors.receive(async (message) => {
        await Promise.resolve()
        if (!message.startsWith(name)) return Behaviors.unhandled
        notes.push(`${name} ${count}`)
        return slow(name, count + 1)
      })
    const ref = kit.spawn(Behaviors.orElse(slow('a', 1), slow('b', 1)))

    for (const message of ['a', 'b', 'b', 'c', 'a']) ref.tell(message)
    await kit.settle()

    expect(notes).toEqual(['a 1', 'b 1', 'b 2', 'a 2'])
    expect(kit.unhandled.map(({ message }) => message)).toEqual(['c'])
  })

  it('passes Terminated to the second behavior if the first does not handle it', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    const ref: ActorRef<string> = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watch(target)
        return Behaviors.orElse(
          knowing('a', notes),
          Behaviors.receiveSignal<string>((signal) => {
            notes.push(signal.type)
            return Behaviors.same
          }),
        )
      }),
    )
    await kit.settle()

    await kit.stop(target)
    ref.tell('a')
    await kit.settle()

    expect(notes).toEqual(['Terminated', 'a 1: a'])
  })

  it('can be nested to combine three behaviors', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.orElse(
        Behaviors.orElse(knowing('a', notes), knowing('b', notes)),
        knowing('c', notes),
      ),
    )

    for (const message of ['c', 'b', 'a', 'c', 'b']) ref.tell(message)
    await kit.settle()

    expect(notes).toEqual(['c 1: c', 'b 1: b', 'a 1: a', 'c 2: c', 'b 2: b'])
  })

  it.each([
    ['same', Behaviors.same],
    ['unhandled', Behaviors.unhandled],
  ])(
    'fails the actor with INVALID_BEHAVIOR if one argument is Behaviors.%s',
    async (name, none) => {
      await using kit = ActorTestKit.create()
      const probe = kit.createProbe<never>()

      const ref = kit.spawn(Behaviors.orElse<string>(knowing('a', []), none))

      await probe.expectTerminated(ref)
      expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
        code: 'INVALID_BEHAVIOR',
        message: expect.stringContaining(`Behaviors.${name}`),
      })
    },
  )
})

describe('context.delegate', () => {
  it("lets another behavior handle the message, and the behavior returned by that delegate becomes the actor's behavior", async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<string>((message, context) => {
        if (message.startsWith('x')) {
          notes.push(message)
          return Behaviors.same
        }
        return context.delegate(knowing('a', notes), message)
      }),
    )

    for (const message of ['x', 'a', 'a', 'c', 'x']) ref.tell(message)
    await kit.settle()

    // The first `a` made the delegate's next behavior that of the actor.
    expect(notes).toEqual(['x', 'a 1: a', 'a 2: a'])
    expect(kit.unhandled.map(({ message }) => message)).toEqual(['c', 'x'])
  })

  it("makes the delegate the actor's behavior if the delegate returns Behaviors.same", async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const delegated: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<string>((message, context) => {
        delegated.push(message)
        return context.delegate(knowing('a', notes), message)
      }),
    )

    ref.tell('a same')
    ref.tell('b')
    await kit.settle()

    expect(delegated).toEqual(['a same'])
    expect(notes).toEqual(['a 1: a same'])
    expect(kit.unhandled.map(({ message }) => message)).toEqual(['b'])
  })
})
