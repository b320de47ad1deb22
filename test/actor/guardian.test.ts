import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// GuardianStartupSpec, ActorSystemSpec, ActorRefIgnoreSpec.

function systemOf<M>(guardian: Behavior<M>) {
  const platform = manualPlatform()
  const logs = new CapturedLogs()
  const system = ActorSystem.create(guardian, 'sys', { platform, logger: logs.logger })
  return {
    system,
    logs,
    clock: platform.clock,
    [Symbol.asyncDispose]: async () => {
      const end = system.terminate('the test is over')
      await platform.clock.advance('1m')
      await end
    },
  }
}

const noting = (notes: string[]): Behavior<string> =>
  Behaviors.receive<string>(
    (message) => {
      notes.push(message)
      if (message === 'fail') throw new Error('as told')
      return message === 'stop' ? Behaviors.stopped : Behaviors.same
    },
    (signal) => {
      notes.push(signal.type)
      return Behaviors.same
    },
  )

describe('the guardian actor', () => {
  it('receives messages that were sent before it started, in order', async () => {
    const notes: string[] = []
    await using f = systemOf(
      Behaviors.setup<string>(() => {
        notes.push('start')
        return noting(notes)
      }),
    )

    for (let i = 0; i < 3; i++) f.system.tell(`early ${i}`)
    expect(notes).toEqual([])
    await f.clock.settle()

    expect(notes).toEqual(['start', 'early 0', 'early 1', 'early 2'])
  })

  it('terminates the system if it fails to start, and its queued messages become dead letters', async () => {
    await using f = systemOf(
      Behaviors.setup<string>(() => {
        throw new Error('cannot start')
      }),
    )

    f.system.tell('early')
    await f.clock.advance('1m')
    await f.system.whenTerminated

    expect(f.system.coordinatedShutdown.reason).toBe('guardian failed')
    expect(f.system.deadLetters.total).toBe(1)
    expect(f.logs.withPhrase('actor failed')).toHaveLength(1)
  })

  it('terminates the system if its initial behavior is Behaviors.stopped', async () => {
    await using f = systemOf(Behaviors.stopped)

    await f.clock.advance('1m')
    await f.system.whenTerminated

    expect(f.system.coordinatedShutdown.reason).toBe('guardian stopped')
  })

  it('can be supervised, so that a failure restarts it instead of terminating the system', async () => {
    const notes: string[] = []
    await using f = systemOf(
      Behaviors.supervise(noting(notes)).onFailure(SupervisorStrategy.restart()),
    )

    f.system.tell('fail')
    f.system.tell('hello')
    await f.clock.settle()

    expect(notes).toEqual(['fail', 'PreRestart', 'hello'])
    expect(f.system.coordinatedShutdown.reason).toBeUndefined()
  })

  it('stops after its children and before the system actors', async () => {
    const notes: string[] = []
    const child = (name: string): Behavior<never> =>
      Behaviors.receiveSignal((signal) => {
        notes.push(`${name} ${signal.type}`)
        return Behaviors.same
      })
    await using f = systemOf(
      Behaviors.setup<string>((context) => {
        context.spawn(child('child'))
        return noting(notes)
      }),
    )
    f.system.systemActorOf(child('package'), 'package')

    f.system.tell('stop')
    await f.clock.advance('1m')
    await f.system.whenTerminated

    expect(notes).toEqual(['stop', 'child PostStop', 'PostStop', 'package PostStop'])
  })

  it('accepts no messages after the system has terminated: tells become dead letters and asks fail', async () => {
    await using f = systemOf<ActorRef<string> | string>(Behaviors.ignore)
    const end = f.system.terminate()
    await f.clock.advance('1m')
    await end

    f.system.tell('late')
    const outcome = f.system
      .ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
      .catch((error: { code: string }) => error.code)

    expect(await outcome).toBe('TARGET_TERMINATED')
    expect([...f.system.deadLetters.counts]).toEqual([['ActorStopped', 1]])
  })

  it('is independent of the guardian of another system in the same process', async () => {
    const notes: string[][] = [[], []]
    await using first = systemOf(noting(notes[0] as string[]))
    await using second = systemOf(noting(notes[1] as string[]))

    first.system.tell('stop')
    second.system.tell('hello')
    await first.clock.advance('1m')
    await second.clock.settle()

    expect(notes).toEqual([['stop', 'PostStop'], ['hello']])
    expect(first.system.path).toBe(second.system.path)
    expect(first.system.equals(second.system)).toBe(false)
  })
})

