import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import type { MemberView } from '../exchange/member-view.ts'
import type { ReplicaTable } from '../replica-table.ts'
import type { DurableKeys } from './durable-keys.ts'

/**
 * Revokes a deletion that an older copy has restored after all nodes were down, if this node's copy has forgotten
 * it and holds a later value under the same name.
 */
export class StaleDeletions {
  /** This node's copy may have forgotten the deletions before this wall-clock time. */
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

  /** Whether the last deletion of this key that arrived was revoked. */
  isRevoked(name: string): boolean {
    return this.#revoked.has(name)
  }

  /** A deletion has arrived. Returns false if it was revoked, and must not be applied. */
  admit(name: string, deletedAt: number): boolean {
    this.#revoked.delete(name)
    const entry = this.#table.find(name)
    if (entry?.isDeleted !== false || !this.#revoke(name, deletedAt)) return true
    for (const node of this.#dissemination.nodeKeys) this.#dissemination.push(node, [entry])
    return false
  }

  /** A stored value is about to be restored. The deletion may have arrived while it was set aside. */
  makeRoomFor(name: string): void {
    if (!this.#revoke(name, this.#table.find(name)?.deletedAt ?? 0)) return
    this.#table.retire(name)
    this.#dissemination.forget(name)
    this.#keys?.forget(name)
  }

  /** A deletion of unknown age (0) may be recent. Every release takes a step from any member. */
  #revoke(name: string, deletedAt: number): boolean {
    if (deletedAt === 0 || deletedAt >= this.before || !this.#keys?.isDurable(name)) return false
    this.#revoked.add(name)
    for (const to of this.#members.others)
      this.#env.post(to, { type: 'Step', round: 0, step: 'Retire', names: [name] })
    return true
  }
}
