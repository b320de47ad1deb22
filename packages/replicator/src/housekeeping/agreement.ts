import { pagesOf } from './ages.ts'

/** What the one who leads has to send to all other members, and to do itself. */
export interface AgreedStep<Step extends string> {
  readonly round: number
  readonly step: Step
  readonly names: readonly string[]
}

/** What a member says when it has taken a step. */
export interface StepTaken {
  readonly round: number
  /** Names with which it does not go along. */
  readonly refused: readonly string[]
  /** Names that somebody who led before has not brought to the end. */
  readonly leftOver: readonly string[]
}

interface Batch {
  /** The index of its next step. */
  readonly index: number
  names: readonly string[]
}

/**
 * The leader's side of taking names through several steps together with all members. Names go in batches, one
 * message at a time, and a batch moves on when all members have replied. A refused name is left out.
 *
 * When a member joins, leaves or stays silent, all batches start over, as they do under a new leader: each step
 * can be repeated.
 */
export class Agreement<Step extends string> {
  readonly #steps: readonly Step[]
  readonly #nextRound: () => number
  readonly #pace: 'AtOnce' | 'AtNextTick'
  #others: readonly string[] = []
  #ready: Batch[] = []
  #paused: Batch[] = []
  #sent:
    | { readonly round: number; readonly batch: Batch; readonly awaited: Set<string> }
    | undefined
  #hasProgressed = false
  readonly #leftOver = new Set<string>()
  readonly #inProgress = new Set<string>()
  /** Members may hold names that an earlier attempt has not brought to the end. */
  #mayHaveLeftOver = true

  /** `nextRound`: a number that no other agreement uses. `pace`: when a batch takes its next step. */
  constructor(steps: readonly Step[], nextRound: () => number, pace: 'AtOnce' | 'AtNextTick') {
    this.#steps = steps
    this.#nextRound = nextRound
    this.#pace = pace
  }

  /** Resumes paused batches, and proposes `names`. Call `stop` first if `others` have changed. */
  tick(others: readonly string[], names: Iterable<string>): void {
    if (this.#sent !== undefined && !this.#hasProgressed) this.stop()
    this.#hasProgressed = false
    this.#others = others
    this.#ready.push(...this.#paused.splice(0))
    const proposed = [...pagesOf(this.#admit([this.#leftOver, names]), String)]
    this.#leftOver.clear()
    // Only the reply to `Ask` reports what is left over.
    if (this.#mayHaveLeftOver && proposed.length === 0 && this.#steps[0] === 'Ask')
      proposed.push([])
    this.#mayHaveLeftOver = false
    for (const page of proposed) this.#ready.push({ index: 0, names: page })
  }

  /** The step to send now, if any. The leader takes it too, and passes its own result to `answered`. */
  next(): AgreedStep<Step> | undefined {
    const batch = this.#sent === undefined ? this.#ready.shift() : undefined
    if (batch === undefined) return undefined
    const round = this.#nextRound()
    this.#sent = { round, batch, awaited: new Set(this.#others) }
    return { round, step: this.#steps[batch.index] as Step, names: batch.names }
  }

  answered(node: string, { round, refused, leftOver }: StepTaken): void {
    if (this.#sent?.round !== round) return
    const { batch, awaited } = this.#sent
    this.#mayHaveLeftOver ||= leftOver.length > 0
    for (const name of leftOver) if (!this.#inProgress.has(name)) this.#leftOver.add(name)
    for (const name of refused) this.#inProgress.delete(name)
    if (refused.length > 0) batch.names = batch.names.filter((name) => this.#inProgress.has(name))
    awaited.delete(node)
    if (awaited.size > 0) return
    this.#sent = undefined
    this.#hasProgressed = true
    const next = { index: batch.index + 1, names: batch.names }
    if (next.index === this.#steps.length || next.names.length === 0)
      for (const name of next.names) this.#inProgress.delete(name)
    else if (this.#pace === 'AtOnce') this.#ready.unshift(next)
    else this.#paused.push(next)
  }

  /** Another node leads, or the members have changed. */
  stop(): void {
    this.#sent = undefined
    this.#ready = []
    this.#paused = []
    this.#inProgress.clear()
    this.#leftOver.clear()
    this.#mayHaveLeftOver = true
  }

  *#admit(lists: readonly Iterable<string>[]): Generator<string> {
    for (const names of lists) {
      for (const name of names) {
        if (this.#inProgress.size >= IN_PROGRESS_MAX) return
        if (this.#inProgress.has(name)) continue
        this.#inProgress.add(name)
        yield name
      }
    }
  }
}

const IN_PROGRESS_MAX = 100_000
