import type { ByteReader } from './byte-reader.ts'
import { type ByteWriter, isWellFormed } from './byte-writer.ts'
import { malformed, notEncodable } from './wire-error.ts'

/** The names of an object, in the order in which it has them, and what follows from them. */
export class ObjectNames {
  readonly own: readonly string[]
  /** Most bytes they can take. */
  readonly bytesMax: number
  #written: WrittenNames | undefined
  #writes = 0
  /** What `write` writes, kept for names that come again and again. */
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

  /** Whether objects with these names have the same as others, in whatever order. */
  isSameSet(other: ObjectNames): boolean {
    return areSame(this.written.inOrder, other.written.inOrder)
  }

  /** Writes the names, for the first object of their kind. */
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
  /** By code unit. */
  readonly inOrder: readonly string[]
  /** Where each of them stands among the object's own. */
  readonly places: readonly number[]
  /** For the layout; undefined if the object's own order is the written one. */
  readonly order: string | undefined
}

function written(own: readonly string[]): WrittenNames {
  const entries = [...own.entries()].sort(([, a], [, b]) => (a < b ? -1 : 1))
  const places = entries.map(([place]) => place)
  return { inOrder: entries.map(([, name]) => name), places, order: orderOf(places) }
}

/** The `Order`, as JSON, that moves sorted entries back to `places`; undefined if none moves. */
export function orderOf(places: readonly number[]): string | undefined {
  if (places.every((place, index) => place === index)) return undefined
  const order = [...places]
  for (const [index, place] of places.entries()) order[place] = index
  return JSON.stringify(order)
}

/**
 * The names of an object. Programs make most of their objects in a few places, each with the same names in
 * the same order: those seen last are remembered, because sorting names takes longer than writing what
 * they name.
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
 * The names of the objects within one value, for its reader: objects like one before refer to its names by
 * their place. That goes for the first few kinds, so that the writer finds them quickly.
 */
export class NamesBefore {
  readonly #lists: (readonly string[])[] = []

  /** The place of these names; -1 if they are new, and then they get the next one. */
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

/** `count` names as they are written for the first time in a value. */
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
    // As a property key the name is interned, so that comparing it with others takes no pass over its text.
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

/** Kinds of objects within one value that others can refer to; part of the format. */
export const KINDS_MAX = 16
const LENGTH_BYTES_MAX = 9
/** Names that were written as often as this are kept as bytes. */
const OFTEN = 16
const REMEMBERED_MAX = 32
const REMEMBERED_BYTES_MAX = 2_048
const PLACES = 64
/** The names that were read last: a new string is slow to decode, and slow as a property key. */
const read: { readonly names: readonly string[]; readonly bytes: Uint8Array }[] = []
// What was found out before, not state: names that fall on one place take it from each other.
const seen: (ObjectNames | undefined)[] = Array.from({ length: PLACES })
