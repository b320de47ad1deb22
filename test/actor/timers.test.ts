import { type ActorContext, ActorSystem, type Behavior, Behaviors, type Clock } from '@troupe/actor'
import { ActorTestKit, HeapTimers, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Message = string | ((context: ActorContext<Message>) => unknown)

function fixture(options = {}) {
  const kit = ActorTestKit.create(options)
  const heard: string[] = []
  const behavior: Behavior<Message> = Behaviors.receive((message, context) => {
    if (typeof message === 'function') message(context)
    else heard.push(`${kit.clock.monotonicMs()} ${message}`)
    return Behaviors.same
  })
  const ref = kit.spawn(behavior, 'timed')
  const act = async (work: (context: ActorContext<Message>) => unknown): Promise<void> => {
    ref.tell(work)
    await kit.settle()
  }
  return { kit, heard, ref, act, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('a timer', () => {
  it('delivers its message once after the delay, and is active until then', async () => {
    await using f = fixture()
    const active: boolean[] = []
    await f.act(({ timers }) => {
      timers.startSingleTimer('k', 'ring', 100)
      active.push(timers.isTimerActive('k'))
    })

    await f.kit.clock.advance(99)
    expect(f.heard).toEqual([])
    await f.kit.clock.advance(1_000)
    await f.act(({ timers }) => active.push(timers.isTimerActive('k')))

    expect(f.heard).toEqual(['100 ring'])
    expect(active).toEqual([true, false])
  })

  it('replaces an earlier timer with the same key', async () => {
    await using f = fixture()
    await f.act(({ timers }) => timers.startSingleTimer('k', 'old', 100))
    await f.kit.clock.advance(50)
    await f.act(({ timers }) => timers.startSingleTimer('k', 'new', 100))
    expect(f.kit.clock.timers.size).toBe(1)

    await f.kit.clock.advance('1s')

    expect(f.heard).toEqual(['150 new'])
  })

  it('delivers nothing after it is cancelled or replaced, even if its message is already in the mailbox', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => (go = resolve))
    const ref = kit.spawn(
      Behaviors.setup<string>(({ timers }) => {
        timers.startSingleTimer('cancelled', 'cancelled', 10)
        timers.startSingleTimer('replaced', 'replaced', 10)
        timers.startSingleTimer('kept', 'kept', 10)
        return Behaviors.receive(async (message) => {
          if (message === 'hold') {
            await gate
            timers.cancel('cancelled')
            timers.startSingleTimer('replaced', 'replacement', 5)
          } else heard.push(message)
          return Behaviors.same
        })
      }),
    )
    ref.tell('hold')
    // All three fire while the handler waits: their messages lie in the mailbox.
    await kit.clock.advance(20)

    go()
    await kit.clock.advance(20)

    expect(heard).toEqual(['kept', 'replacement'])
  })

  it('with a fixed delay fires after the initial delay, and then once per interval until it is cancelled', async () => {
    await using f = fixture()
    await f.act(({ timers }) => timers.startTimerWithFixedDelay('k', 'tick', 100, 10))

    await f.kit.clock.advance(350)
    await f.act(({ timers }) => timers.cancel('k'))
    await f.kit.clock.advance('1m')

    expect(f.heard).toEqual(['10 tick', '110 tick', '210 tick', '310 tick'])
  })

  it('with a fixed delay queues one tick while the actor is busy, whereas a fixed rate queues every tick (actor-ts #921)', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => (go = resolve))
    const ref = kit.spawn(
      Behaviors.setup<string>(({ timers }) => {
        timers.startTimerWithFixedDelay('delay', 'delay', 100)
        timers.startTimerAtFixedRate('rate', 'rate', 100)
        return Behaviors.receive(async (message) => {
          if (message === 'hold') await gate
          else heard.push(message)
          return Behaviors.same
        })
      }),
    )
    ref.tell('hold')
    await kit.clock.advance(550)

    go()
    await kit.settle()

    expect(heard.filter((each) => each === 'rate')).toHaveLength(5)
    expect(heard.filter((each) => each === 'delay')).toHaveLength(1)
    await kit.clock.advance(100)
    expect(heard.filter((each) => each === 'delay')).toHaveLength(2)
  })

  it('with a fixed rate fires at multiples of its interval', async () => {
    await using f = fixture()
    await f.act(({ timers }) => timers.startTimerAtFixedRate('k', 'tick', 30))

    await f.kit.clock.advance(100)

    expect(f.heard).toEqual(['30 tick', '60 tick', '90 tick'])
  })

  it('does not fire after cancelAll', async () => {
    await using f = fixture()
    await f.act(({ timers }) => {
      timers.startSingleTimer('a', 'a', 10)
      timers.startTimerWithFixedDelay('b', 'b', 10)
      timers.cancelAll()
    })

    await f.kit.clock.advance('1h')

    expect(f.heard).toEqual([])
    expect(f.kit.clock.timers.size).toBe(0)
  })

  it.each([
    [
      'a delay of NaN',
      (c: ActorContext<Message>) => c.timers.startSingleTimer('k', 'x', Number.NaN),
    ],
    ['an interval of 0', (c: ActorContext<Message>) => c.timers.startTimerAtFixedRate('k', 'x', 0)],
  ])(
    'is not started, and a RangeError is thrown, for an invalid delay or interval: %s',
    async (_, start) => {
      await using f = fixture()
      const outcome: unknown[] = []
      await f.act((context) => {
        try {
          start(context)
        } catch (error) {
          outcome.push(error, context.timers.isTimerActive('k'))
        }
      })

      expect(outcome).toEqual([expect.any(RangeError), false])
      expect(f.kit.clock.timers.size).toBe(0)
    },
  )

  it('can be queried, cancelled and restarted in the handler of its own message', async () => {
    await using f = fixture()
    const active: boolean[] = []
    f.kit.spawn(
      Behaviors.setup<string>(({ timers }) => {
        timers.startSingleTimer('k', 'first', 10)
        return Behaviors.receive((message) => {
          active.push(timers.isTimerActive('k'))
          timers.cancel('k')
          if (message === 'first') timers.startSingleTimer('k', 'second', 10)
          return Behaviors.same
        })
      }),
    )

    await f.kit.clock.advance(100)

    expect(active).toEqual([false, false])
    expect(f.kit.clock.timers.size).toBe(0)
    expect(f.kit.system.metrics.failures).toBe(0)
  })

  it('can be replaced by a timer of another kind (single, fixed delay or fixed rate) with the same key', async () => {
    await using f = fixture()
    await f.act(({ timers }) => {
      timers.startTimerAtFixedRate('k', 'rate', 10)
      timers.startTimerWithFixedDelay('k', 'delay', 10)
    })
    await f.kit.clock.advance(25)
    await f.act(({ timers }) => timers.startSingleTimer('k', 'single', 10))
    await f.kit.clock.advance(100)
    await f.act(({ timers }) => timers.startTimerAtFixedRate('k', 'rate', 50))
    await f.kit.clock.advance(110)

    expect(f.heard).toEqual(['10 delay', '20 delay', '35 single', '175 rate', '225 rate'])
  })

  it("is started, cancelled and queried by its key, independently of the actor's other timers", async () => {
    await using f = fixture()
    const active: boolean[][] = []
    const look = ({ timers }: ActorContext<Message>): number =>
      active.push(['a', 'b', 'c'].map((key) => timers.isTimerActive(key)))
    await f.act((context) => {
      context.timers.startSingleTimer('a', 'a', 10)
      context.timers.cancel('b')
      look(context)
      context.timers.startSingleTimer('b', 'b', 20)
      context.timers.startSingleTimer('c', 'c', 30)
      context.timers.cancel('a')
      look(context)
    })

    await f.kit.clock.advance(25)
    await f.act(look)
    await f.kit.clock.advance(25)
    await f.act(look)

    expect(f.heard).toEqual(['20 b', '30 c'])
    expect(active).toEqual([
      [true, false, false],
      [false, true, true],
      [false, false, true],
      [false, false, false],
    ])
  })

  it('accepts a delay of 100 years, and rejects a delay of 200 years', async () => {
    await using f = fixture()
    const year = 31_557_600_000
    const outcome: unknown[] = []
    await f.act(({ timers }) => {
      timers.startSingleTimer('k', 'at last', 100 * year)
      try {
        timers.startSingleTimer('l', 'never', 200 * year)
      } catch (error) {
        outcome.push(error)
      }
    })

    await f.kit.clock.advance(100 * year - 1)
    expect(f.heard).toEqual([])
    await f.kit.clock.advance(1)

    expect(f.heard).toEqual([`${100 * year} at last`])
    expect(outcome).toEqual([expect.any(RangeError)])
  })
})