describe('ActorSystem.terminate', () => {
  it('resolves for both callers when it is called twice, and keeps the first reason', async () => {
    await using f = systemOf(Behaviors.empty)

    const ends = [f.system.terminate('first'), f.system.terminate('second')]
    await f.clock.advance('1m')
    await Promise.all(ends)

    expect(f.system.coordinatedShutdown.reason).toBe('first')
  })

  it('stops every actor of a tree of 1,111 actors once', async () => {
    let stopped = 0
    const family = (depth: number): Behavior<never> =>
      Behaviors.setup((context) => {
        for (let i = 0; depth > 0 && i < 10; i++) context.spawn(family(depth - 1))
        return Behaviors.receiveSignal((signal) => {
          if (signal.type === 'PostStop') stopped++
          return Behaviors.same
        })
      })
    await using f = systemOf(family(3))
    await f.clock.settle()

    const end = f.system.terminate()
    await f.clock.advance('1m')
    await end

    expect(stopped).toBe(1_111)
    // Besides these there are `/system` and the root of the tree.
    expect(f.system.metrics.actorsStopped).toBeGreaterThanOrEqual(1_112)
  })

  it('does not wait for pending async handlers or for restart backoff delays', async () => {
    await using f = systemOf(
      Behaviors.setup<never>((context) => {
        const waiting = context.spawn(Behaviors.receive<string>(() => new Promise<never>(() => {})))
        waiting.tell('x')
        const pausing = context.spawn(
          Behaviors.supervise(
            Behaviors.receive<string>(() => {
              throw new Error('as told')
            }),
          ).onFailure(
            SupervisorStrategy.restartWithBackoff({ minMs: 3_600_000, maxMs: 3_600_000 }),
          ),
        )
        pausing.tell('x')
        return Behaviors.empty
      }),
    )
    await f.clock.settle()

    const end = f.system.terminate()
    await f.clock.settle()
    await end

    expect(f.clock.monotonicMs()).toBe(0)
  })

  it('leaves no timer running', async () => {
    await using f = systemOf(
      Behaviors.setup<string>((context) => {
        context.timers.startTimerWithFixedDelay('a', 'tick', 1_000)
        context.setReceiveTimeout(1_000, 'quiet')
        context.spawn(
          Behaviors.setup<string>((inner) => {
            inner.timers.startTimerAtFixedRate('b', 'tick', 1_000)
            return Behaviors.ignore
          }),
        )
        return Behaviors.ignore
      }),
    )
    await f.clock.settle()

    const end = f.system.terminate()
    await f.clock.settle()
    await end

    expect(f.clock.timers.size).toBe(0)
  })
})

describe('system.ignoreRef', () => {
  it('discards messages without creating dead letters', async () => {
    await using f = systemOf(Behaviors.empty)
    const ref: ActorRef<string> = f.system.ignoreRef

    ref.tell('nobody wants this')
    await f.clock.settle()

    expect(f.system.deadLetters.total).toBe(0)
    expect(ref.equals(f.system.ignoreRef)).toBe(true)
    expect(ref.equals(f.system)).toBe(false)
  })

  it('never replies to an ask, and never signals Terminated to a watcher', async () => {
    const signals: string[] = []
    await using f = systemOf<never>(
      Behaviors.setup((context) => {
        context.watch(context.system.ignoreRef)
        return Behaviors.receiveSignal((signal) => {
          signals.push(signal.type)
          return Behaviors.same
        })
      }),
    )

    const outcome = f.system.ignoreRef
      .ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
      .catch((error: { code: string }) => error.code)
    await f.clock.advance('1h')

    expect(await outcome).toBe('ASK_TIMED_OUT')
    expect(signals).toEqual([])
  })
})
