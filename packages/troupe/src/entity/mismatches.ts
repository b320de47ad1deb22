import type { Logger } from '@troupe/actor'
import type { PersistenceStore } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { unexplainedFields } from '../record/absent-fields.ts'
import type { Upgraded } from '../record/loaded-record.ts'
import { isEntityRecord, unqualified } from '../record/record.ts'

/**
 * Warns about mismatches between the stored data and the app, once per field or type. `troupe check` finds further
 * mismatches before a deploy.
 */
export class Mismatches {
  readonly #log: Pick<Logger, 'warn'>
  readonly #reported = new Set<string>()

  constructor(log: Pick<Logger, 'warn'>) {
    this.#log = log
  }

  checkState(definition: Definition, id: string, { absent, lost = [] }: Upgraded): void {
    const entity = definition.name
    for (const field of unexplainedFields(definition, absent)) {
      if (!this.#isNew(entity, field)) continue
      this.#log.warn(
        { entity, id, field },
        'a stored state lacks a field of the initial state, and its record does not say whether a method deleted it, so methods read undefined. If the field is new, list it under defaults',
      )
    }
    for (const field of lost) {
      if (!this.#isNew(entity, field)) continue
      this.#log.warn(
        { entity, id, field },
        'migrate returned undefined or NaN for a field. It gets the state as stored, without the defaults of earlier releases, so repeat those in migrate',
      )
    }
  }

  #isNew(entity: string, field: string): boolean {
    const { size } = this.#reported
    return this.#reported.add(`${entity}.${field}`).size > size
  }

  /** Warns about stored types that are not in `declared`. Stops after `READS_MAX` pages of ids. */
  async checkTypes(store: PersistenceStore, declared: ReadonlySet<string>): Promise<void> {
    const seen = new Set(declared)
    for (let reads = 0, after = '', limit = 1; reads < READS_MAX; reads++) {
      const ids = await store.ids({ after, limit })
      if (ids.length === 0) return
      const first = ids.find((id) => id.includes('|'))
      // After finding one id with a `TYPE|` prefix, skip that type's other ids. Ids without such a prefix belong to
      // persistent behaviors, and are read in pages.
      limit = first === undefined ? PAGE : 1
      after = first === undefined ? (ids.at(-1) as string) : unqualified(first).type + AFTER_BAR
      if (first === undefined) continue
      const { type } = unqualified(first)
      if (seen.has(type)) continue
      seen.add(type)
      await this.#checkType(store, type)
    }
  }

  async #checkType(store: PersistenceStore, type: string): Promise<void> {
    // Query by tag to skip deleted entities, which lack their type's tag.
    const [storeId] = await store.ids({ tag: type, limit: 1 })
    if (storeId === undefined) return
    const head = (await store.peek?.(storeId, HEAD_BYTES))?.state
    if (store.peek !== undefined && !(head && isEntityRecord(head.bytes))) return
    this.#log.warn(
      { entity: type, id: unqualified(storeId).id },
      'the store holds entities of a type that the app lacks, so no call reaches them. To rename a type, keep its name in entity() and change its key in entities',
    )
  }
}

/** The character that sorts directly after `|`. */
const AFTER_BAR = '}'
const HEAD_BYTES = 16
const PAGE = 1_000
const READS_MAX = 300