describe('a repeating timer', () => {
  it('fires once after a process pause if it has a fixed delay, but catches up in a burst if it has a fixed rate', async () => {
    const platform = manualPlatform()
    const { clock } = platform
    // Stands still and leaps, as on a laptop that is closed for a while.
    let aheadMs = 0
    const leaping: Clock = {
      monotonicMs: () => clock.monotonicMs() + aheadMs,
      wallMs: () => clock.wallMs(),
    }
    const timers = new HeapTimers(leaping)
    const heard: string[] = []
    ActorSystem.create(
      Behaviors.setup<string>((context) => {
        context.timers.startTimerWithFixedDelay('delay', 'delay', 100)
        context.timers.startTimerAtFixedRate('rate', 'rate', 100)
        return Behaviors.receive((message) => {
          heard.push(`${leaping.monotonicMs()} ${message}`)
          return Behaviors.same
        })
      }),
      'laptop',
      { platform: { ...platform, clock: leaping, timers } },
    )
    const goOn = async (byMs: number): Promise<void> => {
      aheadMs += byMs
      for (;;) {
        await clock.settle()
        const task = timers.takeDue(leaping.monotonicMs())
        if (task === undefined) return
        task.fire()
      }
    }
    await goOn(0)

    await goOn(1_050)
    for (let i = 0; i < 20; i++) await goOn(10)

    expect(heard.filter((each) => each.endsWith('rate'))).toEqual([
      ...Array.from({ length: 10 }, () => '1050 rate'),
      '1100 rate',
      '1200 rate',
    ])
    expect(heard.filter((each) => each.endsWith('delay'))).toEqual([
      '1050 delay',
      '1150 delay',
      '1250 delay',
    ])
  })

  it('keeps its schedule when the behavior changes, and is cancelled when the actor stops', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const listening = (name: string, left: number): Behavior<string> =>
      Behaviors.receive(() => {
        heard.push(`${kit.clock.monotonicMs()} ${name}`)
        return left === 0 ? Behaviors.stopped : listening(`${name}'`, left - 1)
      })
    kit.spawn(
      Behaviors.setup<string>(({ timers }) => {
        timers.startTimerAtFixedRate('k', 'tick', 30, 5)
        return listening('a', 2)
      }),
    )

    await kit.clock.advance(1_000)

    expect(heard).toEqual(['5 a', "35 a'", "65 a''"])
    expect(kit.clock.timers.size).toBe(0)
    expect(kit.deadLetters).toEqual([])
  })
})

describe('scheduleOnce', () => {
  it('sends its message after the delay, even if the scheduling actor has stopped', async () => {
    await using f = fixture()
    const probe = f.kit.createProbe<string>()
    await f.act((context) => context.scheduleOnce(100, probe.ref, 'later'))
    await f.kit.stop(f.ref)

    await f.kit.clock.advance(99)
    await probe.expectNoMessage()
    await f.kit.clock.advance(1)

    await probe.expectMessage('later')
  })
})
