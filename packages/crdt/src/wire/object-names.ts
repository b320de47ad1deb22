import type { ByteReader } from './byte-reader.ts'
import { type ByteWriter, isWellFormed } from './byte-writer.ts'
import { malformed, notEncodable } from './wire-error.ts'

/** An object's property names, with their cached sort order and encoding. */
export class ObjectNames {
  readonly own: readonly string[]
  /** An upper bound on the names' encoded size. */
  readonly bytesMax: number
  #written: WrittenNames | undefined
  #writes = 0
  /** The output of `write`, cached for frequently written names. */
  #bytes: Uint8Array | undefined

  /** Throws `NOT_ENCODABLE` when a name could not be written. */
  constructor(own: readonly string[]) {
    let bytesMax = 0
    for (const name of own) {
      if (!isWellFormed(name)) throw notEncodable('a property name with a lone surrogate')
      bytesMax += LENGTH_BYTES_MAX + 3 * name.length
    }
    this.own = own
    this.bytesMax = bytesMax
  }

  get written(): WrittenNames {
    return (this.#written ??= written(this.own))
  }

  /** Returns whether `other` has the same names, in any order. */
  isSameSet(other: ObjectNames): boolean {
    return areSame(this.written.inOrder, other.written.inOrder)
  }

  /** Writes the sorted names, for the first object of this shape in a value. */
  write(writer: ByteWriter): void {
    if (this.#bytes !== undefined) {
      writer.raw(this.#bytes)
      return
    }
    const start = writer.length
    const { inOrder } = this.written
    writer.uint(inOrder.length)
    for (const name of inOrder) writer.string(name)
    if (++this.#writes === OFTEN) this.#bytes = writer.view(start).slice()
  }
}

interface WrittenNames {
  /** The names, sorted by code unit. */
  readonly inOrder: readonly string[]
  /** Each sorted name's index in the original property order. */
  readonly places: readonly number[]
  /** The `Order`, as JSON, that restores the original property order; undefined if already sorted. */
  readonly order: string | undefined
}

function written(own: readonly string[]): WrittenNames {
  const entries = [...own.entries()].sort(([, a], [, b]) => (a < b ? -1 : 1))
  const places = entries.map(([place]) => place)
  return { inOrder: entries.map(([, name]) => name), places, order: orderOf(places) }
}

/** Returns the `Order`, as JSON, that moves sorted entries back to `places`; undefined if none moves. */
export function orderOf(places: readonly number[]): string | undefined {
  if (places.every((place, index) => place === index)) return undefined
  const order = [...places]
  for (const [index, place] of places.entries()) order[place] = index
  return JSON.stringify(order)
}

/**
 * Returns the `ObjectNames` for a list of property names. Recent lists are cached, because most objects share a few
 * shapes, and sorting names takes longer than writing the values.
 */
export function namesOf(own: readonly string[]): ObjectNames {
  const length = own.length
  if (length === 0 || length > REMEMBERED_MAX) return new ObjectNames(own)
  const first = own[0] as string
  const last = own[length - 1] as string
  const place = (length + 5 * first.length + 11 * last.length) % PLACES
  const known = seen[place]
  if (known !== undefined && areSame(known.own, own)) return known
  const names = new ObjectNames(own)
  if (names.bytesMax <= REMEMBERED_BYTES_MAX) seen[place] = names
  return names
}

/**
 * The property name lists decoded so far in one value. Later objects of the same shape refer to them by index. Only the
 * first `KINDS_MAX` are kept, so the writer's search stays fast.
 */
export class NamesBefore {
  readonly #lists: (readonly string[])[] = []

  /** Returns the index of `names`. For a new list, returns -1 and remembers it if there is room. */
  placeOf(names: readonly string[]): number {
    const lists = this.#lists
    for (let place = 0; place < lists.length; place++) {
      if (areSame(lists[place] as readonly string[], names)) return place
    }
    if (lists.length < KINDS_MAX) lists.push(names)
    return -1
  }

  at(place: number): readonly string[] | undefined {
    return this.#lists[place]
  }
}

/** Reads a list of `count` property names on its first occurrence in a value. */
export function readNames(
  reader: ByteReader,
  count: number,
  before: NamesBefore,
): readonly string[] {
  const known = read.find(({ names, bytes }) => names.length === count && reader.skipIf(bytes))
  const names = known?.names ?? decodeNames(reader, count)
  if (before.placeOf(names) >= 0) throw malformed('names that were there before')
  return names
}

function decodeNames(reader: ByteReader, count: number): readonly string[] {
  const start = reader.position
  const names: string[] = []
  for (let index = 0; index < count; index++) {
    const name = reader.string()
    const last = names[index - 1]
    if (last !== undefined && last >= name) throw malformed('names out of order')
    // Using the name as a property key interns it, which makes comparisons fast.
    names.push(Object.keys({ [name]: 0 })[0] as string)
  }
  if (reader.position - start <= REMEMBERED_BYTES_MAX) {
    if (read.length === KINDS_MAX) read.shift()
    read.push({ names, bytes: new Uint8Array(reader.since(start)) })
  }
  return names
}

function areSame(a: readonly string[], b: readonly string[]): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let index = 0; index < a.length; index++) if (a[index] !== b[index]) return false
  return true
}

/** The maximum number of reusable object shapes per value; part of the wire format. */
export const KINDS_MAX = 16
const LENGTH_BYTES_MAX = 9
/** The number of writes after which a name list's encoding is cached. */
const OFTEN = 16
const REMEMBERED_MAX = 32
const REMEMBERED_BYTES_MAX = 2_048
const PLACES = 64
/** A cache of recently read name lists. New strings are slow to decode and to use as property keys. */
const read: { readonly names: readonly string[]; readonly bytes: Uint8Array }[] = []
// The cache of `namesOf`. Colliding entries overwrite each other.
const seen: (ObjectNames | undefined)[] = Array.from({ length: PLACES })
