import type { Copy } from './copy.ts'

/**
 * Decides whether this process may take over at once the rights of its predecessor, the writer of its stored copy.
 * The copy has all that its writer has sold. So it is safe if:
 *
 * - The predecessor has ended.
 * - Nobody took its rights before all nodes stopped. Each of its peers, and of theirs, still names it as a peer
 *   that is not pruned.
 * - Nobody has taken them since. Each of those copies is announced by the next process to run on it.
 * - The copy may be a backup. If it is the last of nodes that stopped in turn, a node that it outlived has joined
 *   with the copy that it left with. A newer copy is no evidence, since its sales may arrive after its announcement.
 * - The store no longer shows the predecessor's header, which would let a later process decide the same.
 * - No member has announced a clone of the copy. The driver first has all members acknowledge its own announcement,
 *   so of two clones at least one hears of the other in time.
 */
export class Succession {
  /** The predecessor's copy. */
  own: Copy | undefined
  /** Set by a launcher that has ended the predecessor. */
  isPredecessorGone = false
  isHeaderReplaced = false
  /** The copies that members have announced, by writer. */
  readonly #announced = new Map<string, Copy>()

  announced(copy: Copy): void {
    this.#announced.set(copy.writer, copy)
  }

  get hasPredecessorEnded(): boolean {
    return this.own?.peers !== undefined && (this.own.isClosed ?? this.isPredecessorGone)
  }

  /** The replica whose rights this process may take. */
  get predecessor(): string | undefined {
    if (this.own === undefined || !this.hasPredecessorEnded || !this.isHeaderReplaced) return
    const { writer, departed: known, hasOutlived } = this.own
    if (this.#announced.has(writer)) return undefined
    if (hasOutlived && !this.isPredecessorGone && !known.some((id) => this.#announced.has(id)))
      return undefined
    const needed = new Set(this.own.peers)
    for (const id of needed) {
      const { peers, departed } = this.#announced.get(id) ?? {}
      if (!peers?.includes(writer) || !departed?.includes(writer)) return undefined
      for (const next of peers) if (next !== writer) needed.add(next)
    }
    return writer
  }
}
