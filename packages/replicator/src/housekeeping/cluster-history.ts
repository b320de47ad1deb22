import type { CopyInfo } from '../wire/copy-info.ts'
import { type Fact, factNameOf } from '../wire/facts.ts'

type RestoredCopy = CopyInfo & { readonly fact: Fact; isOverdue?: true }

/**
 * Remembers the cluster events that show whether a restarted node's durable store is still current, for as long as such
 * a store can be restored.
 *
 * Each store lists its `survivors`: the members that may have run longer than its own process. After a full cluster
 * restart, a store is *confirmed* once their stores, and transitively those of their survivors, are restored. No newer
 * data can then exist, so its counts and rights are safe to take over. The stores of a majority that stopped together
 * with it also confirm it.
 */
export class ClusterHistory {
  /** The latest fact of each kind and name. A process departs only once, so of `Outlived` it is the earliest. */
  readonly #latestFacts = new Map<string, Fact>()
  /** The metadata of restored stores that may be outdated, by the uid of the process that wrote each. */
  readonly #unconfirmedCopies = new Map<string, RestoredCopy>()

  recordFact(fact: Fact): void {
    const id = `${fact.kind} ${factNameOf(fact)}`
    if (fact.kind === 'Copy') {
      const { copy } = fact
      if (!this.#unconfirmedCopies.has(copy.writer))
        this.#unconfirmedCopies.set(copy.writer, { ...copy, fact })
      return
    }
    const at = this.#latestFacts.get(id)?.at ?? fact.at
    if (fact.kind === 'Outlived' ? fact.at <= at : fact.at >= at) this.#latestFacts.set(id, fact)
  }

  timeOf(kind: Fact['kind'], name: string = ''): number | undefined {
    return this.#latestFacts.get(`${kind} ${name}`)?.at
  }

  /** Clears the record that `replica` has left, which a peer may have sent before this node saw it join. */
  memberJoined(replica: string): void {
    this.#latestFacts.delete(`Outlived ${replica}`)
  }

  /**
   * Removes and returns the restored stores that are now known to be current. The members that may have outlived each
   * have restored their stores too, or a majority that stopped with it has, or one of them is still running.
   */
  takeConfirmedCopies(isMember: (replica: string) => boolean): readonly CopyInfo[] {
    return this.#removeCopies(({ writer, survivors }) => {
      const returned = survivors.flatMap((id) => this.#unconfirmedCopies.get(id) ?? [])
      const isMajority = 2 * (returned.length + 1) > survivors.length + 1
      if (isMajority && returned.every((copy) => copy.survivors.includes(writer))) return true
      const needed = new Set(survivors)
      for (const id of needed)
        this.#unconfirmedCopies.get(id)?.survivors.forEach((next) => needed.add(next))
      return survivors.some(isMember) || [...needed].every((id) => this.#unconfirmedCopies.has(id))
    })
  }

  /** Returns the stores that were restored by time `at` and may still be outdated, each only once. */
  takeOverdueCopies(at: number): readonly CopyInfo[] {
    const copies = [...this.#unconfirmedCopies.values()].filter(
      (copy) => !copy.isOverdue && copy.fact.at <= at,
    )
    for (const copy of copies) copy.isOverdue = true
    return copies
  }

  /**
   * Drops the facts older than `before`. Also drops and returns the unconfirmed stores that were restored before then,
   * if `takeOverdueCopies` has already reported them. `Outlived` has its own limit, because a copy without that fact counts as
   * current for as long as it can be restored.
   */
  forgetBefore(before: number, outlivedBefore: number = before): readonly CopyInfo[] {
    for (const [id, { kind, at }] of this.#latestFacts)
      if (at < (kind === 'Outlived' ? outlivedBefore : before)) this.#latestFacts.delete(id)
    return this.#removeCopies(({ fact, isOverdue }) => isOverdue === true && fact.at < before)
  }

  #removeCopies(isMeant: (copy: RestoredCopy) => boolean): readonly CopyInfo[] {
    const copies = [...this.#unconfirmedCopies.values()].filter(isMeant)
    for (const { writer } of copies) this.#unconfirmedCopies.delete(writer)
    return copies
  }

  *facts(): Generator<Fact> {
    yield* this.#latestFacts.values()
    for (const { fact } of this.#unconfirmedCopies.values()) yield fact
  }
}
