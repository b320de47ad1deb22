import { inspect } from 'node:util'
import { TestKitError } from '@troupe/testkit'
import type { App } from '../api/app.ts'
import { TroupeError } from '../errors.ts'
import type { RunningNode } from '../node/running-node.ts'
import { printable } from '../terminal.ts'
import type { Figures, Footprint } from './footprint.ts'
import { HEAP_FIGURE, heapFigures } from './heap-figures.ts'
import { isScanning } from './mirrors-behind.ts'
import { timerOrigins } from './timer-origins.ts'
import type { Harness, TestAppOptions } from './types.ts'

/** Options of `expectSteady`. */
export interface SteadyOptions<Deps = unknown> extends Omit<TestAppOptions<Deps>, 'real'> {
  /** The number of evenly spaced rounds per simulated day. Default 12. */
  readonly roundsPerDay?: number
  /** The simulated days before the comparison begins. Should exceed the app's data retention. Default 1. */
  readonly warmUpDays?: number
  /** Whether to check for growth with a daily rolling deploy, and then again without deploys. Default false. */
  readonly deploy?: boolean
  /** The measurements that may grow, by name. A string matches a prefix. `'heap'` skips the heap comparison. */
  readonly allow?: readonly (string | RegExp)[]
}

interface Growth {
  readonly name: string
  readonly values: readonly number[]
}

export class SteadyCheck {
  readonly #roundsPerDay: number
  readonly #warmUpDays: number
  readonly #deploys: boolean
  readonly #allow: readonly (string | RegExp)[]
  readonly #play: (t: Harness, round: number) => unknown
  #day = 0
  #daysNote = ''

  constructor(options: SteadyOptions, play: (t: Harness, round: number) => unknown) {
    check(
      typeof options === 'object' && options !== null,
      'the second argument',
      'the options, such as {}',
      options,
    )
    const { roundsPerDay = 12, warmUpDays = 1, deploy = false, allow = [] } = options
    const isPattern = (each: unknown): boolean =>
      (typeof each === 'string' && each !== '') || typeof (each as RegExp)?.source === 'string'
    const isCount = (count: number, min: number): boolean => Number.isInteger(count) && count >= min
    check(isCount(roundsPerDay, 1), 'roundsPerDay', 'a whole number from 1', roundsPerDay)
    check(isCount(warmUpDays, 0), 'warmUpDays', 'a whole number from 0', warmUpDays)
    check(typeof deploy === 'boolean', 'deploy', 'true or false', deploy)
    const isList = Array.isArray(allow) && allow.every(isPattern)
    check(isList, 'allow', 'an array of names or regular expressions', allow)
    check(typeof play === 'function', 'the third argument', 'a function that plays one round', play)
    this.#roundsPerDay = roundsPerDay
    this.#warmUpDays = warmUpDays
    this.#deploys = deploy
    this.#allow = allow
    this.#play = play
  }

