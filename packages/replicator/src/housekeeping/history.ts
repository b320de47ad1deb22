import type { Fact } from './ages.ts'
import type { Unpruned } from './pruning.ts'

/** What a stored copy says about the cluster at the time when its process ended. */
export interface Copy extends Unpruned {
  readonly writer: string
  /** The members that may have run for longer, and may have spent or taken over rights that the copy still shows. */
  readonly survivors: readonly string[]
}

type Returned = Copy & { readonly fact: Fact; isOverdue?: true }

/**
 * The facts by which a returning stored copy is judged, for as long as such a copy is valid.
 *
 * After all nodes were down, a copy is *confirmed* when the copies of its survivors have returned, and those of
 * their survivors. No newer copy can exist then, so the counts and rights that it shows are safe to take over.
 * It is also confirmed by the copies of a majority that went down together with it.
 */
export class History {
  readonly outlivedAt: Map<string, number> = new Map()
  readonly forgottenAt: Map<string, number> = new Map()
  readonly #times = new Map<Fact['kind'], Map<string, number>>([
    ['Outlived', this.outlivedAt],
    ['Expires', new Map()],
    ['Forgotten', this.forgottenAt],
  ])
  /** The unconfirmed copies, by writer. */
  readonly #copies = new Map<string, Returned>()

  learn(fact: Fact): void {
    const { kind, name, at } = fact
    if (kind === 'Copy') {
      const copy = JSON.parse(name) as Copy
      if (!this.#copies.has(copy.writer)) this.#copies.set(copy.writer, { ...copy, fact })
    } else {
      const times = this.#times.get(kind)
      times?.set(name, Math.max(times.get(name) ?? at, at))
    }
  }

  /** Removes and returns the confirmed copies. A survivor that is still a member confirms a copy too. */
  confirm(isMember: (replica: string) => boolean): readonly Copy[] {
    return this.#remove(({ writer, survivors }) => {
      const returned = survivors.flatMap((id) => this.#copies.get(id) ?? [])
      const isMajority = 2 * (returned.length + 1) > survivors.length + 1
      if (isMajority && returned.every((copy) => copy.survivors.includes(writer))) return true
      const needed = new Set(survivors)
      for (const id of needed) this.#copies.get(id)?.survivors.forEach((next) => needed.add(next))
      return survivors.some(isMember) || [...needed].every((id) => this.#copies.has(id))
    })
  }

  /** The copies that have been unconfirmed since `at`. Reports each copy once. */
  overdue(at: number): readonly Copy[] {
    const copies = [...this.#copies.values()].filter(
      (copy) => !copy.isOverdue && copy.fact.at <= at,
    )
    for (const copy of copies) copy.isOverdue = true
    return copies
  }

  /** Returns the copies that were never confirmed. */
  forgetBefore(before: number): readonly Copy[] {
    for (const times of this.#times.values())
      for (const [name, at] of times) if (at < before) times.delete(name)
    return this.#remove(({ fact, isOverdue }) => isOverdue === true && fact.at < before)
  }

  #remove(isMeant: (copy: Returned) => boolean): readonly Copy[] {
    const copies = [...this.#copies.values()].filter(isMeant)
    for (const { writer } of copies) this.#copies.delete(writer)
    return copies
  }

  *facts(): Generator<Fact> {
    for (const [kind, times] of this.#times)
      for (const [name, at] of times) yield { kind, name, at }
    for (const { fact } of this.#copies.values()) yield fact
  }
}
