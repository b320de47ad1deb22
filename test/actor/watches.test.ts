import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { type ActorCell, internal } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { mortal, watcher, watching, type Work } from './watcher.ts'

// WatchSpec, DeathWatchSpec: watches of children, of many, of each other.
describe('watching an actor', () => {
  const failing: Behavior<'fail'> = Behaviors.receive(() => {
    throw new Error('as told')
  })

  it('allows repeating watchWith with the same message, but throws for another message or a plain watch', async () => {
    await using f = watching()
    const codes: string[] = []
    f.ref.tell((context) => {
      context.watchWith(f.target, 'gone')
      context.watchWith(f.target, 'gone')
      for (const again of [
        () => context.watchWith(f.target, 'other'),
        () => context.watch(f.target),
      ]) {
        try {
          again()
        } catch (error) {
          codes.push((error as { code: string }).code)
        }
      }
    })
    await f.kit.settle()

    f.target.tell('stop')

    await f.probe.expectMessage('gone')
    await f.probe.expectNoMessage()
    expect(codes).toEqual(['WATCHED_OTHERWISE', 'WATCHED_OTHERWISE'])
  })

  it('throws if watchWith is called again with a different message, where both messages are Maps with different entries', async () => {
    await using kit = ActorTestKit.create()
    const target = kit.spawn(Behaviors.empty)
    const outcome = kit.createProbe<unknown>()
    kit.spawn(
      Behaviors.setup<ReadonlyMap<string, number>>((context) => {
        context.watchWith(target, new Map([['a', 1]]))
        try {
          context.watchWith(target, new Map([['b', 2]]))
          outcome.ref.tell('taken for the same')
        } catch (error) {
          outcome.ref.tell((error as { code: unknown }).code)
        }
        return Behaviors.empty
      }),
    )

    await outcome.expectMessage('WATCHED_OTHERWISE')
  })

  it('with watchWith delivers only the custom message when a child fails', async () => {
    await using f = watching()
    f.ref.tell((context) => {
      const child = context.spawn(failing)
      context.watchWith(child, 'child is gone')
      child.tell('fail')
    })

    await f.probe.expectMessage('child is gone')
    await f.probe.expectNoMessage()
  })

  it('with watchWith does not fail the watcher if the watcher leaves the custom message unhandled', async () => {
    await using f = watching()
    const ref = f.kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watchWith(f.target, 'strange')
        return Behaviors.empty
      }),
    )

    await f.kit.stop(f.target)
    ref.tell('still here')
    await f.kit.settle()

    expect(f.kit.unhandled.map(({ message }) => message)).toEqual(['strange', 'still here'])
  })

  it('delivers Terminated, not ChildFailed, when a child stops normally', async () => {
    await using f = watching()
    f.ref.tell((context) => {
      const child = context.spawn(mortal, 'child')
      context.watch(child)
      child.tell('stop')
    })

    await f.probe.expectMessage('Terminated /user/watcher/child')
  })

  it("delivers Terminated, not ChildFailed, when the failed actor is not the watcher's child", async () => {
    await using kit = ActorTestKit.create()
    const signals: string[] = []
    const child = kit.spawn(failing)
    kit.spawn<never>(
      Behaviors.setup((context) => {
        context.watch(child)
        return Behaviors.receiveSignal((signal) => {
          signals.push(signal.type)
          return Behaviors.same
        })
      }),
    )
    await kit.settle()

    child.tell('fail')
    await kit.settle()

    expect(signals).toEqual(['Terminated'])
  })

  it('notifies every watcher about a stopping parent and each of its children, with the parent last', async () => {
    await using f = watching()
    const children: ActorRef<never>[] = []
    const parent = f.kit.spawn(
      Behaviors.setup<'stop'>((context) => {
        for (let i = 0; i < 100; i++) children.push(context.spawn<never>(Behaviors.empty))
        return Behaviors.receive(() => Behaviors.stopped)
      }),
      'parent',
    )
    const other = f.kit.createProbe<string>()
    await f.kit.settle()
    const watchAll: Work = (context) => {
      for (const each of [...children, parent]) context.watch(each)
    }
    f.ref.tell(watchAll)
    f.kit.spawn(watcher(other.ref)).tell(watchAll)
    await f.kit.settle()

    parent.tell('stop')

    for (const probe of [f.probe, other]) {
      const heard = await probe.receiveMessages(101)
      expect(new Set(heard).size).toBe(101)
      expect(heard.at(-1)).toBe('Terminated /user/parent')
    }
  })

  it('can be mutual, and stopping one actor fails the other if it does not handle Terminated', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const pact = Behaviors.receive<ActorRef<never>>((other, context) => {
      context.watch(other)
      return Behaviors.same
    })
    const [a, b] = [kit.spawn(pact, 'a'), kit.spawn(pact, 'b')]
    a.tell(b)
    b.tell(a)
    await kit.settle()

    await kit.stop(a)

    // b does not handle the end of a: a death pact.
    await probe.expectTerminated(b)
    expect(kit.system.metrics.failures).toBe(1)
  })

  it('applies to one actor only, and a later actor with the same name is watched separately', async () => {
    await using f = watching()
    const children: ActorRef<'stop'>[] = []
    const spawnAndWatch: Work = (context) => {
      const child = context.spawn(mortal, 'child')
      children.push(child)
      context.watch(child)
    }
    f.ref.tell(spawnAndWatch)
    await f.kit.settle()
    children[0]?.tell('stop')
    await f.probe.expectMessage('Terminated /user/watcher/child')

    f.ref.tell(spawnAndWatch)
    await f.kit.settle()
    children[0]?.tell('stop')
    await f.probe.expectNoMessage()
    children[1]?.tell('stop')

    await f.probe.expectMessage('Terminated /user/watcher/child')
  })

  it('is not required before unwatch, which has no effect on an actor that is not watched', async () => {
    await using f = watching()

    f.ref.tell((context) => context.unwatch(f.target))
    await f.kit.stop(f.target)

    expect(f.kit.system.metrics.failures).toBe(0)
    await f.probe.expectNoMessage()
  })

  it('leaves no watcher entry in the watched actor after unwatch', async () => {
    await using f = watching()
    const watchers = (): number | undefined =>
      (internal(f.target) as ActorCell).extras?.watchers?.size
    f.ref.tell((context) => context.watch(f.target))
    await f.kit.settle()
    expect(watchers()).toBe(1)

    f.ref.tell((context) => context.unwatch(f.target))
    await f.kit.settle()

    expect(watchers()).toBe(0)
  })

  it('causes no failure if an actor passes its own ref to watch, watchWith or unwatch', async () => {
    await using f = watching()

    f.ref.tell((context) => {
      context.watch(context.self)
      context.watchWith(context.self, 'gone')
      context.unwatch(context.self)
    })
    await f.kit.settle()

    expect(f.kit.system.metrics.failures).toBe(0)
  })

  it('delivers Terminated once if the watcher unwatches and watches again while the watched actor is stopping', async () => {
    await using f = watching()
    f.ref.tell((context) => context.watch(f.target))
    await f.kit.settle()

    // The end is on its way while the watch is replaced by a new one.
    f.target.tell('stop')
    f.ref.tell((context) => {
      context.unwatch(f.target)
      context.watch(f.target)
    })

    await f.probe.expectMessage('Terminated /user/target')
    await f.probe.expectNoMessage()
  })
})

