import { type Behavior, Behaviors, type StashBuffer, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

/** Puts everything aside until it is told to open; then reports what comes. */
const closed = (stash: StashBuffer<string>, report: (what: string) => void): Behavior<string> =>
  Behaviors.receive((message) => {
    if (message === 'open') return stash.unstashAll(open(stash, report))
    if (message === 'clear') stash.clear()
    else stash.stash(message)
    return Behaviors.same
  })

const open = (stash: StashBuffer<string>, report: (what: string) => void): Behavior<string> =>
  Behaviors.receive((message) => {
    if (message === 'close') return closed(stash, report)
    if (message === 'fail') throw new Error('failed')
    report(message)
    return Behaviors.same
  })

function fixture(capacity = 3, options = {}) {
  const kit = ActorTestKit.create(options)
  const heard: string[] = []
  const ref = kit.spawn(
    Behaviors.setup<string>((context) =>
      closed(context.stash(capacity), (what) => void heard.push(what)),
    ),
  )
  const tell = async (...messages: string[]): Promise<void> => {
    for (const message of messages) ref.tell(message)
    await kit.settle()
  }
  return { kit, heard, ref, tell, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('a stash', () => {
  it('delivers unstashed messages in order, before messages that arrived later', async () => {
    await using f = fixture()

    await f.tell('1', '2', 'open', '3')

    expect(f.heard).toEqual(['1', '2', '3'])
  })

  it('can be filled and emptied repeatedly', async () => {
    await using f = fixture()

    await f.tell('1', 'open', 'close', '2', '3', 'open', '4')

    expect(f.heard).toEqual(['1', '2', '3', '4'])
  })

  it('accepts the remaining unstashed messages again if one of them switches the actor back to a stashing behavior', async () => {
    await using f = fixture(5)

    await f.tell('1', 'close', '2', 'open')
    expect(f.heard).toEqual(['1'])
    await f.tell('open')

    expect(f.heard).toEqual(['1', '2'])
  })

  it('turns the remaining unstashed messages into dead letters when a handler throws and the actor stops', async () => {
    await using f = fixture()

    await f.tell('1', 'fail', '2', 'open')

    expect(f.heard).toEqual(['1'])
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['2'])
  })

  it('turns cleared messages into dead letters', async () => {
    await using f = fixture()

    await f.tell('1', '2', 'clear', 'open')

    expect(f.heard).toEqual([])
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['1', 'StashCleared'],
      ['2', 'StashCleared'],
    ])
  })

  it('reports its size and capacity, and rejects a capacity of 0', async () => {
    await using kit = ActorTestKit.create()
    const seen: unknown[] = []
    kit.spawn(
      Behaviors.setup<string>((context) => {
        try {
          context.stash(0)
        } catch (error) {
          seen.push((error as Error).message)
        }
        const stash = context.stash(1)
        seen.push(stash.size, stash.isEmpty, stash.isFull)
        stash.stash('x')
        seen.push(stash.size, stash.isEmpty, stash.isFull, stash.capacity)
        return Behaviors.empty
      }),
    )
    await kit.settle()

    expect(seen).toEqual([
      "a stash's capacity must be a whole number >= 1, got 0",
      0,
      true,
      false,
      1,
      false,
      true,
      1,
    ])
  })
})

describe('the stash of an actor that fails', () => {
  /** Stashes numbers; fails at `fail`; a fresh behavior reports everything. */
  function failing(strategy: SupervisorStrategy, started: () => void, heard: string[]) {
    return Behaviors.supervise(
      Behaviors.setup<string>((context) => {
        started()
        const stash = context.stash(10)
        return Behaviors.receive((message) => {
          if (message.startsWith('-')) {
            stash.stash(message.slice(1))
            return Behaviors.same
          }
          heard.push(message)
          if (message.startsWith('fail')) throw new Error('as planned')
          return message === 'open' ? stash.unstashAll(Behaviors.same) : Behaviors.same
        })
      }),
    ).onFailure(strategy)
  }

  it('continues with the next unstashed message when the actor resumes', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(failing(SupervisorStrategy.resume, () => {}, heard))

    for (const message of ['-a', '-fail', '-b', 'open', 'later']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(['open', 'a', 'fail', 'b', 'later'])
  })

  it.each([
    ['restarts', SupervisorStrategy.restart()],
    ['restarts with backoff', SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 1_000 })],
  ])(
    'is delivered first to the new behavior when the actor %s, even after two failures',
    async (_, strategy) => {
      await using kit = ActorTestKit.create()
      const heard: string[] = []
      let starts = 0
      const ref = kit.spawn(failing(strategy, () => void starts++, heard))

      for (const message of ['-a', '-fail too', '-b', 'fail', 'later']) ref.tell(message)
      await kit.clock.advance('10s')

      expect(starts).toBe(3)
      expect(heard).toEqual(['fail', 'a', 'fail too', 'b', 'later'])
      expect(kit.deadLetters).toEqual([])
    },
  )

  it('has each of its messages turned into one dead letter when the actor stops', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(failing(SupervisorStrategy.stop, () => {}, []))

    for (const message of ['-a', '-b', 'fail', 'later']) ref.tell(message)
    await kit.settle()

    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['a', 'b', 'later'])
  })

  it('stays usable and loses no messages across restarts if it was created outside Behaviors.supervise', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        // Made once, outside of what restarts.
        const stash = context.stash(3)
        return Behaviors.supervise(
          Behaviors.receive<string>((message) => {
            if (message.startsWith('-')) stash.stash(message.slice(1))
            else heard.push(message)
            if (message === 'fail') throw new Error('as planned')
            return message === 'open' ? stash.unstashAll(Behaviors.same) : Behaviors.same
          }),
        ).onFailure(SupervisorStrategy.restart())
      }),
    )

    for (const message of ['-a', 'fail', '-b', 'fail', '-c', 'open', '-d', '-e']) ref.tell(message)
    await kit.settle()
    expect(heard).toEqual(['fail', 'a', 'fail', 'b', 'open', 'c'])
    await kit.stop(ref)

    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['d', 'e'])
  })

  it('has the capacity that the actor passed to context.stash after its latest restart', async () => {
    await using kit = ActorTestKit.create()
    const seen: unknown[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          const stash = context.stash(++starts)
          seen.push(stash.capacity)
          return Behaviors.receive(() => {
            throw new Error('as planned')
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('a')
    ref.tell('b')
    await kit.settle()

    expect(seen).toEqual([1, 2, 3])
  })

  it('cannot be given two capacities by one setup, but can by a later one', async () => {
    await using kit = ActorTestKit.create()
    const seen: number[] = []
    const later = Behaviors.setup<string>((context) => {
      seen.push(context.stash(7).capacity)
      return Behaviors.ignore
    })

    kit.spawn(
      Behaviors.setup<string>((context) => {
        expect(context.stash(100)).toBe(context.stash(100))
        expect(() => context.stash(2)).toThrow('an actor has one stash')
        seen.push(context.stash(100).capacity)
        return later
      }),
    )
    await kit.settle()

    expect(seen).toEqual([100, 7])
  })
})
