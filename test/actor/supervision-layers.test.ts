import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit, manualPlatform } from '@troupe/testkit'
import { describe, expect, it, vi } from 'vitest'

// SupervisionSpec: several strategies around one behavior, behaviors that wrap themselves again, budgets.

class Broken extends Error {}
class VeryBroken extends Broken {}
class Tired extends Error {}

type Command = 'count' | 'read' | Error

/** Counts; throws the errors that it is sent. */
const counter = (report: ActorRef<number | string>, count = 0): Behavior<Command> =>
  Behaviors.receive<Command>(
    (message) => {
      if (message instanceof Error) throw message
      if (message === 'count') return counter(report, count + 1)
      report.tell(count)
      return Behaviors.same
    },
    (signal) => {
      report.tell(signal.type)
      return Behaviors.same
    },
  )

function fixture(wrap: (behavior: Behavior<Command>) => Behavior<Command>) {
  const kit = ActorTestKit.create()
  const probe = kit.createProbe<number | string>()
  const ref = kit.spawn(wrap(counter(probe.ref)), 'counter')
  const tell = (...messages: Command[]): void => {
    for (const message of messages) ref.tell(message)
  }
  return { kit, probe, ref, tell, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('a supervisor strategy', () => {
  it('for an error class also applies to its subclasses', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(behavior).onFailure(SupervisorStrategy.resume, Broken),
    )

    f.tell('count', new VeryBroken(), 'read', new Tired())

    expect(await f.probe.receiveMessages(2)).toEqual([1, 'PostStop'])
  })

  it('without an error class applies to any thrown value', async () => {
    await using kit = ActorTestKit.create()
    const thrown = [undefined, null, 0, 'text', { an: 'object' }, new Error('an error')]
    let left = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<number>((index) => {
          if (index === thrown.length) left++
          else throw thrown[index]
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.resume),
    )

    for (let i = 0; i <= thrown.length; i++) ref.tell(i)
    await kit.settle()

    expect(left).toBe(1)
    expect(kit.logs.withPhrase('actor failed').map(({ fields }) => fields['err'])).toEqual(thrown)
  })

  it('that stops the actor takes precedence over an outer restart strategy', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(
        Behaviors.supervise(behavior).onFailure(SupervisorStrategy.stop, Tired),
      ).onFailure(SupervisorStrategy.restart()),
    )

    f.tell('count', new Broken(), 'read', new Tired())

    expect(await f.probe.receiveMessages(3)).toEqual(['PreRestart', 0, 'PostStop'])
    await f.probe.expectTerminated(f.ref)
  })

  it('that reaches its restart limit stops the actor, without escalating to an outer strategy', async () => {
    await using f = fixture((behavior) =>
      Behaviors.supervise(
        Behaviors.supervise(behavior).onFailure(SupervisorStrategy.restart({ limit: 1 }), Broken),
      ).onFailure(SupervisorStrategy.restart()),
    )

    f.tell(new Broken(), new Broken())

    expect(await f.probe.receiveMessages(2)).toEqual(['PreRestart', 'PostStop'])
    await f.probe.expectTerminated(f.ref)
  })

  it('also applies to an error from a Behaviors.setup that a handler returned', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>(() => {
          notes.push('start')
          return Behaviors.receive((message) => {
            if (message !== 'go') return Behaviors.same
            return Behaviors.setup(() => {
              throw new Broken()
            })
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('go')
    await kit.settle()

    expect(notes).toEqual(['start', 'start'])
  })

  it('of `resume` still stops an actor that fails during startup', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()

    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<never>(() => {
          throw new Broken()
        }),
      ).onFailure(SupervisorStrategy.resume),
    )

    await probe.expectTerminated(ref)
  })

  it('of `stop` reports the cause of a startup failure to the watching parent', async () => {
    await using kit = ActorTestKit.create()
    const causes: unknown[] = []
    kit.spawn(
      Behaviors.setup<never>((context) => {
        const child = Behaviors.supervise(
          Behaviors.setup<never>(() => {
            throw new Broken('cannot start')
          }),
        ).onFailure(SupervisorStrategy.stop)
        context.watch(context.spawn(child))
        return Behaviors.receiveSignal((signal) => {
          if (signal.type === 'ChildFailed') causes.push(signal.cause)
          return Behaviors.same
        })
      }),
    )

    await kit.settle()

    expect(causes).toEqual([new Broken('cannot start')])
  })

  it('with a restart limit retries a failed startup, even when it is nested inside a restart strategy without a limit', async () => {
    await using kit = ActorTestKit.create()
    let starts = 0

    kit.spawn(
      Behaviors.supervise(
        Behaviors.supervise(
          Behaviors.setup<never>(() => {
            if (++starts < 3) throw new Broken()
            return Behaviors.empty
          }),
        ).onFailure(SupervisorStrategy.restart({ limit: 5 })),
      ).onFailure(SupervisorStrategy.restart()),
    )
    await kit.settle()

    expect(starts).toBe(3)
  })
})

