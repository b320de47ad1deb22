import { nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * The newest 10,000 incarnations that are permanently quarantined.
 * Whoever was put here for a reason that is harmful is told so when it knocks; whoever has left in
 * good order is not, for it would take it as an order to stop.
 */
export class Quarantine {
  readonly #nodes = new Map<string, boolean>()

  /** False when it was there before: nothing lifts a quarantine or changes its kind. */
  add(node: UniqueAddress, isHarmful: boolean): boolean {
    const key = nodeKey(node)
    if (this.#nodes.has(key)) return false
    this.#nodes.set(key, isHarmful)
    if (this.#nodes.size > QUARANTINED_MAX) {
      const [oldest = key] = this.#nodes.keys()
      this.#nodes.delete(oldest)
    }
    return true
  }

  has(node: UniqueAddress): boolean {
    return this.#nodes.size > 0 && this.#nodes.has(nodeKey(node))
  }

  isHarmful(node: UniqueAddress): boolean {
    return this.#nodes.get(nodeKey(node)) === true
  }
}

const QUARANTINED_MAX = 10_000
