import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { ReplicaTable } from '../replica-table.ts'
import type { DurableKeys } from './durable-keys.ts'

/**
 * Protects a recreated key after a full cluster restart, by revoking its old deletion if another node restores that
 * from an older store.
 */
export class StaleDeletions {
  /** This node's store may have dropped deletions older than this wall-clock time. */
  before: number = 0
  readonly #revoked = new Set<string>()
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #dissemination: Dissemination
  readonly #keys: DurableKeys | undefined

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
    this.#keys = keys
  }

  /** Whether the key's last received deletion was revoked. */
  isRevoked(name: string): boolean {
    return this.#revoked.has(name)
  }

  /** Checks a received deletion. Returns false if it is revoked, and must not be applied. */
  admit(name: string, deletedAt: number): boolean {
    this.#revoked.delete(name)
    const entry = this.#table.find(name)
    if (entry?.isDeleted !== false || !this.#revoke(name, deletedAt)) return true
    for (const node of this.#dissemination.nodeKeys) this.#dissemination.push(node, [entry])
    return false
  }

  /** Revokes any stale deletion that arrived before the key's stored value could be restored. */
  makeRoomFor(name: string): void {
    if (!this.#revoke(name, this.#table.find(name)?.deletedAt ?? 0)) return
    this.#table.retire(name)
    this.#dissemination.forget(name)
    this.#keys?.forget(name)
  }

  /**
   * Makes all members drop the deletion if it is stale; one of unknown age (0) may be recent. Every release accepts
   * `Retire` from non-leaders.
   */
  #revoke(name: string, deletedAt: number): boolean {
    if (deletedAt === 0 || deletedAt >= this.before || !this.#keys?.isDurable(name)) return false
    this.#revoked.add(name)
    for (const to of this.#members.others)
      this.#env.post(to, { type: 'Step', round: 0, step: 'Retire', names: [name] })
    return true
  }
}
