import type { Environment } from '../environment.ts'
import type { ReplicaTable } from '../replica-table.ts'
import type { MemberView } from './member-view.ts'
import type { Repair } from './repair.ts'

/**
 * How a node that has just become a member gets what there is.
 *
 * Everybody may have something nobody else has, so all have to be asked; but most of it is the same.
 * So one member is asked for everything, and the others only afterwards: they find little to add.
 */
export class CatchUp {
  readonly #env: Environment
  readonly #table: ReplicaTable
  readonly #members: MemberView
  readonly #repair: Repair
  /** Who was asked for everything, and when. */
  #source: string | undefined
  #askedAt = -Infinity

  constructor(env: Environment, table: ReplicaTable, members: MemberView, repair: Repair) {
    this.#env = env
    this.#table = table
    this.#members = members
    this.#repair = repair
  }

  /** What is missing here is on its way: comparing would find nothing else. */
  get isBusy(): boolean {
    return !this.#members.isComplete && this.#env.now() - this.#table.mergedAt < PATIENCE_MS
  }

  /** Whether to compare with `node` now. Before it has sent its state, that would only list all its keys. */
  mayCompareWith(node: string): boolean {
    return !this.isBusy && (this.#members.hasAllOfOthers || this.#members.hasAllOf(node))
  }

  /** Asks whoever is next, if it is time to. */
  goOn(): void {
    const { awaited } = this.#members
    if (this.#hasMost) for (const node of awaited) this.#repair.begin(node, true)
    else {
      const place = awaited.indexOf(this.#source ?? '')
      const isWaiting = this.isBusy || this.#env.now() - this.#askedAt < PATIENCE_MS
      if (place < 0 || !isWaiting) this.#askForAll(awaited[(place + 1) % awaited.length])
    }
  }

  /** `node` has just learnt of this one; if it was asked before, it could not answer. */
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

/** Somebody who sends nothing for this long is given up for now, and the next one asked. */
const PATIENCE_MS = 2_000