// TerminatedSpec: the death pact.
describe('an unhandled Terminated signal', () => {
  it('fails the actor with DEATH_PACT, and a resume strategy keeps the actor running', async () => {
    await using f = watching()
    const ref = f.kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          context.watch(f.target)
          return Behaviors.receive((message) => {
            f.probe.ref.tell(message)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.resume),
    )
    await f.kit.settle()

    await f.kit.stop(f.target)
    ref.tell('still here')

    await f.probe.expectMessage('still here')
    expect(f.kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'DEATH_PACT',
    })
  })

  it('is passed to the signal handler only once', async () => {
    await using f = watching()
    const declined: string[] = []
    f.kit.spawn(
      Behaviors.setup<never>((context) => {
        context.watch(f.target)
        return Behaviors.receiveSignal((signal) => {
          declined.push(signal.type)
          return Behaviors.unhandled
        })
      }),
    )
    await f.kit.settle()

    await f.kit.stop(f.target)

    expect(declined).toEqual(['Terminated', 'PostStop'])
  })

  it("for a failed child causes a DEATH_PACT error that has the child's error as its cause", async () => {
    await using kit = ActorTestKit.create()
    const declined: string[] = []
    const cause = new Error('as told')
    kit.spawn<never>(
      Behaviors.setup((context) => {
        const child = context.spawn(
          Behaviors.receive<'fail'>(() => {
            throw cause
          }),
        )
        context.watch(child)
        child.tell('fail')
        return Behaviors.receiveSignal((signal) => {
          declined.push(signal.type)
          return Behaviors.unhandled
        })
      }),
    )

    await kit.settle()

    expect(declined).toEqual(['ChildFailed', 'Terminated', 'PostStop'])
    expect(kit.logs.withPhrase('actor failed').at(-1)?.fields['err']).toMatchObject({
      code: 'DEATH_PACT',
      cause,
    })
  })
})
