import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit, ManualClock } from '@troupe/testkit'
import { describe, expect, it, vi } from 'vitest'

describe('ManualClock', () => {
  it('advances from timer to timer, and finishes each async handler before the next timer fires', async () => {
    await using kit = ActorTestKit.create()
    const seen: string[] = []
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.timers.startSingleTimer('a', 'a', 10)
        context.timers.startSingleTimer('b', 'b', 20)
        return Behaviors.receive(async (message) => {
          for (let i = 0; i < 20; i++) await Promise.resolve()
          seen.push(`${message} at ${kit.clock.monotonicMs()}`)
          if (message === 'a') context.timers.startSingleTimer('c', 'c', 5)
          return Behaviors.same
        })
      }),
    )

    await kit.clock.advance(100)

    expect(seen).toEqual(['a at 10', 'c at 15', 'b at 20'])
    expect(kit.clock.monotonicMs()).toBe(100)
  })

  it('drives timers, receive timeouts, restart backoff, ask timeouts and handler timeouts', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const report = (what: string): void =>
      probe.ref.tell(`${what} at ${kit.clock.monotonicMs() / 1_000}`)
    const waiting = (name: string): Behavior<'wait' | 'timer'> =>
      Behaviors.setup((context) => {
        context.timers.startSingleTimer('t', 'timer', 10_000)
        return Behaviors.receive(() => {
          report(`timer of ${name}`)
          return Behaviors.same
        })
      })
    kit.spawn(
      Behaviors.setup<'quiet'>((context) => {
        context.spawn(waiting('a child'))
        context.setReceiveTimeout(20_000, 'quiet')
        return Behaviors.receive(() => {
          report('receive timeout')
          context.cancelReceiveTimeout()
          return Behaviors.same
        })
      }),
    )
    let starts = 0
    kit
      .spawn(
        Behaviors.supervise(
          Behaviors.setup<'fail'>(() => {
            if (++starts === 2) report('restart')
            return Behaviors.receive(() => {
              throw new Error('a fault')
            })
          }),
        ).onFailure(
          SupervisorStrategy.restartWithBackoff({ minMs: 30_000, maxMs: 60_000, randomFactor: 0 }),
        ),
      )
      .tell('fail')
    const mute = kit.spawn(Behaviors.ignore as Behavior<ActorRef<never>>)
    mute
      .ask((replyTo: ActorRef<never>) => replyTo, { timeoutMs: 40_000 })
      .catch(() => report('ask timeout'))
    kit
      .spawn(
        Behaviors.receive<'work'>(() => new Promise(() => {})),
        'slow',
        { handlerTimeoutMs: 50_000 },
      )
      .tell('work')
    await kit.settle()
    const wallMs = kit.clock.wallMs()

    await kit.clock.advance('1m')

    expect(await probe.receiveMessages(4)).toEqual([
      'timer of a child at 10',
      'receive timeout at 20',
      'restart at 30',
      'ask timeout at 40',
    ])
    expect(kit.logs.matching({ cause: 'did not finish within 50000 ms' })).toHaveLength(1)
    expect(kit.clock.wallMs() - wallMs).toBe(60_000)
  })

  it("works while Vitest's fake timers are enabled, and does not use them", async () => {
    vi.useFakeTimers()
    try {
      await using kit = ActorTestKit.create()
      const probe = kit.createProbe<string>()
      kit.spawn(
        Behaviors.setup<never>((context) => {
          context.scheduleOnce(60_000, probe.ref, 'now')
          return Behaviors.empty
        }),
      )

      await probe.expectMessage('now', '1m')

      expect(vi.getTimerCount()).toBe(0)
    } finally {
      vi.useRealTimers()
    }
  })

  it('adds up the durations of concurrent advance() calls', async () => {
    const clock = new ManualClock()

    const both = Promise.all([clock.advance('1s'), clock.advance(500)])
    await both

    expect(clock.monotonicMs()).toBe(1_500)
  })

  it('reports wall time in whole milliseconds, and jumpWall() can set it back without affecting monotonic time', async () => {
    const clock = new ManualClock(1_000)
    await clock.advance(0.5)
    expect(clock.wallMs()).toBe(1_000)

    clock.jumpWall(-400)

    expect(clock.wallMs()).toBe(600)
    expect(clock.monotonicMs()).toBe(0.5)
  })

  it.each(['', '5 s', 'soon', -1, Number.NaN])(
    'rejects the invalid duration %j in advance()',
    async (by) => {
      const clock = new ManualClock()

      expect(() => clock.advance(by as number)).toThrow('expected a duration')
    },
  )

  it('fires a one-minute timer 1,440 times when advanced by 24 hours', async () => {
    await using kit = ActorTestKit.create()
    let ticks = 0
    kit.spawn(
      Behaviors.setup<'tick'>((context) => {
        context.timers.startTimerWithFixedDelay('k', 'tick', 60_000)
        return Behaviors.receive(() => {
          ticks++
          return Behaviors.same
        })
      }),
    )

    await kit.clock.advance('24h')

    expect(ticks).toBe(1_440)
  })

  it(
    'rejects with NEVER_SETTLES if two actors exchange messages endlessly',
    { tags: 'long' },
    async () => {
      const kit = ActorTestKit.create()
      const player: Behavior<{ readonly other: ActorRef<never> }> = Behaviors.receive(
        ({ other }, context) => {
          ;(other as ActorRef<unknown>).tell({ other: context.self })
          return Behaviors.same
        },
      )
      const a = kit.spawn(player)
      a.tell({ other: kit.spawn(player) })

      await expect(kit.settle()).rejects.toMatchObject({ code: 'NEVER_SETTLES' })
    },
  )

  it(
    'rejects with NEVER_SETTLES if a zero-delay timer keeps restarting',
    { tags: 'long' },
    async () => {
      const kit = ActorTestKit.create()
      kit.spawn(
        Behaviors.setup<'again'>((context) => {
          context.timers.startSingleTimer('k', 'again', 0)
          return Behaviors.receive(() => {
            context.timers.startSingleTimer('k', 'again', 0)
            return Behaviors.same
          })
        }),
      )

      await expect(kit.clock.advance(1)).rejects.toMatchObject({ code: 'NEVER_SETTLES' })
    },
  )

  it('times out an ask after waitMs of real time if the test awaits it without advancing the clock', async () => {
    await using kit = ActorTestKit.create({ waitMs: 1 })
    const silent = kit.spawn<{ readonly type: 'Ask' }>(Behaviors.ignore, 'silent')

    const asked = silent.ask(() => ({ type: 'Ask' }), { timeoutMs: 60_000 })

    await expect(asked).rejects.toThrow('/user/silent did not answer Ask within 60000 ms')
    expect(kit.clock.monotonicMs()).toBe(0)
  })

  it('does not time out an ask whose reply is already on its way, even if the event loop was blocked for longer than waitMs', async () => {
    await using kit = ActorTestKit.create({ waitMs: 10 })
    const answering = kit.spawn<{ readonly replyTo: ActorRef<string> }>(
      Behaviors.receive(({ replyTo }) => {
        setImmediate(() => replyTo.tell('here'))
        return Behaviors.same
      }),
    )

    const asked = answering.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 60_000 })
    await Promise.resolve()
    const until = performance.now() + 30
    while (performance.now() < until);

    expect(await asked).toBe('here')
  })

  it('times out an ask at its deadline on the manual clock, not after waitMs of real time, while the test advances the clock', async () => {
    await using kit = ActorTestKit.create({ waitMs: 1 })
    const silent = kit.spawn<{ readonly type: 'Ask' }>(Behaviors.ignore)
    let endedAtMs = 0
    const asked = silent.ask(() => ({ type: 'Ask' }), { timeoutMs: 60_000 })
    const ended = asked.catch(() => (endedAtMs = kit.clock.monotonicMs()))

    for (let ms = 0; ms <= 60_000; ms += 100) await kit.clock.advance(100)
    await ended

    expect(endedAtMs).toBe(60_000)
  })
})
