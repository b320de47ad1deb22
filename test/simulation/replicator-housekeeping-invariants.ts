import type { BoundedCounter, GCounter } from '@troupe/crdt'
import { spentReplicas } from '@troupe/crdt/spi'
import type { replicatorOf } from '@troupe/replicator/spi'
import type { VirtualClock } from '@troupe/testkit/cluster'

type Replicator = ReturnType<typeof replicatorOf>
type Table = Replicator['table']

export const EXPIRY_MS = 40_000

/** What one replicator holds between two steps. */
interface Snapshot {
  readonly keys: ReadonlyMap<string, 'Live' | 'Deleted' | 'Retired'>
  /** The replicas that each set names. */
  readonly ids: ReadonlyMap<string, readonly string[]>
  readonly views: number
}

/** The invariants of packages/replicator/src/housekeeping/README.md, under the same names. */
export class HousekeepingInvariants {
  /** What the workload has done. */
  readonly model = { views: 0, stock: 0, used: 0, billed: 0, usedAt: new Map<string, number>() }
  /** The invariants that have applied to some step. */
  readonly checked = new Set<string>()
  /** The first violation of each invariant. A throw would only fail the replicator's actor. */
  readonly violations = new Map<string, string>()
  readonly #clock: VirtualClock
  readonly #isRunning = new Map<Table, () => boolean>()

  constructor(clock: VirtualClock) {
    this.#clock = clock
  }

  /** A step is one call into the replicator: a message, a tick, a change of members, a read or a write. */
  watch(node: string, replicator: Replicator, isRunning: () => boolean): void {
    const { table } = replicator
    this.#isRunning.set(table, isRunning)
    let before = snapshotOf(table)
    let depth = 0
    const methods = Object.getOwnPropertyDescriptors(Object.getPrototypeOf(replicator))
    for (const [name, { value: method }] of Object.entries(methods)) {
      if (typeof method !== 'function' || name === 'constructor') continue
      Reflect.set(replicator, name, (...args: unknown[]): unknown => {
        depth++
        try {
          return Reflect.apply(method, replicator, args)
        } finally {
          if (--depth === 0 && isRunning())
            before = this.#check(table, before, `${name} on ${node}`)
        }
      })
    }
  }

  #check(table: Table, before: Snapshot, step: string): Snapshot {
    const [after, { now }] = [snapshotOf(table), this.#clock]
    const members = [...this.#isRunning].flatMap(([each, isRunning]) => (isRunning() ? each : []))
    const copiesOf = (key: string) => members.flatMap((each) => each.find(key) ?? [])
    const check = (invariant: string, key: string, holds: boolean): void => {
      this.checked.add(invariant)
      if (!holds && !this.violations.has(invariant))
        this.violations.set(invariant, `${key} after ${step} at ${now} ms`)
    }

    for (const [key, was] of before.keys) {
      const is = after.keys.get(key)
      if (is === was) continue
      const deletions = copiesOf(key).map(({ isDeleted }) => isDeleted)
      if (was === 'Deleted') check('Deletion', key, !deletions.includes(false))
      if (is !== undefined) continue
      if (was !== 'Live') check('Release', key, !deletions.includes(true))
      else check('Expiry', key, now - (this.model.usedAt.get(key) ?? now) >= EXPIRY_MS)
    }
    for (const [key, ids] of before.ids)
      for (const id of ids.filter((each) => !after.ids.get(key)?.includes(each)))
        check(
          'Ids',
          key,
          !copiesOf(key).some(({ value }) => value?.activeReplicas?.().includes(id)),
        )
    check('Counts', 'views', before.views <= after.views && after.views <= this.model.views)
    const rights = copiesOf('stock').map(({ value }) => (value as BoundedCounter).rights)
    check('Rights', 'stock', rights.reduce((sum, each) => sum + each, 0) <= this.model.stock)
    for (const { name, changes, trackedUpTo: weight } of table.entries)
      check('Recorded changes', name, changes === weight)
    return after
  }
}

function snapshotOf(table: Table): Snapshot {
  const keys = new Map<string, 'Live' | 'Deleted' | 'Retired'>()
  const ids = new Map<string, readonly string[]>()
  for (const name of table.reservedNames) keys.set(name, 'Retired')
  for (const { name, value } of table.entries) {
    keys.set(name, value === undefined ? 'Deleted' : 'Live')
    if (value?.typeName === 'ORSet')
      ids.set(name, [...(value.activeReplicas?.() ?? []), ...spentReplicas(value)])
  }
  return { keys, ids, views: (table.find('views')?.value as GCounter | undefined)?.value ?? 0 }
}
