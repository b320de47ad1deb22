import { type ActorRef, type Behavior, Behaviors, type SpawnOptions } from '@troupe/actor'
import { internal, SystemMessage } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Do = (self: { readonly context: import('@troupe/actor').ActorContext<Do> }) => Behavior<Do>

/** Does what it is told, and notes its end. */
const willing = (note: (what: string) => void = () => {}): Behavior<Do> =>
  Behaviors.receive<Do>(
    (work, context) => work({ context }),
    (signal, context) => {
      note(`${context.self.path} ${signal.type}`)
      return Behaviors.same
    },
  )

describe('child actors', () => {
  it('have paths under their parent, and are returned by context.children and context.child', async () => {
    await using kit = ActorTestKit.create()
    const children: ActorRef<never>[] = []
    const parent = kit.spawn(willing(), 'parent')

    parent.tell(({ context }) => {
      children.push(context.spawn(Behaviors.empty, 'child'), context.spawn(Behaviors.empty))
      expect(context.children).toEqual(children)
      expect(context.child('child')).toBe(children[0])
      expect(context.child('nobody')).toBeUndefined()
      return Behaviors.same
    })
    await kit.settle()

    expect(children.map(({ path }) => path)).toEqual(['/user/parent/child', '/user/parent/$a'])
    expect(children[0]?.equals(children[0])).toBe(true)
    expect(children[0]?.equals(children[1] as ActorRef<never>)).toBe(false)
  })

  it('need a valid name that no running or stopping sibling has', async () => {
    await using kit = ActorTestKit.create()
    const codes: unknown[] = []
    const parent = kit.spawn(willing(), 'parent')

    parent.tell(({ context }) => {
      const child = context.spawn<never>(Behaviors.empty, 'a')
      context.stop(child)
      try {
        context.spawn(Behaviors.empty, 'a')
      } catch (error) {
        codes.push((error as { code: unknown }).code)
      }
      try {
        context.spawn(Behaviors.empty, '$a')
      } catch (error) {
        codes.push((error as { code: unknown }).code)
      }
      return Behaviors.same
    })
    await kit.settle()
    expect(codes).toEqual(['NAME_TAKEN', 'INVALID_NAME'])

    parent.tell(({ context }) => {
      codes.push(context.spawn(Behaviors.empty, 'a').path)
      return Behaviors.same
    })
    await kit.settle()
    expect(codes.at(-1)).toBe('/user/parent/a')
  })

  it('keep their name reserved while they wait for their own children to stop', async () => {
    // One message per turn: the parent speaks while the child is in the middle of its end.
    await using kit = ActorTestKit.create({ settings: { throughput: 1 } })
    const seen: string[] = []
    const parent = kit.spawn(willing(), 'parent')
    parent.tell(({ context }) => {
      context.spawn(willing(), 'child').tell(({ context: inner }) => {
        inner.spawn(Behaviors.empty)
        return Behaviors.same
      })
      return Behaviors.same
    })
    await kit.settle()

    parent.tell(({ context }) => {
      context.stop(context.child('child') as ActorRef<never>)
      return Behaviors.same
    })
    for (let i = 0; i < 3; i++) {
      parent.tell(({ context }) => {
        const isThere = context.child('child') !== undefined
        try {
          context.spawn(Behaviors.empty, 'child')
          seen.push(isThere ? 'two of one name' : 'free')
        } catch (error) {
          seen.push((error as { code: string }).code)
        }
        return Behaviors.same
      })
    }
    await kit.settle()

    expect(seen[0]).toBe('NAME_TAKEN')
    expect(seen).not.toContain('two of one name')
  })

  it('are the only actors that context.stop accepts, and stopping a child twice has no effect', async () => {
    await using kit = ActorTestKit.create()
    const stranger = kit.spawn<never>(Behaviors.empty, 'stranger')
    const failures: string[] = []
    const parent = kit.spawn(willing(), 'parent')

    parent.tell(({ context }) => {
      const child = context.spawn<never>(Behaviors.empty, 'child')
      context.stop(child)
      context.stop(child)
      for (const other of [stranger, context.self]) {
        try {
          context.stop(other)
        } catch (error) {
          failures.push((error as { code: string }).code)
        }
      }
      return Behaviors.same
    })
    await kit.settle()

    expect(failures).toEqual(['NOT_A_CHILD', 'NOT_A_CHILD'])
  })

  it('release their name if they fail to start', async () => {
    await using kit = ActorTestKit.create()
    const parent = kit.spawn(willing(), 'parent')
    parent.tell(({ context }) => {
      const broken = Behaviors.setup<never>(() => {
        throw new Error('cannot start')
      })
      context.spawn(broken, 'child')
      return Behaviors.same
    })
    await kit.settle()

    const left: number[] = []
    parent.tell(({ context }) => {
      left.push(context.children.length)
      context.spawn(Behaviors.empty, 'child')
      return Behaviors.same
    })
    await kit.settle()

    expect(left).toEqual([0])
    expect(kit.system.metrics.failures).toBe(1)
  })

  it('cannot be spawned with invalid or misspelled options', async () => {
    await using kit = ActorTestKit.create()
    const codes: string[] = []
    kit.spawn(willing()).tell(({ context }) => {
      const misspelled = { mailboxCapasity: 3 } as SpawnOptions
      for (const options of [{ mailboxCapacity: 0 }, { handlerTimeoutMs: 0 }, misspelled]) {
        try {
          context.spawn(Behaviors.empty, 'x', options)
        } catch (error) {
          codes.push((error as { code: string }).code)
        }
      }
      return Behaviors.same
    })
    await kit.settle()

    expect(codes).toEqual(['INVALID_SETTING', 'INVALID_SETTING', 'INVALID_SETTING'])
  })
})

