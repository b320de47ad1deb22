import type { CopyInfo } from '../wire/copy-info.ts'

/**
 * Decides whether this process may immediately take over the bounded counter rights of its predecessor, which wrote its
 * stored copy. The copy has all the predecessor's decrements, so that is safe if:
 *
 * - The predecessor has stopped.
 * - No node took its rights before the cluster stopped: its peers' copies, transitively, still list it as an
 *   unpruned peer.
 * - No node has taken them since: each of those copies is announced by the first process to restore it.
 * - If the predecessor outlived other nodes, `wasPredecessorKilled` is set, or one of them has rejoined with the copy that
 *   it left with. This guards against a restored backup. A newer copy proves nothing, since its decrements may arrive
 *   after its announcement.
 * - The predecessor's header is overwritten, so that no later process repeats the takeover.
 * - No member has announced a clone of the copy. All members must first acknowledge this node's announcement, so at
 *   least one of two clones detects the other.
 */
export class RightsInheritance {
  /** The metadata that the previous process left in this node's store. */
  predecessorCopy: CopyInfo | undefined
  /** Set by a launcher that has terminated the store's previous process. */
  wasPredecessorKilled = false
  isHeaderReplaced = false
  /** The metadata of the stores that other members have restored, by the uid of the process that wrote each. */
  readonly #copiesRestoredByPeers = new Map<string, CopyInfo>()

  peerRestoredCopy(copy: CopyInfo): void {
    this.#copiesRestoredByPeers.set(copy.writer, copy)
  }

  get hasPredecessorStopped(): boolean {
    return (
      this.predecessorCopy?.peers !== undefined &&
      (this.predecessorCopy.isClosed ?? this.wasPredecessorKilled)
    )
  }

  /** The uid of the store's previous process, if its counter rights are safe to take over. */
  get replicaToInheritFrom(): string | undefined {
    if (this.predecessorCopy === undefined || !this.hasPredecessorStopped || !this.isHeaderReplaced)
      return
    const { writer, departed: known, hasOutlived } = this.predecessorCopy
    if (this.#copiesRestoredByPeers.has(writer)) return undefined
    if (
      hasOutlived &&
      !this.wasPredecessorKilled &&
      !known.some((id) => this.#copiesRestoredByPeers.has(id))
    )
      return undefined
    const needed = new Set(this.predecessorCopy.peers)
    for (const id of needed) {
      const { peers, departed } = this.#copiesRestoredByPeers.get(id) ?? {}
      if (!peers?.includes(writer) || !departed?.includes(writer)) return undefined
      for (const next of peers) if (next !== writer) needed.add(next)
    }
    return writer
  }
}
