/** The short delays of one random run of `exploreApp`. */
import { timerTask } from '@troupe/actor/spi'
import { type FaultPoint, KeyedRandom, nameOf } from '@troupe/testkit/spi'
import type { RunningNode } from '../node/running-node.ts'
import type { BlindSpots } from './blind-spots.ts'
import { callText, valueText } from './call-text.ts'
import { type DepCall, HOLD_MS_MAX, type RunPlan, type SocketRequest } from './explored-run.ts'

interface Hold {
  /** The same in a rerun with fewer holds. */
  readonly key: string
  /** What it has done. Known when the run has ended. */
  event(): string
}

interface Call {
  readonly path: string
  /** With the arguments. */
  readonly text: string
  readonly caller: string
}

export class RandomHolds {
  /** In the order in which they began. */
  readonly holds: Hold[] = []
  readonly #seed: number
  readonly #kept: ReadonlySet<string> | undefined
  readonly #chance: number
  readonly #counts = new Map<string, number>()
  /** The calls of dependencies so far. */
  readonly #calls: Call[] = []
  /** Numbers the sockets for the report. */
  readonly #sockets = new Map<object, number>()

  /** With `kept`, only the holds with these keys happen. */
  constructor(seed: number, kept?: ReadonlySet<string>) {
    this.#seed = seed
    this.#kept = kept
    // Some races need one message to be late and the others on time. Others need many late ones.
    this.#chance = CHANCES[new KeyedRandom(seed).below(CHANCES.length)] as number
  }

  /** A message arrives. */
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

  /** A dependency has returned a promise to `node`. `note` adds a line to the report. */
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
      // The holder of a row lock must not wait for virtual time, which waits for the statement that needs the lock.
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
    // The dependency may have handled its own rejection. One that no code handles shows in the other runs.
    late.catch(() => {})
    return late
  }

  /** A driver begins a request. Returns the milliseconds for which it is held. */
  request({ socket, statement, isHttp, note }: SocketRequest, spots: BlindSpots): number {
    if (!isHttp) spots.hasDriverSockets = true
    if (!this.#sockets.has(socket)) this.#sockets.set(socket, this.#sockets.size + 1)
    const name = statement === undefined ? 'a request' : `\`${statement}\``
    const text = `${name} on connection ${this.#sockets.get(socket)}`
    const holdMs = this.#hold(name, (ms) => `${text} reached its server ${ms} ms late`)
    note(`${text} ${holdMs > 0 ? `is held for ${holdMs} ms` : 'is sent'}`, holdMs > 0)
    return holdMs
  }

  /** Returns the milliseconds for which the next of these messages, promises or requests is held, or 0. */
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

/** Resolves with true if a stall has ended it early. A crash of the node cancels its timer. */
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
