import type { DurableKeys } from '../durable/durable-keys.ts'
import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { ReplicaTable } from '../table/replica-table.ts'

/**
 * Protects a recreated key after a full cluster restart, by revoking its old deletion if another node restores that
 * from an older store.
 */
export class StaleDeletions {
  /** This node's store may have dropped deletions older than this wall-clock time. */
  cutoffWallMs: number = 0
  readonly #revokedNames = new Set<string>()
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #durableKeys: DurableKeys | undefined

  constructor(
    env: Environment,
    table: ReplicaTable,
    members: MemberView,
    dissemination: Dissemination,
    keys: DurableKeys | undefined,
  ) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#dissemination = dissemination
    this.#durableKeys = keys
  }

  /** Whether the key's last received deletion was rejected as older than the recreated key. */
  isRevoked(name: string): boolean {
    return this.#revokedNames.has(name)
  }

  /**
   * Returns whether to apply a received deletion. If it predates the recreated key, makes all members drop it, and
   * resends the key.
   */
  admitDeletion(name: string, deletedAt: number): boolean {
    this.#revokedNames.delete(name)
    const entry = this.#table.find(name)
    if (entry?.isDeleted !== false || !this.#revoke(name, deletedAt)) return true
    for (const node of this.#dissemination.peerKeys)
      this.#dissemination.queueFullState(node, [entry])
    return false
  }

  /**
   * Drops a received deletion that predates the key's stored value, on all members, so that the value can be restored.
   */
  dropStaleTombstone(name: string): void {
    if (!this.#revoke(name, this.#table.find(name)?.deletedAt ?? 0)) return
    this.#table.dropTombstone(name)
    this.#dissemination.dropFromBacklogs(name)
    this.#durableKeys?.removeKey(name)
  }

  /**
   * Tells all peers to drop a durable key's deletion if it predates `cutoffWallMs`, and returns whether it did. A deletion of
   * unknown time (0) may be recent, and stays. Every release accepts `Retire` from non-leaders.
   */
  #revoke(name: string, deletedAt: number): boolean {
    if (deletedAt === 0 || deletedAt >= this.cutoffWallMs || !this.#durableKeys?.isStored(name))
      return false
    this.#revokedNames.add(name)
    for (const to of this.#members.peers)
      this.#env.post(to, { type: 'Step', round: 0, step: 'Retire', names: [name] })
    return true
  }
}