  async run(
    t: Harness,
    app: App,
    footprint: Footprint,
    nodes: () => readonly RunningNode[],
  ): Promise<Figures> {
    const origin = t.clock.now()
    const live = (days: number, deployed?: App): Promise<void> =>
      this.#live(t, origin, days, deployed)
    let readings: Figures[] = []
    let timerDays = 0
    const measure = async (): Promise<Figures> => {
      // A scan of a mirror has a timer for each entity that it is reading.
      if (nodes().some(isScanning))
        await t.clock.until(() => !nodes().some(isScanning), '10m', "the end of a mirror's scan")
      return await footprint.measure(nodes())
    }
    const count = async (days: number, deployed?: App): Promise<void> => {
      for (let i = 0; i < days; i++) {
        await live(1, deployed)
        readings.push(await measure())
        timerDays = Math.max(timerDays, longestTimerDays(nodes()))
      }
    }
    // Advances time until long timers have fired, and returns the suspected leaks that remain. For speed, the test's
    // workload does not run meanwhile.
    const withoutExpiring = async (suspects: readonly Growth[]): Promise<readonly Growth[]> => {
      for (
        let i = 0;
        i < TIMER_PERIODS && timerDays >= LONG_TIMER_DAYS && suspects.length > 0;
        i++
      ) {
        if (i * timerDays > TIMER_DAYS_MAX) break
        await t.clock.advance(timerDays * DAY_MS)
        this.#day += timerDays
        const left = await measure()
        suspects = suspects.filter(({ name, values: [first = 0] }) => (left.get(name) ?? 0) > first)
      }
      return suspects
    }
    const compare = async (daysMax: number, deployed?: App): Promise<void> => {
      const growing = (): readonly Growth[] => this.#reported(readings).filter(risesEachDay)
      // Give growing measurements more days to level off, because noise or week-long data retention can look like a
      // leak.
      while (readings.length < (growing().length > 0 ? daysMax : DAYS_MIN)) await count(1, deployed)
      const days = [this.#day - 2, this.#day - 1, this.#day]
      const leaks = this.#deploys && !deployed ? await withoutExpiring(growing()) : growing()
      // Capturing timer stack traces is slow, so do it only after a failure, for one extra day.
      const hasTimers = leaks.some(({ name }) => name.startsWith('timers '))
      const services = nodes().map(({ system }) => system.platform.timers)
      this.#rejectFor(leaks, days, hasTimers ? await timerOrigins(services, () => live(1)) : [])
    }
    const deployed = this.#deploys ? app : undefined
    await live(this.#warmUpDays, deployed)
    await compare(DAYS_MAX, deployed)
    const figures = readings.at(-1) as Figures
    // A deploy hides leaks by clearing actors and timers, so compare fresh readings without deploys.
    readings = []
    if (this.#deploys) this.#daysNote = ', which had no deploys'
    const [growing, days] = await this.#compareHeap(this.#deploys ? count : live)
    if (this.#deploys) await compare(UNDEPLOYED_DAYS_MAX + this.#warmUpDays)
    this.#rejectFor(growing, days)
    return figures
  }

  /**
   * Finds heap growth. Takes at most three snapshots, because they are slow. The snapshots are days apart, so that
   * array resizing does not look like a leak.
   */
  async #compareHeap(
    live: (days: number) => Promise<void>,
  ): Promise<[growing: readonly Growth[], days: number[]]> {
    if (this.#isAllowed(HEAP_FIGURE)) return [[], []]
    const [readings, days]: [Figures[], number[]] = [[], []]
    let growing: readonly Growth[] = []
    for (const interval of [0, 4, 8]) {
      await live(interval)
      readings.push(await heapFigures())
      days.push(this.#day)
      growing = this.#reported(readings).filter(keepsItsPace)
      if (interval > 0 && growing.length === 0) break
    }
    return [growing, days]
  }

  async #live(t: Harness, origin: number, days: number, deployed?: App): Promise<void> {
    const shareMs = DAY_MS / this.#roundsPerDay
    for (const end = this.#day + days; this.#day < end; this.#day++) {
      if (deployed !== undefined) await t.deploy(deployed)
      for (let i = 0; i < this.#roundsPerDay; i++) {
        const [round, startedAt] = [this.#day * this.#roundsPerDay + i, t.clock.now()]
        await this.#play(t, round)
        const tookMs = t.clock.now() - startedAt
        if (tookMs > shareMs) {
          const message = `round ${round} took ${tookMs} ms of virtual time, and ${this.#roundsPerDay} rounds a day leave each ${Math.floor(shareMs)} ms; shorten the round, or lower roundsPerDay`
          throw new TroupeError('INVALID_SETTING', message)
        }
        await t.clock.advance(
          Math.max(0, Math.round(origin + (round + 1) * shareMs) - t.clock.now()),
        )
      }
    }
  }

  #reported(readings: readonly Figures[]): readonly Growth[] {
    return [...(readings.at(-1)?.keys() ?? [])]
      .filter((name) => !this.#isAllowed(name))
      .map((name) => ({ name, values: readings.map((reading) => reading.get(name) ?? 0) }))
  }

  #isAllowed(name: string): boolean {
    return this.#allow.some((each) =>
      typeof each === 'string' ? name.startsWith(each) : name.search(each) >= 0,
    )
  }

  #rejectFor(
    growing: readonly Growth[],
    days: readonly number[],
    timers: readonly (readonly [line: string, count: number])[] = [],
  ): void {
    if (growing.length === 0) return
    const names = growing.map(({ name }) => inspect(name)).join(', ')
    const lines = [
      'the footprint grows from day to day:',
      ...growing.map(({ name, values }) => `  ${printable(name)}: ${values.slice(-3).join(', ')}`),
      ...timers
        .slice(0, 5)
        .map(([line, count]) => `Of one day's timers, ${printable(line)} left ${count} running.`),
      `These are the values after the days ${days.join(', ')}${this.#daysNote}. For remedies, see docs/testing/leaks.md. If they level off later, raise warmUpDays or roundsPerDay.`,
      `If they are meant to grow, add to the options: allow: [${names}]`,
    ]
    throw new TestKitError('EXPECTATION_FAILED', lines.join('\n'))
  }
}

function longestTimerDays(nodes: readonly RunningNode[]): number {
  let longest = 0
  for (const { system } of nodes)
    for (const { deadlineMs } of system.platform.timers.running()) {
      const days = Math.ceil((deadlineMs - system.platform.clock.monotonicMs()) / DAY_MS)
      if (days <= TIMER_DAYS_MAX) longest = Math.max(longest, days)
    }
  return longest
}

function risesEachDay({ name, values }: Growth): boolean {
  const least = name.includes(' bytes ') ? DAILY_BYTES_MIN : 1
  return values.slice(1).every((value, i) => value - (values[i] as number) >= least)
}

/**
 * Returns whether a measurement grows in the first interval, and at least 70% as fast in the second, which is twice as
 * long. This excludes a cache whose growth slows as it fills.
 */
function keepsItsPace({ values: [a = 0, b = 0, c = Infinity] }: Growth): boolean {
  return b - a >= HEAP_BYTES_MIN && c - b >= 1.4 * (b - a)
}

function check(isValid: boolean, name: string, expected: string, got: unknown): void {
  if (!isValid)
    throw new TroupeError('INVALID_SETTING', `${name} must be ${expected}, got ${inspect(got)}`)
}

const DAY_MS = 86_400_000
/** The minimum and maximum number of daily measurements in the first comparison. */
const [DAYS_MIN, DAYS_MAX] = [3, 12]
/**
 * The maximum days of the comparison without deploys, in addition to `warmUpDays`. Data with a month's retention can
 * level off within this time.
 */
const UNDEPLOYED_DAYS_MAX = 33
/**
 * The range of timer durations, in days, worth waiting for. Shorter timers fire during the comparison; longer ones
 * count as never firing.
 */
const [LONG_TIMER_DAYS, TIMER_DAYS_MAX] = [6, 366]
/**
 * How many times, at most, `withoutExpiring` waits for the longest timer's duration. An idle actor is passivated within
 * five periods of sharding's idle timer. A sixth wait is added, because timers are sampled daily, so a measured
 * duration may be a day short.
 */
const TIMER_PERIODS = 6
/** The smallest daily growth in bytes that counts as a leak. Smaller growth may come from numbers gaining digits. */
const DAILY_BYTES_MIN = 10
const HEAP_BYTES_MIN = 200
