import { nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * The newest 10,000 incarnations that are permanently quarantined.
 * A node quarantined for a harmful reason is told so when it connects; a node that has left
 * gracefully is not, for it would take it as an order to stop.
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
