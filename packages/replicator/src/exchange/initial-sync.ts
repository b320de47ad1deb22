import type { Environment } from '../environment.ts'
import type { ReplicaTable } from '../table/replica-table.ts'
import type { AntiEntropy } from './anti-entropy.ts'
import type { MemberView } from './member-view.ts'

/**
 * Runs the initial sync of a new member.
 *
 * Any member may hold unique data, but most data is shared. So this node first fetches everything from one member, and
 * then only the differences from the others.
 */
export class InitialSync {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #antiEntropy: AntiEntropy
  /** The member from which the full state was requested. */
  #sourceNode: string | undefined
  #requestedAt = -Infinity

  constructor(env: Environment, table: ReplicaTable, members: MemberView, repair: AntiEntropy) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#antiEntropy = repair
  }

  /** Whether the initial sync is still receiving data, which makes comparing digests pointless. */
  get isReceiving(): boolean {
    return !this.#members.isSynced && this.#env.now() - this.#table.lastMergeAt < PATIENCE_MS
  }

  /**
   * Whether to run anti-entropy with `node` now. While this node's initial sync is receiving data or still lacks that
   * peer's, a comparison would mostly find keys that are about to arrive.
   */
  mayCompareWith(node: string): boolean {
    return (
      !this.isReceiving && (this.#members.hasSyncedFromAll || this.#members.hasSyncedFrom(node))
    )
  }

  /** Requests data from the members that have not sent theirs: from one at first, then from all the rest. */
  requestMissingData(): void {
    const { awaitedPeers: awaited } = this.#members
    if (this.#hasFullState) for (const node of awaited) this.#antiEntropy.startRound(node, true)
    else {
      const place = awaited.indexOf(this.#sourceNode ?? '')
      const isWaiting = this.isReceiving || this.#env.now() - this.#requestedAt < PATIENCE_MS
      if (place < 0 || !isWaiting) this.#requestFullState(awaited[(place + 1) % awaited.length])
    }
  }

  /** Repeats the sync request to `node`, which ignored requests until it learned of this member. */
  peerBecameReady(node: string): void {
    if (!this.#members.awaitedPeers.includes(node)) return
    if (this.#hasFullState) this.#antiEntropy.startRound(node, true)
    else if (node === (this.#sourceNode ?? node)) this.#requestFullState(node)
  }

  get #hasFullState(): boolean {
    return this.#members.hasSyncedFromAny && this.#table.size > 0
  }

  #requestFullState(node: string | undefined): void {
    if (node === undefined) return
    this.#sourceNode = node
    this.#requestedAt = this.#env.now()
    this.#antiEntropy.startRound(node, true)
  }
}

/** How long the initial sync may receive no data before the next member is tried. */
const PATIENCE_MS = 2_000
