/**
 * Estimates each peer's read latency, to decide when a read should contact an extra peer.
 *
 * Estimates rise immediately and fall slowly, so jitter causes few extra requests.
 */
export class RoundTrips {
  readonly #byNode = new Map<string, number>()
  readonly #avoidedUntil = new Map<string, number>()

  replied(node: string, afterMs: number): void {
    const before = this.#byNode.get(node) ?? afterMs
    this.#byNode.set(node, Math.max(afterMs, before + (afterMs - before) / 8))
  }

  /** Raises the peer's estimate, if it has one, to at least `forMs`, after a read has ended without its reply. */
  silent(node: string, forMs: number): void {
    if (forMs > (this.#byNode.get(node) ?? Infinity)) this.#byNode.set(node, forMs)
  }

  /** Makes `avoidedLast` order this slow peer last, for `AVOID_MS`. */
  avoid(node: string, now: number): void {
    this.#avoidedUntil.set(node, now + AVOID_MS)
  }

  avoidedLast(nodes: readonly string[], now: number): readonly string[] {
    const avoided = this.#avoidedUntil
    for (const [node, until] of avoided) if (until <= now) avoided.delete(node)
    return nodes.toSorted((a, b) => Number(avoided.has(a)) - Number(avoided.has(b)))
  }

  removed(node: string): void {
    this.#byNode.delete(node)
  }

  /** Returns twice the time that the fastest `needed` peers take, plus a margin. Infinity until measured. */
  patienceMs(nodes: readonly string[], needed: number): number {
    const times = nodes.flatMap((node) => this.#byNode.get(node) ?? []).toSorted((a, b) => a - b)
    return 2 * (times[needed - 1] ?? Infinity) + MARGIN_MS
  }
}

/** Extra waiting time, so that an ordinary garbage collection pause on a peer causes no additional request. */
const MARGIN_MS = 20
const AVOID_MS = 10_000
