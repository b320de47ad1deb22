import { nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * The latest 10,000 permanently quarantined incarnations. One marked `isHarmful` is told of its removal when it
 * connects. One that left gracefully is not, because that notice forces a shutdown.
 */
export class Quarantine {
  readonly #nodes = new Map<string, boolean>()

  /** Quarantines a node. Returns false if it already was; a quarantine is never lifted or changed. */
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

  mustNotifyOfRemoval(node: UniqueAddress): boolean {
    return this.#nodes.get(nodeKey(node)) === true
  }
}

const QUARANTINED_MAX = 10_000
