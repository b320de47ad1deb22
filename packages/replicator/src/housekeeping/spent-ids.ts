import { spentReplicas } from '@troupe/crdt/spi'
import type { DurableKeys } from '../durable/durable-keys.ts'
import type { ReplicaTable } from '../replica-table.ts'
import type { ActiveReplicas } from './pruning.ts'

/**
 * The id of a departed replica is *spent* in a value of an `OR` type when all that it added there was removed.
 * The id only keeps those additions from returning, so it can go once no copy of the value has one of them.
 *
 * A stored copy is no member, and cannot be asked. So a stored key keeps the id until `Pruning` forgets it in
 * all values of the type.
 */
export class SpentIds {
  readonly #table: ReplicaTable
  readonly #durable: DurableKeys | undefined

  constructor(table: ReplicaTable, durable: DurableKeys | undefined) {
    this.#table = table
    this.#durable = durable
  }

  /** One name for each key in which one of the `departed` is spent. */
  *names(departed: ActiveReplicas): Generator<string> {
    for (const { name, value } of this.#table.entries) {
      const replicas = value && departed.get(value.typeName)
      if (replicas === undefined || this.#durable?.isStored(name) === true) continue
      for (const id of spentReplicas(value))
        if (replicas.has(id)) yield `${JSON.stringify(id)}\n${name}`
    }
  }

  /** Whether this node holds nothing that could bring back an addition of that replica to that key. */
  isSpent(name: string): boolean {
    const [id, key] = partsOf(name)
    const active = this.#table.find(key)?.value?.activeReplicas?.() ?? []
    return !active.includes(id) && this.#durable?.isStored(key) !== true
  }

  drop(name: string): void {
    const [id, key] = partsOf(name)
    const entry = this.#table.find(key)
    if (entry?.value?.forget?.(id) === true) this.#table.hasForgotten(entry)
  }
}

function partsOf(name: string): readonly [id: string, key: string] {
  const end = name.indexOf('\n')
  return [JSON.parse(name.slice(0, end)) as string, name.slice(end + 1)]
}
