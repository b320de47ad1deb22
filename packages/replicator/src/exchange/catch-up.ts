import type { Environment } from '../environment.ts'
import type { ReplicaTable } from '../replica-table.ts'
import type { MemberView } from './member-view.ts'
import type { Repair } from './repair.ts'

/**
 * Runs the initial sync of a new member.
 *
 * Any member may hold unique data, but most data is shared. So this node first fetches everything from one member, and
 * then only the differences from the others.
 */
export class CatchUp {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #repair: Repair
  /** The member from which the full state was requested. */
  #source: string | undefined
  #askedAt = -Infinity

  constructor(env: Environment, table: ReplicaTable, members: MemberView, repair: Repair) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#repair = repair
  }

  /** Whether the initial sync is still receiving data, which makes comparing digests pointless. */
  get isBusy(): boolean {
    return !this.#members.isComplete && this.#env.now() - this.#table.mergedAt < PATIENCE_MS
  }

  /**
   * Whether to run anti-entropy with `node` now. While this node's initial sync is receiving data or still lacks that
   * peer's, a comparison would mostly find keys that are about to arrive.
   */
  mayCompareWith(node: string): boolean {
    return !this.isBusy && (this.#members.hasAllOfOthers || this.#members.hasAllOf(node))
  }

  /** Requests data from the members that have not sent theirs: from one at first, then from all the rest. */
  goOn(): void {
    const { awaited } = this.#members
    if (this.#hasMost) for (const node of awaited) this.#repair.begin(node, true)
    else {
      const place = awaited.indexOf(this.#source ?? '')
      const isWaiting = this.isBusy || this.#env.now() - this.#askedAt < PATIENCE_MS
      if (place < 0 || !isWaiting) this.#askForAll(awaited[(place + 1) % awaited.length])
    }
  }

  /** Repeats the sync request to `node`, which ignored requests until it learned of this member. */
  invitedBy(node: string): void {
    if (!this.#members.awaited.includes(node)) return
    if (this.#hasMost) this.#repair.begin(node, true)
    else if (node === (this.#source ?? node)) this.#askForAll(node)
  }

  get #hasMost(): boolean {
    return this.#members.hasSomeState && this.#table.size > 0
  }

  #askForAll(node: string | undefined): void {
    if (node === undefined) return
    this.#source = node
    this.#askedAt = this.#env.now()
    this.#repair.begin(node, true)
  }
}

/** How long the initial sync may receive no data before the next member is tried. */
const PATIENCE_MS = 2_000
