import { Behaviors, SHUTDOWN_PHASES, type ShutdownPhase, type ShutdownTurn } from '@troupe/actor'
import { ActorTestKit, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

describe('a coordinated shutdown', () => {
  it('runs the phases in order, regardless of the order in which their tasks were added', async () => {
    const kit = ActorTestKit.create()
    const done: string[] = []
    for (const phase of SHUTDOWN_PHASES.toReversed()) {
      kit.system.coordinatedShutdown.addTask(phase, 'note', () => void done.push(phase))
    }

    await kit.shutdown()

    expect(done).toEqual([...SHUTDOWN_PHASES])
  })

  it('runs the tasks of a phase concurrently, and waits for all of them', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const done: string[] = []
    let open: () => void = () => {}
    coordinatedShutdown.addTask('service-stop', 'slow', async () => {
      await new Promise<void>((resolve) => (open = resolve))
      done.push('slow')
    })
    coordinatedShutdown.addTask('service-stop', 'quick', () => {
      done.push('quick')
      open()
    })
    coordinatedShutdown.addTask('cluster-leave', 'next', () => void done.push('next'))

    await kit.shutdown()

    expect(done).toEqual(['quick', 'slow', 'next'])
  })

  it('continues after a task fails, and logs the name of that task', async () => {
    const kit = ActorTestKit.create()
    const done: string[] = []
    kit.system.coordinatedShutdown.addTask('service-unbind', 'bad', () => {
      throw new Error('port is gone')
    })
    kit.system.coordinatedShutdown.addTask('service-stop', 'next', () => void done.push('next'))

    await kit.shutdown()

    expect(done).toEqual(['next'])
    expect(kit.logs.withPhrase('shutdown task failed')[0]?.fields).toMatchObject({
      phase: 'service-unbind',
      task: 'bad',
      reason: 'port is gone',
    })
  })

  it('continues with the next phase when a phase times out', async () => {
    const kit = ActorTestKit.create()
    const done: string[] = []
    const { coordinatedShutdown } = kit.system
    coordinatedShutdown.addTask('service-unbind', 'hangs', () => new Promise(() => {}))
    coordinatedShutdown.addTask('service-stop', 'next', () => {
      done.push(`next at ${kit.clock.monotonicMs()}`)
    })

    await kit.shutdown()

    expect(done).toEqual(['next at 5000'])
    expect(kit.logs.withPhrase('shutdown phase timed out')[0]?.fields).toMatchObject({
      phase: 'service-unbind',
      timeoutMs: 5_000,
    })
  })

  it('uses the timeout that was set for a phase with phaseTimeout', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    coordinatedShutdown.phaseTimeout('service-unbind', 200)
    coordinatedShutdown.addTask('service-unbind', 'hangs', () => new Promise(() => {}))
    let endedAt = -1
    coordinatedShutdown.addTask('service-stop', 'note', () => {
      endedAt = kit.clock.monotonicMs()
    })

    await kit.shutdown()

    expect(endedAt).toBe(200)
  })

  it('runs only once when it is started twice, and keeps the first reason', async () => {
    const kit = ActorTestKit.create()
    let runs = 0
    kit.system.coordinatedShutdown.addTask('service-stop', 'count', () => void runs++)

    const first = kit.system.terminate('first')
    const second = kit.system.terminate('second')
    await kit.shutdown()

    await Promise.all([first, second])
    expect(runs).toBe(1)
    expect(kit.system.coordinatedShutdown.reason).toBe('first')
  })

  it('leaves no timer running', async () => {
    const platform = manualPlatform()
    const kit = ActorTestKit.create({ platform })
    kit.system.coordinatedShutdown.addTask('service-stop', 'quick', () => {})

    await kit.shutdown()

    expect(platform.timers.running()).toEqual([])
  })

  it('skips a task that was cancelled', async () => {
    const kit = ActorTestKit.create()
    let ran = false
    const cancel = kit.system.coordinatedShutdown.addTask('service-stop', 'x', () => {
      ran = true
    })

    cancel()
    await kit.shutdown()

    expect(ran).toBe(false)
  })
})

