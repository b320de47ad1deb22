import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// ActorContextSpec: what an actor can ask its context for.

type Work = (context: ActorContext<Work>) => Behavior<Work> | void

/** Does what it is told. */
const willing = (): Behavior<Work> =>
  Behaviors.receive(
    (work, context) => work(context) ?? Behaviors.same,
    () => Behaviors.same,
  )

function fixture(behavior: Behavior<Work> = willing()) {
  const kit = ActorTestKit.create()
  const ref = kit.spawn(behavior, 'me')
  /** Runs `work` in the turn of the actor, and waits until everything has come to rest. */
  const within = async (work: Work): Promise<void> => {
    ref.tell(work)
    await kit.settle()
  }
  return { kit, ref, within, [Symbol.asyncDispose]: () => kit.shutdown() }
}

const codeOf = (call: () => unknown): string => {
  try {
    call()
  } catch (error) {
    return (error as { code: string }).code
  }
  return 'no error'
}

describe('the context of an actor', () => {
  it("exposes the actor's own ref and its system", async () => {
    await using f = fixture()
    const seen: unknown[] = []

    await f.within((context) => void seen.push(context.self, context.system))

    expect(seen).toEqual([f.ref, f.kit.system])
  })

  it('is the same object in setup, message handlers and signal handlers, even after a restart', async () => {
    await using kit = ActorTestKit.create()
    const seen = new Set<unknown>()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          seen.add(context)
          return Behaviors.receive(
            (message, inMessage) => {
              seen.add(inMessage)
              if (message === 'fail') throw new Error('as told')
              return Behaviors.stopped
            },
            (_, inSignal) => {
              seen.add(inSignal)
              return Behaviors.same
            },
          )
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('fail')
    ref.tell('stop')
    await kit.settle()

    expect(seen.size).toBe(1)
  })

  it('lists a child while it is stopping, but not after it has stopped', async () => {
    await using f = fixture()
    const seen: [number, boolean][] = []
    const look: Work = (context) =>
      void seen.push([context.children.length, context.child('slow') !== undefined])
    await f.within((context) => {
      const child = context.spawn(willing(), 'slow')
      // It has to wait for a child of its own before it can end.
      child.tell((inner) => {
        inner.spawn(Behaviors.empty)
      })
    })
    await f.within(look)
    await f.within((context) => {
      context.stop(context.child('slow') as ActorRef<never>)
      look(context)
    })
    await f.within(look)

    expect(seen).toEqual([
      [1, true],
      [1, true],
      [0, false],
    ])
  })

  it('returns a snapshot of the children that a later spawn does not change', async () => {
    await using f = fixture()
    let children: readonly unknown[] = []

    await f.within((context) => {
      children = context.children
      context.spawn(Behaviors.empty)
    })

    expect(children).toEqual([])
  })

  it('gives anonymous children names that are not reused', async () => {
    await using f = fixture()
    const names = new Set<string>()

    for (let i = 0; i < 100; i++) {
      await f.within((context) => {
        const child = context.spawn<never>(Behaviors.empty)
        names.add(child.path)
        context.stop(child)
      })
    }

    expect(names.size).toBe(100)
    expect([...names].slice(0, 3)).toEqual(['/user/me/$a', '/user/me/$b', '/user/me/$c'])
  })

  it('ignores a request to stop a child that has already stopped', async () => {
    await using f = fixture()
    let child: ActorRef<'stop'> | undefined
    await f.within((context) => {
      child = context.spawn(Behaviors.receive<'stop'>(() => Behaviors.stopped))
      child.tell('stop')
    })

    await f.within((context) => context.stop(child as ActorRef<'stop'>))

    expect(f.kit.system.metrics.failures).toBe(0)
  })

  it('does not stop a new child when given the ref of an earlier child with the same name', async () => {
    await using f = fixture()
    const children: ActorRef<never>[] = []
    const spawn: Work = (context) => void children.push(context.spawn<never>(Behaviors.empty, 'x'))
    await f.within(spawn)
    await f.within((context) => context.stop(children[0] as ActorRef<never>))
    await f.within(spawn)

    await f.within((context) => context.stop(children[0] as ActorRef<never>))

    let left = 0
    await f.within((context) => void (left = context.children.length))
    expect(left).toBe(1)
  })

  it('throws NOT_A_CHILD when asked to stop a grandchild, a message adapter or a probe', async () => {
    await using f = fixture()
    const probe = f.kit.createProbe<never>()
    const codes: string[] = []
    let grandchild: ActorRef<never> | undefined
    await f.within((context) => {
      context.spawn(willing(), 'child').tell((inner) => {
        grandchild = inner.spawn<never>(Behaviors.empty)
      })
    })

    await f.within((context) => {
      const others = [grandchild, probe.ref, context.messageAdapter<number>(() => () => {})]
      for (const other of others) codes.push(codeOf(() => context.stop(other as ActorRef<never>)))
    })

    expect(codes).toEqual(['NOT_A_CHILD', 'NOT_A_CHILD', 'NOT_A_CHILD'])
  })

  it('lets a child finish its current message before stopping it', async () => {
    await using f = fixture()
    const notes: string[] = []

    await f.within((context) => {
      const child = context.spawn(
        Behaviors.receive<() => void>(
          (work) => {
            work()
            notes.push('finished')
            return Behaviors.same
          },
          (signal) => {
            notes.push(signal.type)
            return Behaviors.same
          },
        ),
      )
      // The child tells its parent to stop it, in the middle of its own turn.
      child.tell(() => f.ref.tell((parent) => parent.stop(child)))
    })

    expect(notes).toEqual(['finished', 'PostStop'])
  })

  it('finds a child by name after a restart with stopChildren: false', async () => {
    await using kit = ActorTestKit.create()
    const found: (string | undefined)[] = []
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<'fail'>((context) => {
          found.push(context.child('a')?.path)
          if (context.child('a') === undefined) context.spawn(Behaviors.empty, 'a')
          return Behaviors.receive(() => {
            throw new Error('as told')
          })
        }),
      ).onFailure(SupervisorStrategy.restart({ stopChildren: false })),
      'me',
    )

    ref.tell('fail')
    await kit.settle()

    expect(found).toEqual([undefined, '/user/me/a'])
  })

  it.each(['', '$a', 'a/b', 'a b', 'ä', '%', '%zz', '#'])(
    'rejects %j as the name of a child',
    async (name) => {
      await using f = fixture()
      let code = ''

      await f.within((context) => void (code = codeOf(() => context.spawn(Behaviors.empty, name))))

      expect(code).toBe('INVALID_NAME')
    },
  )

  it.each(['a', 'A-b_c.d', 'a$', '%20', "-*+:@&=,!~';"])(
    'accepts %j as the name of a child',
    async (name) => {
      await using f = fixture()
      let path = ''

      await f.within((context) => void (path = context.spawn(Behaviors.empty, name).path))

      expect(path).toBe(`/user/me/${name}`)
    },
  )
})
