/** The counts that replica `to` has taken over from replica `from`. Only the writer of `to` raises them. */
export interface Transfer {
  readonly from: string
  readonly to: string
  up: number
  down: number
}

/** One counter's transfers, indexed by source and recipient, because thousands of devices can be retired at once. */
export class Transfers {
  readonly #byFrom = new Map<string, readonly Transfer[]>()
  readonly #byTo = new Map<string, Set<Transfer>>()

  get isEmpty(): boolean {
    return this.#byFrom.size === 0
  }

  /** The number of slots that were taken over. */
  get sources(): number {
    return this.#byFrom.size
  }

  /** All transfers, in canonical order. */
  get all(): readonly Transfer[] {
    return sorted([...this.#byFrom.values()].flat())
  }

  from(slot: string): readonly Transfer[] {
    return this.#byFrom.get(slot) ?? NONE
  }

  to(slot: string): readonly Transfer[] {
    return [...(this.#byTo.get(slot) ?? NONE)]
  }

  find(from: string, to: string): Transfer | undefined {
    return this.from(from).find((transfer) => transfer.to === to)
  }

  add(transfer: Transfer): void {
    const { from, to } = transfer
    this.#byFrom.set(from, [...this.from(from), transfer])
    this.#byTo.set(to, (this.#byTo.get(to) ?? new Set<Transfer>()).add(transfer))
  }

  delete(transfer: Transfer): void {
    const { from, to } = transfer
    const others = this.from(from).filter((each) => each !== transfer)
    if (others.length > 0) this.#byFrom.set(from, others)
    else this.#byFrom.delete(from)
    this.#byTo.get(to)?.delete(transfer)
    if (this.#byTo.get(to)?.size === 0) this.#byTo.delete(to)
  }

  /**
   * Returns the transfers that a delta with these slots must carry to prevent double counting: those from and to each
   * slot. This is transitive, because a transfer includes counts of both its slots.
   */
  neededBy(slots: Iterable<string>): readonly Transfer[] {
    const all = new Set(slots)
    for (const slot of all)
      for (const { from, to } of [...this.from(slot), ...this.to(slot)]) all.add(from).add(to)
    return sorted([...all].flatMap((slot) => this.to(slot)))
  }
}

function sorted(transfers: readonly Transfer[]): readonly Transfer[] {
  return transfers.toSorted((a, b) => (a.from + a.to < b.from + b.to ? -1 : 1))
}

const NONE: readonly Transfer[] = []
