import { REPLICA_ID_BYTES_MAX, type Replica, type Stamp } from './crdt.ts'
import { CrdtError } from './errors.ts'

/** The options of a `HybridClock`. */
export interface HybridClockOptions {
  /** Returns the wall time in milliseconds, which may jump. */
  readonly wallMs: () => number
  /** Stamps further ahead of the wall clock than this are refused. Default: 60 seconds. */
  readonly aheadMaxMs?: number
  /**
   * Schedules `act` like `queueMicrotask`. If set, all stamps until then share one `wallMs` reading, which can cost
   * more than a write. By default, each stamp reads the clock.
   */
  readonly soon?: (act: () => void) => void
}

/**
 * A clock whose stamps stay close to wall time but never go backward. Each stamp is later than any this replica has
 * issued or seen, so an overwrite wins despite clock skew. Stamps too far ahead are rejected and counted, so one wrong
 * clock cannot advance the others.
 * Source: hybrid logical clocks (Kulkarni et al., 2014).
 */
export class HybridClock implements Replica {
  readonly id: string
  readonly #now: () => number
  readonly #aheadMaxMs: number
  readonly #soon: ((act: () => void) => void) | undefined
  /** Whether `#wallMs` is current, so `stamp` can skip reading the clock until `soon` fires. */
  #isRead = false
  readonly #endOfTurn = (): void => {
    this.#isRead = false
  }
  #wallMs = 0
  #counter = 0
  #refused = 0

  constructor(id: string, options: HybridClockOptions) {
    if (id.length === 0 || new TextEncoder().encode(id).length > REPLICA_ID_BYTES_MAX) {
      throw new CrdtError(
        'INVALID_REPLICA_ID',
        `a replica id must have 1 to 64 bytes, got ${id.length}`,
      )
    }
    this.id = id
    this.#now = options.wallMs
    this.#aheadMaxMs = options.aheadMaxMs ?? AHEAD_MAX_MS
    this.#soon = options.soon
  }

  /** The number of stamps rejected for being too far ahead. */
  get refused(): number {
    return this.#refused
  }

  stamp(): Stamp {
    const wallMs = this.#isRead ? this.#wallMs : this.#readForTurn()
    if (wallMs > this.#wallMs) {
      this.#wallMs = wallMs
      this.#counter = 0
    } else if (this.#counter < COUNTER_MAX) this.#counter++
    else {
      this.#wallMs++
      this.#counter = 0
    }
    return { wallMs: this.#wallMs, counter: this.#counter, replica: this.id }
  }

  observe(stamp: Stamp): boolean {
    const { wallMs, counter } = stamp
    if (wallMs < this.#wallMs || (wallMs === this.#wallMs && counter <= this.#counter)) return true
    if (wallMs > this.#readWall() + this.#aheadMaxMs) {
      this.#refused++
      return false
    }
    this.#wallMs = wallMs
    this.#counter = counter
    return true
  }

  #readForTurn(): number {
    const wallMs = this.#readWall()
    if (this.#soon !== undefined) {
      this.#isRead = true
      this.#soon(this.#endOfTurn)
    }
    return wallMs
  }

  #readWall(): number {
    const wallMs = Math.floor(this.#now())
    if (wallMs >= 0 && wallMs <= WALL_MS_MAX) return wallMs
    throw new CrdtError(
      'INVALID_CLOCK',
      `the wall clock returned ${wallMs}; expected milliseconds since 1970`,
    )
  }
}

/** Compares two stamps: negative if `a` is earlier, 0 if they are equal. */
export function compareStamps(a: Stamp, b: Stamp): number {
  if (a.wallMs !== b.wallMs) return a.wallMs - b.wallMs
  if (a.counter !== b.counter) return a.counter - b.counter
  if (a.replica === b.replica) return 0
  return a.replica < b.replica ? -1 : 1
}

const AHEAD_MAX_MS = 60_000
/** The largest counter within a millisecond. On overflow, the clock advances by one millisecond. */
export const COUNTER_MAX = 65_535
/** The latest time, chosen so that time differences fit `ByteWriter.int`. */
export const WALL_MS_MAX: number = 2 ** 52 - 1
