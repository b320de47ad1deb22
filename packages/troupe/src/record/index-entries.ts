import { reasonOf } from '@troupe/actor/spi'
import type { IndexEntry } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { decode } from '../values.ts'
import { keyOf, sendablePart } from '../client/tuple.ts'
import type { InspectedIndex } from '../api/index-types.ts'

export interface Entry extends IndexEntry {
  readonly name: string
  readonly parts?: InspectedIndex['parts']
  /** Set if the index function failed. The entity is then missing from the index. */
  readonly error?: TroupeError
}

/** By default, an index's stored name includes the type's version, because `migrate` may change any entry. */
export function storedName({ name: type, indexVersion }: Definition, name: string): string {
  return `${type}|${name}@${indexVersion}`
}

/** Computes the index entries from the encoded state, so that they match the state as stored. */
export function entriesOf(
  definition: Definition,
  encoded: string | undefined,
): readonly Entry[] | undefined {
  if (definition.indexes.size === 0 || encoded === undefined) return undefined
  return entriesOfState(definition, decode(encoded))
}

export function entriesOfState(definition: Definition, state: unknown): readonly Entry[] {
  return Array.from(definition.indexes, ([name, partsOf]): Entry => {
    const index = storedName(definition, name)
    const subject = `index ${name} of ${definition.name}`
    let parts: InspectedIndex['parts']
    try {
      parts = partsOf(state)
    } catch (cause) {
      const message = `${subject} threw: ${reasonOf(cause)}; make it return undefined for a state without an entry`
      return { name, index, error: new TroupeError('INVALID_KEY', message, { cause }) }
    }
    try {
      if (parts === undefined) return { name, index }
      return { name, index, parts, key: keyOf(parts, `the entry in ${subject}`) }
    } catch (error) {
      // Async index functions are invalid, but their rejections must not crash the process.
      void Promise.resolve(parts).catch(() => {})
      const mayLackField =
        Array.isArray(parts) && parts.some((part) => part === undefined || Number.isNaN(part))
      if (!mayLackField) return { name, index, error: error as TroupeError }
      const message = `${(error as Error).message}. If it comes from a new field, list that field under defaults`
      return { name, index, error: new TroupeError('INVALID_KEY', message) }
    }
  })
}

export function checkedEntries(
  definition: Definition,
  encoded: string | undefined,
): readonly Entry[] | undefined {
  const entries = entriesOf(definition, encoded)
  const error = entries?.find((entry) => entry.error)?.error
  if (error !== undefined) throw error
  return entries
}

export function toWrite(entries: readonly Entry[] | undefined): IndexEntry[] | undefined {
  return entries?.flatMap(({ index, key, error }) => (error ? [] : { index, key }))
}

export function toInspection(entries: readonly Entry[] | undefined): InspectedIndex[] | undefined {
  return entries?.map(({ name, parts, error }) => ({
    name,
    ...(parts && { parts: parts.map(sendablePart) }),
    ...(error && { error: error.message.slice(0, 1_000) }),
  }))
}
