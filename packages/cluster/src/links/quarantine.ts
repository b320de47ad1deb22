import { nodeKey, type UniqueAddress } from '../node-address.ts'

/**
 * The latest 10,000 permanently quarantined incarnations. One marked `isHarmful` is told of its removal when it
 * connects. One that left gracefully is not, because that notice forces a shutdown.
 */
export class Quarantine {
  readonly #isHarmfulByNode = new Map<string, boolean>()

  /** Quarantines a node. Returns false if it already was; a quarantine is never lifted or changed. */
  add(node: UniqueAddress, isHarmful: boolean): boolean {
    const key = nodeKey(node)
    if (this.#isHarmfulByNode.has(key)) return false
    this.#isHarmfulByNode.set(key, isHarmful)
    if (this.#isHarmfulByNode.size > QUARANTINED_MAX) {
      const [oldest = key] = this.#isHarmfulByNode.keys()
      this.#isHarmfulByNode.delete(oldest)
    }
    return true
  }

  has(node: UniqueAddress): boolean {
    return this.#isHarmfulByNode.size > 0 && this.#isHarmfulByNode.has(nodeKey(node))
  }

  mustNotifyOfRemoval(node: UniqueAddress): boolean {
    return this.#isHarmfulByNode.get(nodeKey(node)) === true
  }
}

const QUARANTINED_MAX = 10_000