describe('shutdown tasks', () => {
  it('receive the shutdown reason and the timeout of their phase', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const told: ShutdownTurn[] = []
    coordinatedShutdown.phaseTimeout('service-requests-done', 750)
    for (const phase of ['service-unbind', 'service-requests-done', 'cluster-exiting'] as const) {
      coordinatedShutdown.addTask(phase, 'note', (turn) => void told.push(turn))
    }

    void coordinatedShutdown.run('deployment')
    await kit.shutdown()

    expect(told).toEqual([
      { reason: 'deployment', timeoutMs: 5_000 },
      { reason: 'deployment', timeoutMs: 750 },
      { reason: 'deployment', timeoutMs: 10_000 },
    ])
  })

  it('can be cancelled until they start, and only the first cancellation returns true', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const ran: string[] = []
    const first = coordinatedShutdown.addTask('service-stop', 'same', () => void ran.push('first'))
    const second = coordinatedShutdown.addTask('service-stop', 'same', () => {
      ran.push('second')
      ran.push(`own: ${second()}`)
      ran.push(`later: ${later()}`)
    })
    const later = coordinatedShutdown.addTask(
      'cluster-leave',
      'later',
      () => void ran.push('later'),
    )

    expect([first(), first()]).toEqual([true, false])
    await kit.shutdown()

    expect(ran).toEqual(['second', 'own: false', 'later: true'])
  })

  it('can be added to a later phase during shutdown, but are logged and skipped if their phase has started', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const ran: string[] = []
    coordinatedShutdown.addTask('service-stop', 'adding', () => {
      for (const phase of ['service-unbind', 'service-stop', 'cluster-leave'] as const) {
        coordinatedShutdown.addTask(phase, `in ${phase}`, () => void ran.push(phase))
      }
    })

    await kit.shutdown()

    expect(ran).toEqual(['cluster-leave'])
    expect(
      kit.logs
        .withPhrase('shutdown task added after its phase started; it will not run')
        .map(({ fields }) => fields),
    ).toEqual([
      { phase: 'service-unbind', task: 'in service-unbind' },
      { phase: 'service-stop', task: 'in service-stop' },
    ])
  })

  it('are reported per phase, with the duration and the names of failed and unfinished tasks', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    coordinatedShutdown.addTask('service-unbind', 'quick', () => {})
    coordinatedShutdown.addTask('service-stop', 'bad', () => Promise.reject(new Error('no')))
    coordinatedShutdown.addTask('service-stop', 'hangs', () => new Promise(() => {}))
    coordinatedShutdown.addTask('service-stop', 'good', () => Promise.resolve())

    await kit.shutdown()

    expect(coordinatedShutdown.reports).toEqual([
      { phase: 'service-unbind', tookMs: 0, failed: [], unfinished: [] },
      { phase: 'service-stop', tookMs: 5_000, failed: ['bad'], unfinished: ['hangs'] },
      { phase: 'actor-system-terminate', tookMs: 0, failed: [], unfinished: [] },
    ])
    expect(kit.logs.withPhrase('shutdown phase timed out')[0]?.fields).toEqual({
      phase: 'service-stop',
      timeoutMs: 5_000,
      unfinished: ['hangs'],
    })
  })

  it('get twice the default timeout in the phases that stop shard regions, exit the cluster and terminate the actor system', async () => {
    const kit = ActorTestKit.create({ settings: { shutdownPhaseTimeoutMs: 100 } })
    const { coordinatedShutdown } = kit.system
    for (const phase of SHUTDOWN_PHASES) {
      coordinatedShutdown.addTask(phase, 'hangs', () => new Promise(() => {}))
    }

    void kit.system.terminate()
    await kit.clock.advance('10s')

    const long = coordinatedShutdown.reports.filter(({ tookMs }) => tookMs === 200)
    expect(long.map(({ phase }) => phase)).toEqual([
      'cluster-sharding-shutdown-region',
      'cluster-exiting',
      'actor-system-terminate',
    ])
    expect(coordinatedShutdown.reports.filter(({ tookMs }) => tookMs === 100)).toHaveLength(9)
  })
})

describe('addActorTerminationTask', () => {
  const stopping = Behaviors.receive<'stop' | 'work'>((message) =>
    message === 'stop' ? Behaviors.stopped : Behaviors.same,
  )

  it('sends the stop message after earlier messages, and waits for the actor to terminate', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const order: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<string>(
        async (message) => {
          order.push(message)
          await Promise.resolve()
          return message === 'stop' ? Behaviors.stopped : Behaviors.same
        },
        (signal) => {
          order.push(signal.type)
          return Behaviors.same
        },
      ),
    )
    coordinatedShutdown.addActorTerminationTask('service-stop', 'drain', ref, 'stop')
    coordinatedShutdown.addTask('cluster-leave', 'next', () => void order.push('next'))

    ref.tell('work')
    await kit.shutdown()

    expect(order).toEqual(['work', 'stop', 'PostStop', 'next'])
  })

  it('completes at once, without a dead letter, if the actor has already stopped', async () => {
    const kit = ActorTestKit.create()
    const ref = kit.spawn(stopping)
    await kit.stop(ref)
    kit.system.coordinatedShutdown.addActorTerminationTask('service-stop', 'drain', ref, 'stop')

    await kit.shutdown()

    expect(kit.system.coordinatedShutdown.reports[0]).toMatchObject({ tookMs: 0, unfinished: [] })
    expect(kit.deadLetters).toEqual([])
  })

  it('times out and is reported as unfinished if the actor never stops', async () => {
    const kit = ActorTestKit.create()
    const ref = kit.spawn(stopping)
    kit.system.coordinatedShutdown.addActorTerminationTask('service-stop', 'drain', ref)

    await kit.shutdown()

    expect(kit.system.coordinatedShutdown.reports[0]).toMatchObject({
      phase: 'service-stop',
      tookMs: 5_000,
      unfinished: ['drain'],
    })
  })
})

