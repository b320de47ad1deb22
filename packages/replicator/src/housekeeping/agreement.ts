import { splitIntoPages } from '../wire/facts.ts'

/**
 * One phase of a cluster-wide agreement, such as expiring the keys in `names`. The leader applies it, and sends it to
 * all other members.
 */
export interface AgreedStep<Step extends string> {
  readonly round: number
  readonly step: Step
  readonly names: readonly string[]
}

/** A member's reply to the leader's `Step` message. */
export interface StepReply {
  readonly round: number
  /** The proposed items, such as keys to expire, that the member vetoes. */
  readonly refused: readonly string[]
  /** The deleted keys whose tombstones the member has dropped, but whose names are not reusable yet. */
  readonly leftOver: readonly string[]
}

interface Batch {
  /** The position in `Agreement.#steps` of the step that this batch takes next. */
  readonly index: number
  names: readonly string[]
}

/**
 * The leader's side of a multi-step agreement with all members, such as on keys to expire. Names are proposed in
 * batches, one message at a time. Once all members have replied, the names that none refused advance to the next step.
 *
 * After a membership change, a missing reply or a new leader, all batches restart, so steps must be idempotent.
 */
export class Agreement<Step extends string> {
  readonly #steps: readonly Step[]
  readonly #nextRound: () => number
  readonly #pace: 'AtOnce' | 'AtNextTick'
  #peers: readonly string[] = []
  #readyBatches: Batch[] = []
  #pausedBatches: Batch[] = []
  #outstandingRequest:
    | { readonly round: number; readonly batch: Batch; readonly awaited: Set<string> }
    | undefined
  #hasProgressed = false
  readonly #leftoverNames = new Set<string>()
  readonly #namesInProgress = new Set<string>()
  /**
   * Whether the cleanup of deleted keys may have been interrupted, so that some member still refuses to reuse their
   * names.
   */
  #mayHaveLeftovers = true

  /**
   * `nextRound` supplies request ids, which must be unique across agreements. `pace` sets when a batch takes its next
   * step.
   */
  constructor(steps: readonly Step[], nextRound: () => number, pace: 'AtOnce' | 'AtNextTick') {
    this.#steps = steps
    this.#nextRound = nextRound
    this.#pace = pace
  }

  /**
   * Resumes the paused batches, and proposes `names` to the members, up to `IN_PROGRESS_MAX` at a time. Starts over if
   * a request has stalled. If the members in `others` have changed, call `stop` first.
   */
  tick(others: readonly string[], names: Iterable<string>): void {
    if (this.#outstandingRequest !== undefined && !this.#hasProgressed) this.stop()
    this.#hasProgressed = false
    this.#peers = others
    this.#readyBatches.push(...this.#pausedBatches.splice(0))
    const proposed = [...splitIntoPages(this.#takeNewNames([this.#leftoverNames, names]), String)]
    this.#leftoverNames.clear()
    // An interrupted cleanup can leave members that still refuse to reuse a deleted key's name. They report such names
    // only in their reply to `Ask`, so send it even with nothing to propose.
    if (this.#mayHaveLeftovers && proposed.length === 0 && this.#steps[0] === 'Ask')
      proposed.push([])
    this.#mayHaveLeftovers = false
    for (const page of proposed) this.#readyBatches.push({ index: 0, names: page })
  }

  /**
   * Returns the next request for all members, if one is ready. The leader applies it too, and passes its result to
   * `replyReceived`.
   */
  nextRequest(): AgreedStep<Step> | undefined {
    const batch = this.#outstandingRequest === undefined ? this.#readyBatches.shift() : undefined
    if (batch === undefined) return undefined
    const round = this.#nextRound()
    this.#outstandingRequest = { round, batch, awaited: new Set(this.#peers) }
    return { round, step: this.#steps[batch.index] as Step, names: batch.names }
  }

  replyReceived(node: string, { round, refused, leftOver }: StepReply): void {
    if (this.#outstandingRequest?.round !== round) return
    const { batch, awaited } = this.#outstandingRequest
    this.#mayHaveLeftovers ||= leftOver.length > 0
    for (const name of leftOver) if (!this.#namesInProgress.has(name)) this.#leftoverNames.add(name)
    for (const name of refused) this.#namesInProgress.delete(name)
    if (refused.length > 0)
      batch.names = batch.names.filter((name) => this.#namesInProgress.has(name))
    awaited.delete(node)
    if (awaited.size > 0) return
    this.#outstandingRequest = undefined
    this.#hasProgressed = true
    const next = { index: batch.index + 1, names: batch.names }
    if (next.index === this.#steps.length || next.names.length === 0)
      for (const name of next.names) this.#namesInProgress.delete(name)
    else if (this.#pace === 'AtOnce') this.#readyBatches.unshift(next)
    else this.#pausedBatches.push(next)
  }

  /** Abandons all batches, as after a change of leader or members. */
  stop(): void {
    this.#outstandingRequest = undefined
    this.#readyBatches = []
    this.#pausedBatches = []
    this.#namesInProgress.clear()
    this.#leftoverNames.clear()
    this.#mayHaveLeftovers = true
  }

  *#takeNewNames(lists: readonly Iterable<string>[]): Generator<string> {
    for (const names of lists) {
      for (const name of names) {
        if (this.#namesInProgress.size >= IN_PROGRESS_MAX) return
        if (this.#namesInProgress.has(name)) continue
        this.#namesInProgress.add(name)
        yield name
      }
    }
  }
}

const IN_PROGRESS_MAX = 100_000
