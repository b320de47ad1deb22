import { type ActorContext, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// DeferredSpec, and what StopSpec and BehaviorSpec say of behaviors that are made when they are needed.

const heard = (
  notes: string[],
  name: string,
  next: (message: string) => Behavior<string> = () => Behaviors.same,
): Behavior<string> =>
  Behaviors.receive<string>(
    (message) => {
      notes.push(`${name}: ${message}`)
      return next(message)
    },
    (signal) => {
      notes.push(`${name}: ${signal.type}`)
      return Behaviors.same
    },
  )

describe('Behaviors.setup', () => {
  it('fails the actor if the factory throws at startup, and a watching parent receives ChildFailed with the cause', async () => {
    await using kit = ActorTestKit.create()
    const causes: unknown[] = []
    kit.spawn(
      Behaviors.setup<never>((context) => {
        const child = context.spawn<never>(
          Behaviors.setup(() => {
            throw new Error('cannot start')
          }),
        )
        context.watch(child)
        return Behaviors.receiveSignal((signal) => {
          if (signal.type === 'ChildFailed') causes.push(signal.cause)
          return Behaviors.same
        })
      }),
    )

    await kit.settle()

    expect(causes).toEqual([new Error('cannot start')])
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['messageType']).toBe('Start')
  })

  it('stops the actor without a failure if the factory returns Behaviors.stopped at startup', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    let starts = 0

    const ref = kit.spawn<string>(
      Behaviors.setup(() => {
        starts++
        return Behaviors.stopped
      }),
    )
    ref.tell('too late')

    await probe.expectTerminated(ref)
    expect(starts).toBe(1)
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['too late'])
    expect(kit.logs.withPhrase('actor failed')).toEqual([])
  })

  it('sends PostStop once to the previous behavior if a handler returns a setup whose factory returns Behaviors.stopped', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      heard(notes, 'first', () => Behaviors.setup(() => Behaviors.setup(() => Behaviors.stopped))),
    )

    ref.tell('go')
    await kit.settle()

    expect(notes).toEqual(['first: go', 'first: PostStop'])
  })

  it('keeps the previous behavior under a resume strategy if a handler returns a setup whose factory throws', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const broken = Behaviors.setup<string>(() => {
      throw new Error('no second')
    })
    const ref = kit.spawn(
      Behaviors.supervise(
        heard(notes, 'first', (message) => (message === 'go' ? broken : Behaviors.same)),
      ).onFailure(SupervisorStrategy.resume),
    )

    ref.tell('go')
    ref.tell('hello')
    await kit.settle()

    expect(notes).toEqual(['first: go', 'first: hello'])
    expect(kit.system.metrics.failures).toBe(1)
  })

  it('delivers messages that were sent before the factory ran', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(Behaviors.setup<string>(() => heard(notes, 'late')))

    ref.tell('early')
    await kit.settle()

    expect(notes).toEqual(['late: early'])
  })

  it('runs its factory when a signal handler returns it', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    const ref = kit.spawn<string>(
      Behaviors.setup((context) => {
        context.watch(target)
        return Behaviors.receiveSignal((signal) =>
          signal.type === 'Terminated'
            ? Behaviors.setup(() => heard(notes, 'second'))
            : Behaviors.same,
        )
      }),
    )
    await kit.stop(target)

    ref.tell('hello')
    await kit.settle()

    expect(notes).toEqual(['second: hello'])
  })

  it('gives each spawned actor its own state and context', async () => {
    await using kit = ActorTestKit.create()
    const contexts: ActorContext<string>[] = []
    const counting = Behaviors.setup<string>((context) => {
      contexts.push(context)
      let count = 0
      return Behaviors.receive(() => {
        context.log.info({ count: ++count }, 'counted')
        return Behaviors.same
      })
    })
    const [a, b] = [kit.spawn(counting, 'a'), kit.spawn(counting, 'b')]

    for (const ref of [a, a, b]) ref.tell('x')
    await kit.settle()

    expect(new Set(contexts).size).toBe(2)
    expect(
      kit.logs.withPhrase('counted').map(({ fields }) => [fields['actor'], fields['count']]),
    ).toEqual([
      ['/user/a', 1],
      ['/user/a', 2],
      ['/user/b', 1],
    ])
  })
})

describe('a signal handler', () => {
  it('can change the behavior or stop the actor', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const probe = kit.createProbe<never>()
    const targets = [kit.spawn<never>(Behaviors.empty), kit.spawn<never>(Behaviors.empty)] as const
    const ref = kit.spawn<string>(
      Behaviors.setup((context) => {
        for (const target of targets) context.watch(target)
        return Behaviors.receiveSignal(() =>
          Behaviors.receive(
            (message) => {
              notes.push(message)
              return Behaviors.same
            },
            (signal) => (signal.type === 'Terminated' ? Behaviors.stopped : Behaviors.same),
          ),
        )
      }),
    )

    await kit.stop(targets[0])
    ref.tell('changed')
    await kit.settle()
    expect(notes).toEqual(['changed'])
    await kit.stop(targets[1])

    await probe.expectTerminated(ref)
  })

  it('fails the actor if it throws, and the supervisor strategy applies', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<never>((context) => {
          notes.push('start')
          if (notes.length === 1) context.watch(target)
          return Behaviors.receiveSignal((signal) => {
            if (signal.type === 'Terminated') throw new Error('not prepared')
            notes.push(signal.type)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    await kit.settle()

    await kit.stop(target)

    expect(notes).toEqual(['start', 'PreRestart', 'start'])
  })

  it('of the current behavior receives PreRestart and PostStop, rather than that of the initial behavior', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const second = heard(notes, 'second', (message) => {
      if (message === 'fail') throw new Error('as told')
      return Behaviors.stopped
    })
    const ref = kit.spawn(
      Behaviors.supervise(heard(notes, 'first', () => second)).onFailure(
        SupervisorStrategy.restart(),
      ),
    )

    for (const message of ['a', 'fail', 'b', 'stop']) ref.tell(message)
    await kit.settle()

    expect(notes).toEqual([
      'first: a',
      'second: fail',
      'second: PreRestart',
      'first: b',
      'second: stop',
      'second: PostStop',
    ])
  })

  it('is optional, and an actor without it restarts and stops without additional failures', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<string>((message) => {
          if (message === 'fail') throw new Error('as told')
          return Behaviors.stopped
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('fail')
    ref.tell('stop')
    await kit.settle()

    expect(kit.system.metrics.failures).toBe(1)
    expect(kit.logs.withPhrase('signal handler failed')).toEqual([])
  })
})
