/**
 * Which nodes may still have messages in flight to one instance of a singleton. A pure machine.
 *
 * A proxy watches the instance before its first message and unwatches it after its last one, and a link keeps that
 * order. A node that was told where the instance runs counts too, because its watch may still be in flight.
 */
export class Senders {
  readonly #waitMs: number
  /** By node key. A number: when the node was told. */
  readonly #nodes = new Map<string, number | 'Watching' | 'Finished'>()
  #goneAt = Infinity

  /** `waitMs`: how long a node has for its watch, and for its unwatch. */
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
