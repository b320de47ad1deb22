import { type DistributedData, LWWMapKey } from 'troupe/replicator'
import type { Line, Spend } from './budget-protocol.ts'

/**
 * How much of each open lease is spent, replicated to all nodes. A campaign charges from it, so spend
 * survives even when the serving node and the campaign's node crash together.
 *
 * The in-memory key is written often. The durable key is written once a second, and covers a crash of
 * all nodes and a node that is downed during a partition.
 *
 * A lease has an entry for its total, and one for each creative and site, so that a write carries only what changed.
 */
export class SpendJournal {
  readonly #data: DistributedData
  readonly #written = { memory: new Map<string, Entry>(), durable: new Map<string, Entry>() }
  #seenAtLastSweep = new Set<string>()

  constructor(data: DistributedData) {
    this.#data = data
  }

  /** Undefined unless it exceeds `knownMicros`. */
  spendOf(leaseId: string, knownMicros: number): Spend | undefined {
    let spend: Spend | undefined
    for (const key of Object.values(KEYS)) {
      const map = this.#data.read(key)
      const spentMicros = (map?.get(leaseId) ?? 0) as number
      if (spentMicros <= (spend?.spentMicros ?? knownMicros)) continue
      const lines: Line[] = []
      for (let line; (line = map?.get(`${leaseId}|${lines.length}`));) lines.push(line as Line)
      spend = { spentMicros, lines }
    }
    return spend
  }

  /** Replaces this node's entries. A lease has one holder, so writes never conflict. */
  write(to: keyof typeof KEYS, spends: ReadonlyMap<string, Required<Spend>>): void {
    const before = this.#written[to]
    const entries = new Map<string, Entry>()
    for (const [leaseId, { spentMicros, lines }] of spends) {
      entries.set(leaseId, spentMicros)
      for (const [i, line] of lines.entries()) entries.set(`${leaseId}|${i}`, line)
    }
    const changed = [...entries].filter(([key, entry]) => before.get(key) !== entry)
    const settled = [...before.keys()].filter((key) => !entries.has(key))
    if (changed.length + settled.length === 0) return
    this.#written[to] = entries
    void this.#data.update(KEYS[to], (map) => {
      for (const [key, entry] of changed) map.put(key, entry)
      for (const key of settled) map.remove(key)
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

type Entry = number | Line

const KEYS = {
  memory: LWWMapKey.create<string, Entry>('lease-spend'),
  durable: LWWMapKey.create<string, Entry>('lease-spend-durable'),
}
