import { jsonProblem } from '@troupe/actor/spi'
import { PersistenceError } from './errors.ts'
import type { Encoded } from './store.ts'

/** Turns values into the bytes that are stored, and back, also those that older releases have written. */
export interface Codec<T> {
  /** The bytes, and the version of the schema that they follow. Throws when the value cannot be stored. */
  encode(value: T): Encoded
  /** The value, brought up to the newest version. Throws when that is not possible. */
  decode(stored: Encoded): T
}

/** How values are stored as JSON. */
export interface JsonCodecOptions<T = unknown> {
  /**
   * How to read what older releases have written: the first makes version 2 of version 1, the second
   * version 3 of that, and so on. Add one whenever the shape of the stored values changes, and leave
   * the others alone. The newest version is always one more than there are upcasters. Default: none.
   */
  readonly upcasters?: readonly ((older: never) => unknown)[]
  /**
   * The version to write, while releases run that know no later one, or may have to come back. Both
   * they and this release can read what is written: a value that the upcasters would not bring back as
   * it was is refused (NOT_ENCODABLE). Default: the newest.
   */
  readonly writes?: number
  /**
   * Makes of a value what releases of version `writes` understand. Default: the value itself, which is
   * right when the newer version has only more properties, and those releases ignore them.
   */
  readonly downcast?: (value: T) => unknown
}

/**
 * Stores values as JSON, which people can read in the database. What JSON would change silently is
 * refused (NOT_ENCODABLE): maps, sets, dates, instances, refs of actors, NaN. A property that is
 * undefined is left out. INVALID_SETTING when there is no version `writes`.
 */
export function jsonCodec<T>(options: JsonCodecOptions<T> = {}): Codec<T> {
  const { upcasters = [], downcast } = options
  const newest = upcasters.length + 1
  const { writes = newest } = options
  if (!Number.isSafeInteger(writes) || writes < 1 || writes > newest) {
    throw new PersistenceError(
      'INVALID_SETTING',
      `writes must be a version from 1 to ${newest}, one more than there are upcasters, got ${writes}`,
    )
  }
  const stored = (text: string): Encoded => ({ bytes: encoder.encode(text), version: writes })
  const read = (text: string, version = writes): unknown => {
    let value: unknown = JSON.parse(text)
    for (const upcast of upcasters.slice(version - 1)) value = upcast(value as never)
    return value
  }
  return {
    encode: (value) => {
      refuseUnfaithful(value, 'value')
      if (writes === newest) return stored(JSON.stringify(value))
      const older = downcast === undefined ? value : downcast(value)
      refuseUnfaithful(older, 'the downcast value')
      const text = JSON.stringify(older)
      refuseLoss(value, read(text), writes)
      return stored(text)
    },
    decode: ({ bytes, version }) => {
      if (version > newest) {
        throw new Error(
          `it was written in version ${version} and this release knows ${newest}: run a newer release; ` +
            'to allow a rollback, first deploy a release that writes the older version (the writes option of jsonCodec)',
        )
      }
      return read(decoder.decode(bytes), version) as T
    },
  }
}

/** What an older version cannot hold would be something else after the next start. */
function refuseLoss(value: unknown, readBack: unknown, version: number): void {
  const path = differenceOf(value, readBack, 'value')
  if (path === undefined) return
  throw new PersistenceError(
    'NOT_ENCODABLE',
    `${path} would change when it is read back, because version ${version} is written: make the ` +
      'upcasters keep existing values, or store such values only once the newest version is written',
  )
}

/** The path of the first difference between two values of JSON. */
function differenceOf(one: unknown, other: unknown, path: string): string | undefined {
  if (one === other) return undefined
  if (!isObject(one) || !isObject(other) || Array.isArray(one) !== Array.isArray(other)) return path
  for (const key of new Set([...Object.keys(one), ...Object.keys(other)])) {
    const place = Array.isArray(one) ? `${path}[${key}]` : `${path}.${key}`
    const difference = differenceOf(one[key], other[key], place)
    if (difference !== undefined) return difference
  }
  return undefined
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

function refuseUnfaithful(value: unknown, name: string): void {
  const problem = jsonProblem(value, name)
  if (problem !== undefined) throw new PersistenceError('NOT_ENCODABLE', problem)
}

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })
