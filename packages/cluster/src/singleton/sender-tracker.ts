/**
 * A pure state machine that tracks which nodes may still have messages in flight to one singleton instance.
 *
 * A proxy watches the instance before its first message and unwatches it after its last, and links keep that order. A
 * node that was sent the instance's location counts too, because its watch may still be in flight.
 */
export class SenderTracker {
  readonly #waitMs: number
  /** Each node's state, by node key. A number is the time when it was sent the instance's location. */
  readonly #stateByNode = new Map<string, number | 'Watching' | 'Finished'>()
  #goneAnnouncedAt = Infinity

  /** `waitMs` limits the wait for a node's watch, and again for its unwatch. */
  constructor(waitMs: number) {
    this.#waitMs = waitMs
  }

  /** Whether the proxies were told to stop sending. */
  get isGoneAnnounced(): boolean {
    return this.#goneAnnouncedAt !== Infinity
  }

  onLocationSent(node: string, now: number): void {
    if (typeof this.#stateByNode.get(node) !== 'string') this.#stateByNode.set(node, now)
  }

  onWatch(node: string): void {
    this.#stateByNode.set(node, 'Watching')
  }

  onUnwatch(node: string): void {
    this.#stateByNode.set(node, 'Finished')
  }

  onGoneAnnounced(now: number): void {
    this.#goneAnnouncedAt = Math.min(this.#goneAnnouncedAt, now)
  }

  /** True once no further message is expected. */
  haveAllFinished(members: readonly string[], now: number): boolean {
    if (now >= this.#goneAnnouncedAt + this.#waitMs) return true
    for (const [node, state] of this.#stateByNode) {
      if (state === 'Watching') return false
      if (state !== 'Finished' && now < state + this.#waitMs && members.includes(node)) return false
    }
    return this.isGoneAnnounced
  }
}