describe('a behavior that wraps itself in Behaviors.supervise again', () => {
  /** Wraps itself at every message, in two strategies whose classes differ. */
  const twice = (report: ActorRef<string>, count = 0): Behavior<Command> =>
    Behaviors.supervise(
      Behaviors.supervise(
        Behaviors.receive<Command>((message) => {
          if (message instanceof Error) throw message
          if (message === 'count') return twice(report, count + 1)
          report.tell(`at ${count}`)
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.resume, Tired),
    ).onFailure(SupervisorStrategy.restart({ limit: 2 }), Broken)

  it('keeps the nesting order of its strategies', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(twice(probe.ref))

    for (let i = 0; i < 100; i++) ref.tell('count')
    ref.tell(new Tired())
    ref.tell('read')

    await probe.expectMessage('at 100')
    expect(kit.system.metrics.restarts).toBe(0)
  })

  it('restarts as the behavior that was wrapped most recently, not as the initial behavior', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(twice(probe.ref))

    for (const message of ['count', 'count', new Broken(), 'read'] as const) ref.tell(message)

    await probe.expectMessage('at 2')
  })

  it('does not reset its restart count, even if it is wrapped again before each failure', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(twice(probe.ref))

    for (let i = 0; i < 3; i++) {
      ref.tell('count')
      ref.tell(new Broken())
    }

    await probe.expectTerminated(ref)
    expect(kit.system.metrics.restarts).toBe(2)
  })

  it('uses the newly applied supervisor strategy if it differs from the original strategy', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const failing: Behavior<Command> = Behaviors.receive((message) => {
      if (message instanceof Error) throw message
      probe.ref.tell('still here')
      return Behaviors.same
    })
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<Command>(() =>
          Behaviors.supervise(failing).onFailure(SupervisorStrategy.resume),
        ),
      ).onFailure(SupervisorStrategy.stop),
    )

    for (const message of ['count', new Broken(), 'read'] as const) ref.tell(message)

    await probe.expectMessage('still here')
  })
})

describe('restart limits', () => {
  const failing = (limit: number, withinMs?: number): Behavior<'fail'> =>
    Behaviors.supervise(
      Behaviors.receive<'fail'>(() => {
        throw new Broken()
      }),
    ).onFailure(
      SupervisorStrategy.restart({ limit, ...(withinMs === undefined ? {} : { withinMs }) }),
    )

  it.each([
    // limit, window, times of the failures, and which of them is the last
    [1, 100, [0, 99], 99],
    [1, 100, [0, 100, 199], 199],
    [2, 100, [0, 50, 99], 99],
    [2, 100, [0, 50, 100, 150, 199], 199],
    [0, 100, [0], 0],
    [2, undefined, [0, 1_000_000, 2_000_000], 2_000_000],
  ])(
    'a limit of %i restarts within %s ms stops an actor that fails at the times %j at time %i',
    async (limit, withinMs, failures, end) => {
      await using kit = ActorTestKit.create()
      const probe = kit.createProbe<never>()
      const ref = kit.spawn(failing(limit, withinMs))
      let endedAt: number | undefined
      kit.spawn(
        Behaviors.setup<never>((context) => {
          context.watch(ref)
          return Behaviors.receiveSignal(() => {
            endedAt ??= kit.clock.monotonicMs()
            return Behaviors.same
          })
        }),
      )

      for (const at of failures) {
        await kit.clock.advance(at - kit.clock.monotonicMs())
        ref.tell('fail')
        await kit.settle()
      }

      await probe.expectTerminated(ref)
      expect(endedAt).toBe(end)
    },
  )

  it('invalid values for limit, withinMs and the backoff options are rejected', () => {
    expect(() => SupervisorStrategy.restart({ withinMs: 100 })).toThrow('withinMs needs a limit')
    expect(() => SupervisorStrategy.restart({ limit: -1 })).toThrow('limit must be at least 0')
    expect(() => SupervisorStrategy.restart({ limit: 1, withinMs: 0 })).toThrow(
      'withinMs must be at least 1',
    )
    expect(() => SupervisorStrategy.restartWithBackoff({ minMs: 0, maxMs: 10 })).toThrow(
      'minMs must be at least 1',
    )
    expect(() => SupervisorStrategy.restartWithBackoff({ minMs: 10, maxMs: 9 })).toThrow(
      'maxMs must be at least 10',
    )
    expect(() =>
      SupervisorStrategy.restartWithBackoff({ minMs: 10, maxMs: 10, randomFactor: Number.NaN }),
    ).toThrow('randomFactor must be at least 0')
  })
})

describe('a logger that throws', () => {
  it('does not prevent actors from stopping, resuming or restarting, and causes one process warning', async () => {
    using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const platform = manualPlatform()
    const broken = (): never => {
      throw new Error('the disk is full')
    }
    const logger = {
      trace: broken,
      debug: broken,
      info: broken,
      warn: broken,
      error: broken,
      child: () => logger,
    }
    const system = ActorSystem.create(Behaviors.empty, 'sys', { platform, logger })
    const heard: string[] = []
    const failing = (name: string): Behavior<string> =>
      Behaviors.receive<string>(
        (message) => {
          if (message === 'fail') throw new Broken()
          heard.push(`${name} ${message}`)
          return Behaviors.same
        },
        () => {
          throw new Broken()
        },
      )
    const refs = [
      system.systemActorOf(failing('stopped'), 'stopped'),
      ...(['resume', 'restart'] as const).map((name) =>
        system.systemActorOf(
          Behaviors.supervise(failing(name)).onFailure(
            name === 'resume' ? SupervisorStrategy.resume : SupervisorStrategy.restart(),
          ),
          name,
        ),
      ),
    ]

    for (const ref of refs) for (const message of ['fail', 'hello']) ref.tell(message)
    await platform.clock.settle()

    expect(heard).toEqual(['resume hello', 'restart hello'])
    const end = system.terminate()
    await platform.clock.advance('1m')
    await end
    await system.whenTerminated
    expect(warning).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('the disk is full'), {
      code: 'TROUPE_LOGGER_FAILED',
    })
  })
})
