/**
 * Estimates each peer's read latency, to decide when a read should contact an extra peer.
 *
 * Estimates rise immediately and fall slowly, so jitter causes few extra requests.
 */
export class ReadLatencies {
  readonly #estimateMsByNode = new Map<string, number>()
  readonly #avoidedUntil = new Map<string, number>()

  recordReply(node: string, afterMs: number): void {
    const before = this.#estimateMsByNode.get(node) ?? afterMs
    this.#estimateMsByNode.set(node, Math.max(afterMs, before + (afterMs - before) / 8))
  }

  /** Raises the peer's estimate, if it has one, to at least `forMs`, after a read has ended without its reply. */
  recordNoReply(node: string, forMs: number): void {
    if (forMs > (this.#estimateMsByNode.get(node) ?? Infinity))
      this.#estimateMsByNode.set(node, forMs)
  }

  /** Makes `sortAvoidedLast` order this slow peer last, for `AVOID_MS`. */
  avoidSlowPeer(node: string, now: number): void {
    this.#avoidedUntil.set(node, now + AVOID_MS)
  }

  sortAvoidedLast(nodes: readonly string[], now: number): readonly string[] {
    const avoided = this.#avoidedUntil
    for (const [node, until] of avoided) if (until <= now) avoided.delete(node)
    return nodes.toSorted((a, b) => Number(avoided.has(a)) - Number(avoided.has(b)))
  }

  nodeRemoved(node: string): void {
    this.#estimateMsByNode.delete(node)
  }

  /** Returns twice the time that the fastest `needed` peers take, plus a margin. Infinity until measured. */
  hedgeAfterMs(nodes: readonly string[], needed: number): number {
    const times = nodes
      .flatMap((node) => this.#estimateMsByNode.get(node) ?? [])
      .toSorted((a, b) => a - b)
    return 2 * (times[needed - 1] ?? Infinity) + MARGIN_MS
  }
}

/** Extra waiting time, so that an ordinary garbage collection pause on a peer causes no additional request. */
const MARGIN_MS = 20
const AVOID_MS = 10_000
