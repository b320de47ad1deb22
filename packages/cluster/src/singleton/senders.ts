/**
 * A pure state machine that tracks which nodes may still have messages in flight to one singleton instance.
 *
 * A proxy watches the instance before its first message and unwatches it after its last, and links keep that order. A
 * node that was sent the instance's location counts too, because its watch may still be in flight.
 */
export class Senders {
  readonly #waitMs: number
  /** Each node's state, by node key. A number is the time when it was sent the instance's location. */
  readonly #nodes = new Map<string, number | 'Watching' | 'Finished'>()
  #goneAt = Infinity

  /** `waitMs` limits the wait for a node's watch, and again for its unwatch. */
  constructor(waitMs: number) {
    this.#waitMs = waitMs
  }

  /** Whether the proxies were told to stop sending. */
  get isGone(): boolean {
    return this.#goneAt !== Infinity
  }

  told(node: string, now: number): void {
    if (typeof this.#nodes.get(node) !== 'string') this.#nodes.set(node, now)
  }

  watched(node: string): void {
    this.#nodes.set(node, 'Watching')
  }

  unwatched(node: string): void {
    this.#nodes.set(node, 'Finished')
  }

  gone(now: number): void {
    this.#goneAt = Math.min(this.#goneAt, now)
  }

  /** True once no further message is expected. */
  haveFinished(members: readonly string[], now: number): boolean {
    if (now >= this.#goneAt + this.#waitMs) return true
    for (const [node, state] of this.#nodes) {
      if (state === 'Watching') return false
      if (state !== 'Finished' && now < state + this.#waitMs && members.includes(node)) return false
    }
    return this.isGone
  }
}
