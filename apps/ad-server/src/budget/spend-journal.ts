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
  /** The keys of each lease's lines. */
  readonly #lines = {
    memory: new Map<string, Set<string>>(),
    durable: new Map<string, Set<string>>(),
  }
  #seenAtLastSweep = new Set<string>()

  constructor(data: DistributedData) {
    this.#data = data
    for (const name of NAMES) {
      data.subscribe(KEYS[name], ({ value, changed }) => {
        for (const key of changed) this.#index(this.#lines[name], key, value.has(key))
      })
    }
  }

  /** Undefined unless it exceeds `knownMicros`. */
  spendOf(leaseId: string, knownMicros: number): Spend | undefined {
    let spend: Spend | undefined
    for (const name of NAMES) {
      const map = this.#data.read(KEYS[name])
      const spentMicros = (map?.get(leaseId) ?? 0) as number
      if (spentMicros <= (spend?.spentMicros ?? knownMicros)) continue
      const keys = [...(this.#lines[name].get(leaseId) ?? [])]
      spend = {
        spentMicros,
        lines: keys.flatMap((key) => (map?.has(key) ? [map.get(key) as Line] : [])),
      }
    }
    return spend
  }

  /** Replaces this node's entries. A lease has one holder, so writes never conflict. */
  write(to: (typeof NAMES)[number], spends: ReadonlyMap<string, Required<Spend>>): void {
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

  #index(lines: Map<string, Set<string>>, key: string, exists: boolean): void {
    const [leaseId = '', position] = key.split('|')
    if (position === undefined) return
    const keys = lines.get(leaseId) ?? new Set()
    if (exists) lines.set(leaseId, keys.add(key))
    else if (keys.delete(key) && keys.size === 0) lines.delete(leaseId)
  }
}

type Entry = number | Line

const NAMES = ['memory', 'durable'] as const
const KEYS = {
  memory: LWWMapKey.create<string, Entry>('lease-spend'),
  durable: LWWMapKey.create<string, Entry>('lease-spend-durable'),
}
