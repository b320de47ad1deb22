import { type DistributedData, LWWMapKey } from 'troupe/replicator'

/**
 * How much of each open lease is spent, replicated to all nodes. A campaign charges from it, so spend
 * survives even when the serving node and the campaign's node crash together.
 *
 * The in-memory key is written often. The durable key is written once a second, and covers a crash of
 * all nodes and a node that is downed during a partition.
 */
export class SpendJournal {
  readonly #data: DistributedData
  readonly #written = { memory: new Map<string, number>(), durable: new Map<string, number>() }
  #seenAtLastSweep = new Set<string>()

  constructor(data: DistributedData) {
    this.#data = data
  }

  spentOf(leaseId: string): number {
    return Math.max(
      this.#data.read(KEYS.memory)?.get(leaseId) ?? 0,
      this.#data.read(KEYS.durable)?.get(leaseId) ?? 0,
    )
  }

  /** Replaces this node's entries. A lease has one holder, so writes never conflict. */
  write(to: keyof typeof KEYS, spent: Map<string, number>): void {
    const before = this.#written[to]
    const changed = [...spent].filter(([leaseId, micros]) => before.get(leaseId) !== micros)
    const settled = [...before.keys()].filter((leaseId) => !spent.has(leaseId))
    if (changed.length + settled.length === 0) return
    this.#written[to] = spent
    void this.#data.update(KEYS[to], (map) => {
      for (const [leaseId, micros] of changed) map.put(leaseId, micros)
      for (const leaseId of settled) map.remove(leaseId)
    })
  }

  /** Removes the entries that the previous sweep saw too: their holders crashed. Call it hourly. */
  sweep(): void {
    const old = this.#seenAtLastSweep
    const keys = Object.values(KEYS)
    this.#seenAtLastSweep = new Set(
      keys.flatMap((key) => [...(this.#data.read(key)?.keys() ?? [])]),
    )
    for (const key of keys)
      void this.#data.update(key, (map) => old.forEach((leaseId) => map.remove(leaseId)))
  }
}

const KEYS = {
  memory: LWWMapKey.create<string, number>('lease-spend'),
  durable: LWWMapKey.create<string, number>('lease-spend-durable'),
}