describe('a shutdown phase with recovery disabled', () => {
  it.each<[string, () => Promise<void>]>([
    ['fails', () => Promise.reject(new Error('disk full'))],
    ['is not done in time', () => new Promise(() => {})],
  ])('aborts the shutdown and leaves the actors running when a task %s', async (_, work) => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const ran: ShutdownPhase[] = []
    coordinatedShutdown.phaseRecover('service-stop', false)
    coordinatedShutdown.addTask('service-stop', 'flush', work)
    coordinatedShutdown.addTask('cluster-leave', 'note', () => void ran.push('cluster-leave'))
    const probe = kit.createProbe<string>()

    const run = kit.system.terminate('deployment')
    const outcome = run.then(
      () => 'resolved',
      (error: unknown) => error,
    )
    await kit.clock.advance('10s')

    expect(await outcome).toMatchObject({
      code: 'SHUTDOWN_ABORTED',
      message: expect.stringMatching(/the phase service-stop.*(failed: flush|in time: flush)/),
    })
    expect(ran).toEqual([])
    expect(coordinatedShutdown.isAborted).toBe(true)
    expect(coordinatedShutdown.phase).toBe('service-stop')
    expect(kit.logs.withPhrase('shutdown aborted')).toHaveLength(1)
    probe.ref.tell('still there')
    await probe.expectMessage('still there')
    expect(kit.system.terminate('again')).toBe(run)
  })

  it('does not abort the shutdown if its tasks succeed, or if its recovery is re-enabled before a task fails', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    coordinatedShutdown.phaseRecover('service-unbind', false)
    coordinatedShutdown.addTask('service-unbind', 'fine', () => {})
    coordinatedShutdown.phaseRecover('service-stop', false)
    coordinatedShutdown.phaseRecover('service-stop', true)
    coordinatedShutdown.addTask('service-stop', 'bad', () => Promise.reject(new Error('no')))

    await kit.shutdown()

    expect(coordinatedShutdown.isAborted).toBe(false)
  })

  it('causes no unhandled rejection when it aborts a shutdown that is not awaited', async () => {
    const kit = ActorTestKit.create()
    const unhandled: unknown[] = []
    const note = (error: unknown): void => void unhandled.push(error)
    process.on('unhandledRejection', note)
    kit.system.coordinatedShutdown.phaseRecover('service-stop', false)
    kit.system.coordinatedShutdown.addTask('service-stop', 'bad', () => {
      throw new Error('no')
    })

    void kit.system.terminate()
    await kit.settle()
    await new Promise((resolve) => setImmediate(resolve))
    process.off('unhandledRejection', note)

    expect(unhandled).toEqual([])
  })
})

describe('the phases of a coordinated shutdown', () => {
  it('start at the phase passed to run(), skipping earlier phases even if a second call requests a full shutdown', async () => {
    const kit = ActorTestKit.create()
    const { coordinatedShutdown } = kit.system
    const ran: ShutdownPhase[] = []
    for (const phase of SHUTDOWN_PHASES) {
      coordinatedShutdown.addTask(phase, 'note', () => void ran.push(phase))
    }
    expect(coordinatedShutdown.phase).toBeUndefined()

    void coordinatedShutdown.run('downed', 'cluster-shutdown')
    void coordinatedShutdown.run('all of it')
    await kit.shutdown()

    expect(ran).toEqual(SHUTDOWN_PHASES.slice(SHUTDOWN_PHASES.indexOf('cluster-shutdown')))
    expect(coordinatedShutdown.reason).toBe('downed')
    expect(coordinatedShutdown.phase).toBe('actor-system-terminate')
  })

  it('cannot be given a timeout of 0', async () => {
    const kit = ActorTestKit.create()

    expect(() => kit.system.coordinatedShutdown.phaseTimeout('service-stop', 0)).toThrow(
      expect.objectContaining({ code: 'INVALID_SETTING' }),
    )
    await kit.shutdown()
  })
})

it('terminate() called by a task in the first shutdown phase joins the running shutdown instead of starting another', async () => {
  const { system } = ActorTestKit.create()
  const calls: Promise<void>[] = []
  system.coordinatedShutdown.addTask(
    'before-service-unbind',
    'again',
    () => void calls.push(system.terminate('second')),
  )
  await system.terminate('first')
  await Promise.all(calls)
  expect([calls.length, system.coordinatedShutdown.reason]).toEqual([1, 'first'])
})