describe('an actor that stops', () => {
  it('stops its children before it receives PostStop', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const note = (what: string): void => void notes.push(what)
    const top = kit.spawn(willing(note), 'top')
    top.tell(({ context }) => {
      context.spawn(willing(note), 'a').tell(({ context: inner }) => {
        inner.spawn(willing(note), 'b')
        return Behaviors.same
      })
      return Behaviors.same
    })
    await kit.settle()

    top.tell(() => Behaviors.stopped)
    await kit.settle()

    expect(notes).toEqual(['/user/top/a/b PostStop', '/user/top/a PostStop', '/user/top PostStop'])
  })

  it('is counted as a failure if it stops because its setup throws, but not if its initial behavior is Behaviors.stopped', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []

    kit.spawn(
      Behaviors.setup<never>(() => {
        throw new Error('cannot start')
      }),
    )
    kit.spawn(Behaviors.stopped)
    await kit.settle()

    expect(notes).toEqual([])
    expect(kit.system.metrics.failures).toBe(1)
  })

  it('turns each message in its mailbox and its stash into one dead letter', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        const stash = context.stash(10)
        return Behaviors.receive((message) => {
          if (message === 'stop') return Behaviors.stopped
          stash.stash(message)
          return Behaviors.same
        })
      }),
    )

    for (const message of ['stashed', 'stop', 'waiting 1', 'waiting 2']) ref.tell(message)
    await kit.settle()
    ref.tell('too late')

    expect(kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['stashed', 'ActorStopped'],
      ['waiting 1', 'ActorStopped'],
      ['waiting 2', 'ActorStopped'],
      ['too late', 'ActorStopped'],
    ])
    expect(kit.deadLetters.every(({ recipient }) => recipient.equals(ref))).toBe(true)
    expect(kit.system.deadLetters.counts.get('ActorStopped')).toBe(4)
  })

  it('turns queued null messages into dead letters like any other message', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(Behaviors.receive<'stop' | null>(() => Behaviors.stopped))
    const idle = kit.spawn<null>(Behaviors.ignore)

    ref.tell('stop')
    ref.tell(null)
    ref.tell(null)
    idle.tell(null)
    internal(idle).tellSystem(new SystemMessage('Stop'))
    await kit.settle()

    expect(kit.deadLetters.map(({ message }) => message)).toEqual([null, null, null])
  })

  it('skips its queued messages, which become dead letters, if its parent stops it with context.stop', async () => {
    await using kit = ActorTestKit.create()
    const heard: number[] = []
    const parent = kit.spawn(willing(), 'parent')
    parent.tell(({ context }) => {
      const child = context.spawn(
        Behaviors.receive<number>((message) => {
          heard.push(message)
          return Behaviors.same
        }),
      )
      for (let i = 0; i < 1_000; i++) child.tell(i)
      context.stop(child)
      return Behaviors.same
    })

    await kit.settle()

    expect(heard).toEqual([])
    expect(kit.deadLetters).toHaveLength(1_000)
  })

  it('cannot spawn children or leave a timer running from its PostStop handler', async () => {
    await using kit = ActorTestKit.create()
    const codes: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<'stop'>(
        () => Behaviors.stopped,
        (_, context) => {
          context.timers.startTimerWithFixedDelay('again', 'stop', 10)
          try {
            context.spawn(Behaviors.empty, 'late')
          } catch (error) {
            codes.push((error as { code: string }).code)
          }
          return Behaviors.same
        },
      ),
    )

    ref.tell('stop')
    await kit.settle()

    expect(codes).toEqual(['ACTOR_STOPPING'])
    expect(kit.clock.timers.size).toBe(0)
  })

  it('still terminates if its PostStop handler throws, and the error is logged', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const ref = kit.spawn(
      Behaviors.receive<'stop'>(
        () => Behaviors.stopped,
        () => {
          throw new Error('no good end')
        },
      ),
    )

    ref.tell('stop')

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('signal handler failed')).toHaveLength(1)
  })

  it('leaves a ref whose messages become dead letters, even after a new actor has taken the same name', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const refs: ActorRef<string>[] = []
    const parent = kit.spawn(willing(), 'parent')
    const spawnChild: Do = ({ context }) => {
      const incarnation = refs.length
      refs.push(
        context.spawn(
          Behaviors.receive((message) => {
            heard.push(`${incarnation} ${message}`)
            return Behaviors.same
          }),
          'child',
        ),
      )
      return Behaviors.same
    }
    parent.tell(spawnChild)
    await kit.settle()
    const [first] = refs as [ActorRef<string>]
    await kit.stop(first)
    parent.tell(spawnChild)
    await kit.settle()
    const second = refs[1] as ActorRef<string>

    first.tell('old')
    second.tell('new')
    await kit.settle()

    expect(heard).toEqual(['1 new'])
    expect(first.path).toBe(second.path)
    expect(first.equals(second)).toBe(false)
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['old'])
  })
})
