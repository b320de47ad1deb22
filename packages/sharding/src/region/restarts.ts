/** A start that failed, and how many tells it was the first failed start for. */
interface FailedStart {
  readonly at: number
  readonly tells: number
}

/**
 * The recent failures of one entity whose backlog waits for its next incarnation. Decides how long the backlog
 * waits, and which tells are given up. Pure.
 */
export class Restarts {
  /** How long the backlog waits after the last failure, in milliseconds. */
  pauseMs = 0
  /** Oldest first. None of these incarnations consumed a message, so the tells have kept their order. */
  #failedStarts: FailedStart[] = []
  /** How many messages the last incarnation was started with. */
  inherited: number = Infinity
  /** How many tells the last incarnation left, if it failed to start. */
  retried: number | undefined
  /** Incarnations in a row that left as many messages as they had inherited. */
  #loops = 0

  /** The entity failed after it had consumed a message. `backlog` messages are left. */
  failed(backlog: number): void {
    this.#failedStarts = []
    this.retried = undefined
    // An entity that sends itself the message that it fails on must not restart in a busy loop.
    this.#loops = backlog < this.inherited ? 0 : this.#loops + 1
    const loopMs = Math.min(Math.max(this.#loops - FREE_LOOPS, 0) * LOOP_STEP_MS, PAUSE_MS)
    // Each restart copies the backlog. The pause keeps a long one with many bad messages from taking the whole core.
    this.pauseMs = Math.max(loopMs, Math.floor(backlog / COPIED_PER_MS))
  }

  /** The entity failed before it had consumed a message. Returns how many of its `tells` to give up, oldest first. */
  failedToStart(tells: number, now: number): number {
    const starts = this.#failedStarts
    const known = starts.reduce((sum, start) => sum + start.tells, 0)
    starts.push({ at: now, tells: Math.max(tells - known, 0) })
    this.pauseMs = PAUSE_MS
    let givenUp = 0
    while (starts.length >= STARTS && now - starts[0]!.at >= (STARTS - 1) * PAUSE_MS)
      givenUp += starts.shift()!.tells
    this.retried = Math.max(tells - givenUp, 0)
    return tells - this.retried
  }
}

/** A tell gets at least this many starts, over at least the pauses between them. */
const STARTS = 5
const PAUSE_MS = 250
const FREE_LOOPS = 3
const LOOP_STEP_MS = 10
const COPIED_PER_MS = 1_000
