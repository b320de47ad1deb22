import { describe, expect, it } from 'vitest'
import { type TimerTask, timerTask } from './platform.ts'
import { TimerWheel } from './timer-wheel.ts'

describe('TimerWheel', () => {
  it('fires no timer early, and none more than 10 ms late (20 ms for delays of 100 ms or more)', () => {
    const { wheel, host, task, fired } = world()
    for (const delayMs of [0, 1, 9, 10, 11, 95, 100, 101, 999, 1_000, 5_000, 41_000, 90_000]) {
      wheel.start(task(String(delayMs)), delayMs)
    }

    host.runUntil(100_000)

    expect(fired).toHaveLength(13)
    for (const { name, at } of fired) {
      expect(at).toBeGreaterThanOrEqual(Number(name))
      expect(at).toBeLessThanOrEqual(Number(name) + (Number(name) < 100 ? 10 : 20))
    }
  })

  it('never fires early when start times and delays have fractions of a millisecond', () => {
    const { wheel, host, task, fired } = world()
    const dueAt = new Map<string, number>()
    for (let i = 0; i < 500; i++) {
      host.runUntil(host.now + 0.37)
      const delayMs = i % 2 === 0 ? (i % 50) + 0.3 : 100.9
      wheel.start(task(String(i)), delayMs)
      dueAt.set(String(i), host.now + delayMs)
    }

    host.runUntil(1_000)

    expect(fired).toHaveLength(500)
    wheel.start(task('500'), 50_001)
    host.runUntil(1_010)
    dueAt.set('500', 51_011)
    host.sleepUntil(51_010.7)
    host.runUntil(60_000)
    expect(fired).toHaveLength(501)
    expect(fired.filter(({ name, at }) => at < (dueAt.get(name) ?? Infinity))).toEqual([])
  })

  it('fires timers of up to 400 days within 20 ms of their deadline, and does not fire a cancelled timer', () => {
    const { wheel, host, task, fired } = world()
    const dayMs = 86_400_000
    const days = [1, 12, 13, 25, 50, 400]
    for (const each of days) wheel.start(task(String(each)), each * dayMs)
    const cancelled = task('cancelled')
    wheel.start(cancelled, 60 * dayMs)
    wheel.start(task('never'), Infinity)
    wheel.cancel(cancelled)
    const sooner = task('0')
    wheel.start(sooner, 60 * dayMs)
    wheel.start(sooner, 5)
    host.runUntil(20)

    for (const each of days) {
      // In steps, as long as a process may well sleep.
      while (host.now < each * dayMs - 200) {
        host.sleepUntil(Math.min(each * dayMs - 200, host.now + 5 * dayMs))
      }
      host.runUntil(each * dayMs + 50)
    }

    const late = fired.map(({ name, at }) => [name, at - Number(name) * dayMs] as const)
    expect(late.map(([name]) => Number(name))).toEqual([0, ...days])
    expect(late.filter(([, ms]) => !(ms >= 0 && ms <= 20))).toEqual([])
  })

  it('does not fire a timer with a delay of weeks early when the callback of another long timer throws', () => {
    const { wheel, host, task, fired } = world()
    const weeksMs = 2 ** 30
    wheel.start(
      task('bad', () => {
        throw new Error('boom')
      }),
      weeksMs,
    )
    host.runUntil(20)
    wheel.start(task('later'), weeksMs + 5_000)
    host.runUntil(30)

    expect(() => host.sleepUntil(weeksMs + 50)).toThrow('boom')
    host.runUntil(weeksMs + 4_900)
    expect(fired.map(({ name }) => name)).toEqual(['bad'])
    host.runUntil(weeksMs + 5_100)

    expect(fired.map(({ name }) => name)).toEqual(['bad', 'later'])
  })

  it('passes each callback the number of milliseconds by which it is late', () => {
    const { wheel, host, task, late } = world()
    wheel.start(task('a'), 5)
    wheel.start(task('b'), 150)

    host.runUntil(20)
    host.sleepUntil(1_000)

    expect(late).toEqual([5, 840])
  })

  it('schedules the first 1,024 timers of a burst at once, and the remaining timers at the next tick', () => {
    const { wheel, host, task, fired } = world()
    for (let i = 0; i < 1_500; i++) wheel.start(task(String(i)), 200)

    host.runUntil(205)
    expect(fired).toHaveLength(1_024)
    host.runUntil(220)

    expect(fired.map(({ name }) => Number(name))).toEqual(
      Array.from({ length: 1_500 }, (_, i) => i),
    )
  })

  it.each([-1, Number.NaN])('rejects a delay of %s', (delayMs) => {
    const { wheel, task } = world()

    expect(() => wheel.start(task('a'), delayMs)).toThrow(RangeError)
  })

  it('fires timers in deadline order, and timers with equal deadlines in start order', () => {
    const { wheel, host, task, fired } = world()
    wheel.start(task('late'), 8)
    wheel.start(task('early'), 3)
    for (const name of ['a', 'b', 'c']) wheel.start(task(name), 5)

    host.runUntil(100)

    expect(fired.map(({ name }) => name)).toEqual(['early', 'a', 'b', 'c', 'late'])
  })

  it('does not fire a cancelled timer, even if it was already due', () => {
    const { wheel, host, task, fired } = world()
    const second = task('second')
    const first = task('first', () => wheel.cancel(second))
    wheel.start(first, 5)
    wheel.start(second, 6)

    host.runUntil(1_000)

    expect(fired.map(({ name }) => name)).toEqual(['first'])
  })

  it('applies the new delay when a timer is restarted, even if it was already due', () => {
    const { wheel, host, task, fired } = world()
    const second = task('second')
    const first = task('first', () => wheel.start(second, 500))
    wheel.start(first, 5)
    wheel.start(second, 6)

    host.runUntil(1_000)

    expect(fired.map(({ name }) => name)).toEqual(['first', 'second'])
    expect(fired[1]?.at).toBeGreaterThanOrEqual(505)
  })

  it('fires a timer that restarts itself with no delay at most once per tick', () => {
    const { wheel, host, task, fired } = world()
    const again: TimerTask = task('again', () => wheel.start(again, 0))
    wheel.start(again, 0)

    host.runUntil(100)

    expect(fired.length).toBeGreaterThan(5)
    expect(fired.length).toBeLessThanOrEqual(10)
  })

  it('fires all timers that became due during a process pause, in order', () => {
    const { wheel, host, task, fired } = world()
    for (let i = 0; i < 100; i++) wheel.start(task(String(i)), i * 1_000)
    host.runUntil(20)

    host.sleepUntil(1_000_000)

    expect(fired.map(({ name }) => Number(name))).toEqual(Array.from({ length: 100 }, (_, i) => i))
  })

  it('fires all timers in order when a callback is slow and starts more timers', () => {
    const { wheel, host, task, fired } = world()
    wheel.start(task('after'), 30)
    wheel.start(
      task('slow', () => {
        host.now += 100
        wheel.start(task('started'), 5)
        wheel.start(task('long'), 1_000)
      }),
      5,
    )

    host.runUntil(2_000)

    expect(fired.map(({ name }) => name)).toEqual(['slow', 'after', 'started', 'long'])
    expect(fired[1]?.at).toBeLessThanOrEqual(120)
  })

  it('fires a timer on time after a callback has started a later timer', () => {
    const { wheel, host, task, fired } = world()
    wheel.start(
      task('first', () => wheel.start(task('third'), 90)),
      5,
    )
    wheel.start(task('second'), 30)

    host.runUntil(200)

    expect(fired.map(({ name }) => name)).toEqual(['first', 'second', 'third'])
    expect(fired[1]?.at).toBeLessThanOrEqual(40)
  })

  it('fires the remaining timers when a callback throws', () => {
    const { wheel, host, task, fired } = world()
    wheel.start(
      task('bad', () => {
        throw new Error('boom')
      }),
      5,
    )
    wheel.start(task('good'), 6)

    expect(() => host.runUntil(10)).toThrow('boom')
    host.runUntil(100)

    expect(fired.map(({ name }) => name)).toEqual(['bad', 'good'])
  })

  it('keeps the start order of timers with the same delay that were started within one tick', () => {
    const { wheel, host, task, fired } = world()
    for (const name of ['a', 'b', 'c', 'd']) {
      wheel.start(task(name), 2_000)
      host.runUntil(host.now + 1)
    }

    host.runUntil(5_000)

    expect(fired.map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd'])
  })

  it("lets a long timer be cancelled or restarted before the wheel's first tick after the timer's start", () => {
    const { wheel, host, task, fired } = world()
    const [a, b, c] = [task('a'), task('b'), task('c')]
    wheel.start(a, 2_000)
    wheel.start(b, 2_000)
    wheel.start(c, 2_000)
    wheel.cancel(b)
    wheel.start(a, 5)

    host.runUntil(5_000)

    expect(fired.map(({ name }) => name)).toEqual(['a', 'c'])
    expect(fired[0]?.at).toBeLessThanOrEqual(15)
  })

  it('releases the underlying platform timer within 100 ms after its last timer is cancelled', () => {
    const { wheel, host, task } = world()
    const far = task('far')
    wheel.start(far, 60_000)
    host.runUntil(1_000)
    expect(host.isArmed).toBe(true)

    wheel.cancel(far)
    host.runUntil(1_100)

    expect(host.isArmed).toBe(false)
  })

  it('lists all running timers, whatever their delay, and omits fired and cancelled timers', () => {
    const { wheel, host, task } = world()
    const names = (): string[] =>
      wheel.running().map((each) => (each as TimerTask & { readonly name: string }).name)
    const cancelled = [task('x'), task('y')]
    for (const each of cancelled) wheel.start(each, 2_000)
    for (const ms of [10, 2_000, 60_000, 1e10]) wheel.start(task(`${ms}`), ms)
    wheel.cancel(cancelled[0] as TimerTask)
    expect(names().toSorted()).toEqual(['10', '10000000000', '2000', '60000', 'y'])

    host.runUntil(50)
    wheel.cancel(cancelled[1] as TimerTask)

    expect(names().toSorted()).toEqual(['10000000000', '2000', '60000'])
  })

  it('fires each timer within 20 ms after its deadline, over random starts, restarts and cancellations', () => {
    const { wheel, host, task, fired } = world()
    let seed = 7
    const below = (bound: number): number => {
      seed = (seed * 48_271) % 2_147_483_647
      return seed % bound
    }
    const tasks = Array.from({ length: 50 }, (_, i) => task(String(i)))
    const dueAt = new Map<string, number>()
    const wrong: string[] = []
    let seen = 0
    const check = (): void => {
      for (; seen < fired.length; seen++) {
        const { name, at } = fired[seen] as { name: string; at: number }
        const due = dueAt.get(name)
        if (due === undefined || at < due || at > due + 20) wrong.push(`${name} at ${at}`)
        dueAt.delete(name)
      }
    }
    for (let step = 0; step < 5_000; step++) {
      const which = tasks[below(50)] as TimerTask & { readonly name: string }
      if (below(3) === 0) {
        wheel.cancel(which)
        dueAt.delete(which.name)
      } else {
        const delayMs = below(10) === 0 ? below(100_000) : below(200)
        wheel.start(which, delayMs)
        dueAt.set(which.name, host.now + delayMs)
      }
      host.runUntil(host.now + below(20))
      check()
    }
    host.runUntil(host.now + 200_000)
    check()

    expect(wrong).toEqual([])
    expect([...dueAt]).toEqual([])
    expect(fired.length).toBeGreaterThan(1_000)
  })
})

function world() {
  const host = new Host()
  const fired: { readonly name: string; readonly at: number }[] = []
  const late: (number | undefined)[] = []
  const task = (name: string, andThen: () => void = () => {}) => ({
    name,
    deadlineMs: 0,
    previous: null,
    next: null,
    slot: -1,
    fire: (lateMs?: number) => {
      fired.push({ name, at: host.now })
      late.push(lateMs)
      andThen()
    },
  })
  const wheel = new TimerWheel({ monotonicMs: () => host.now, wallMs: () => 0 }, (delayMs, fire) =>
    host.timer(delayMs, fire),
  )
  return { wheel, host, task, fired, late }
}

/** A host whose timers are exact, and whose time is moved by hand. */
class Host {
  now = 0
  #timers: { at: number; fire: () => void }[] = []

  get isArmed(): boolean {
    return this.#timers.length > 0
  }

  timer(delayMs: number, fire: () => void): () => void {
    const timer = { at: this.now + delayMs, fire }
    this.#timers.push(timer)
    return () => (this.#timers = this.#timers.filter((each) => each !== timer))
  }

  runUntil(until: number): void {
    for (;;) {
      const next = this.#timers.toSorted((a, b) => a.at - b.at)[0]
      if (next === undefined || next.at > until) break
      this.now = Math.max(this.now, next.at)
      this.#timers = this.#timers.filter((each) => each !== next)
      next.fire()
    }
    this.now = until
  }

  /** Time jumps; only then do timers fire. */
  sleepUntil(until: number): void {
    this.now = until
    this.runUntil(until)
  }
}

it.each([50, 5_000, 2 ** 33])(
  'TimerWheel reports the remaining time of a %i ms timer, even after 2^32 ms of uptime',
  (delayMs) => {
    let now = 7
    const ticks: (() => void)[] = []
    const wheel = new TimerWheel({ monotonicMs: () => now, wallMs: () => 0 }, (_, fire) => {
      ticks.push(fire)
      return () => {}
    })
    const task = timerTask(() => {})
    now += 2 ** 32
    wheel.start(task, delayMs)
    expect(wheel.remainingMs(task)).toBe(delayMs)
    ticks.shift()?.()
    now += 20
    expect(wheel.remainingMs(task)).toBe(delayMs - 20)
  },
)
