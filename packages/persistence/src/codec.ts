import { jsonProblem } from '@troupe/actor/spi'
import { PersistenceError } from './errors.ts'
import type { Encoded } from './store.ts'

/** Encodes values for storage and decodes them, including values written by older releases. */
export interface Codec<T> {
  /** Returns the value's bytes and schema version. Throws if it cannot be stored. */
  encode(value: T): Encoded
  /** Decodes a value and upgrades it to the newest version, or throws. */
  decode(stored: Encoded): T
}

/** Options for `jsonCodec`. */
export interface JsonCodecOptions<T = unknown> {
  /**
   * Functions that upgrade stored values: the first from version 1 to 2, the second from 2 to 3, and so on. Append one
   * whenever the stored shape changes, and never edit earlier ones. The newest version is their count plus one.
   * Default: none.
   */
  readonly upcasters?: readonly ((older: never) => unknown)[]
  /**
   * The version to write. Set it while older releases still run, or a rollback is possible. A value that the upcasters
   * would not restore exactly is rejected (NOT_ENCODABLE). Default: the newest.
   */
  readonly writes?: number
  /**
   * Converts a value to version `writes`. Default: no conversion, which suits versions that only add properties that
   * older releases ignore.
   */
  readonly downcast?: (value: T) => unknown
}

/**
 * Creates a codec that stores readable JSON. Values that JSON would silently change are rejected (NOT_ENCODABLE): maps,
 * sets, dates, class instances, actor refs, NaN. Undefined properties are omitted. Throws INVALID_SETTING if version
 * `writes` does not exist.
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

/** Rejects a value that would change when read back from the older version. */
function refuseLoss(value: unknown, readBack: unknown, version: number): void {
  const path = differenceOf(value, readBack, 'value')
  if (path === undefined) return
  throw new PersistenceError(
    'NOT_ENCODABLE',
    `${path} would change when it is read back, because version ${version} is written: make the ` +
      'upcasters keep existing values, or store such values only once the newest version is written',
  )
}

/** Returns the path of the first difference between two JSON values. */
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
