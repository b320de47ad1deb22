/** The short delays of one random run of `exploreApp`. */
import { timerTask } from '@troupe/actor/spi'
import { type FaultPoint, KeyedRandom, nameOf } from '@troupe/testkit/spi'
import type { RunningNode } from '../node/running-node.ts'
import type { BlindSpots } from './blind-spots.ts'
import { callText, valueText } from './call-text.ts'
import { type DepCall, HOLD_MS_MAX, type RunPlan, type SocketRequest } from './explored-run.ts'

interface Hold {
  /** Identifies this delay across the reruns that shrink a failure. */
  readonly key: string
  /** Describes the delay's effect, which is known only after the run. */
  event(): string
}

interface Call {
  readonly path: string
  readonly text: string
  readonly caller: string
}

export class RandomHolds {
  readonly holds: Hold[] = []
  readonly #seed: number
  readonly #kept: ReadonlySet<string> | undefined
  readonly #chance: number
  readonly #counts = new Map<string, number>()
  readonly #calls: Call[] = []
  readonly #sockets = new Map<object, number>()

  /** If `kept` is given, only the delays with those keys happen. This is used to shrink a failure. */
  constructor(seed: number, kept?: ReadonlySet<string>) {
    this.#seed = seed
    this.#kept = kept
    // Vary the delay probability by run: some races need one late message, and others need many.
    this.#chance = CHANCES[new KeyedRandom(seed).below(CHANCES.length)] as number
  }

  message(point: FaultPoint): ReturnType<RunPlan['choose']> {
    const { traced, overtakers } = point
    const holdMs = this.#hold(`${nameOf(traced)} to ${traced.to}`, (ms) =>
      overtakers.length === 0
        ? `${nameOf(traced)} reached ${traced.to} ${ms} ms late`
        : `at ${traced.to}, ${[...new Set(overtakers.map(nameOf))].join(' and ')} overtook ${nameOf(traced)}`,
    )
    return holdMs === 0
      ? undefined
      : { fault: 'overtake', hasReply: false, passes: Infinity, holdMs }
  }

  call({ path, args, result, node, note, stalled }: DepCall, spots: BlindSpots): Promise<unknown> {
    const caller = `${node.tracer?.sender?.name ?? 'the app'} on ${node.name}`
    const text = callText(path, args)
    const index = this.#calls.push({ path, text, caller })
    let during: readonly Call[] = []
    const event = (ms: number): string => {
      const last = during.findLast((each) => each.caller !== caller) ?? during.at(-1)
      if (last === undefined) return `\`${path}\` returned to ${caller} ${ms} ms late`
      const [held, other] = last.path === path ? [text, last.text] : [path, last.path]
      return `\`${held}\` returned to ${caller} after \`${other}\` from ${last.caller}`
    }
    const holdMs = spots.blocking.has(path) ? 0 : this.#hold(`${path} to ${caller}`, event)
    if (holdMs > 0) spots.delayed(path)
    else spots.missed(path, 'Chance')
    note(`${caller} calls ${text}`, holdMs > 0)
    const settle = async (outcome: string): Promise<void> => {
      // End the delay early if the database stalls, because it may be waiting for a lock that the delayed caller holds.
      if (holdMs > 0 && (await sleepOn(node, holdMs, spots.mayLock ? stalled : undefined))) {
        spots.blocking.add(path)
        spots.missed(path, 'Lock')
      }
      during = this.#calls.slice(index, index + CALLS_MAX)
      note(
        `${caller} gets ${outcome} from ${text}${holdMs > 0 ? `, ${holdMs} ms late` : ''}`,
        holdMs > 0,
      )
    }
    const late = result.then(
      (value) => settle(valueText(value, text)).then(() => value),
      (error: unknown) => settle('an error').then(() => Promise.reject(error as Error)),
    )
    // The caller may ignore `late` if the dependency handles its own errors, so suppress unhandled rejections. The
    // non-random runs of `exploreApp` still report unhandled rejections.
    late.catch(() => {})
    return late
  }

  request({ socket, statement, isHttp, note }: SocketRequest, spots: BlindSpots): number {
    if (!isHttp) spots.hasDriverSockets = true
    if (!this.#sockets.has(socket)) this.#sockets.set(socket, this.#sockets.size + 1)
    const name = statement === undefined ? 'a request' : `\`${statement}\``
    const text = `${name} on connection ${this.#sockets.get(socket)}`
    const holdMs = this.#hold(name, (ms) => `${text} reached its server ${ms} ms late`)
    note(`${text} ${holdMs > 0 ? `is held for ${holdMs} ms` : 'is sent'}`, holdMs > 0)
    return holdMs
  }

  /** Returns for how many milliseconds the next message, promise or request with this name is held, or 0. */
  #hold(name: string, event: (ms: number) => string): number {
    const count = (this.#counts.get(name) ?? 0) + 1
    this.#counts.set(name, count)
    const key = `${count} ${name}`
    const random = new KeyedRandom(`${this.#seed} ${key}`)
    if (random.next() >= this.#chance || this.#kept?.has(key) === false) return 0
    const ms = 1 + random.below(HOLD_MS_MAX)
    this.holds.push({ key, event: () => event(ms) })
    return ms
  }
}

/** Sleeps on a node's timer, which a crash cancels. Resolves true if a database stall ends the sleep early. */
function sleepOn(
  { system }: RunningNode,
  ms: number,
  stalled?: DepCall['stalled'],
): Promise<boolean> {
  return new Promise((resolve) => {
    system.platform.timers.start(
      timerTask(() => resolve(false)),
      ms,
    )
    stalled?.(() => resolve(true))
  })
}

const CHANCES = [0.2, 0.5, 0.5, 1]
const CALLS_MAX = 100
