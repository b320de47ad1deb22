// The bytes of a value are canonical: replicas hash them, and sets compare elements by them. They leave out the
// order of properties and entries, undefined properties, null prototypes and the class Buffer. The layout
// holds these beside the bytes, so a reader that ignores it gets the same content and the same digest.
//
// A layout is a sequence of notes: the distance in bytes from the previous noted object, and the number of an
// order. The first use of a number is followed by the order as JSON.
import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { malformed } from './wire-error.ts'

/**
 * How to build an object, Map or Set. A number is the place of an entry in the canonical bytes, a string names
 * an undefined property, and null removes the prototype. Bytes with an empty order are a Buffer.
 */
export type Order = readonly (number | string | null)[]

/** A writer that also collects the layout of the values written to it: Buffers, order, undefined properties. */
export class LayoutWriter extends ByteWriter {
  readonly #positions: number[] = []
  readonly #orders: string[] = []

  /** Records the `Order`, as JSON, of the object about to be written. */
  note(order: string): void {
    this.#positions.push(this.length)
    this.#orders.push(order)
  }

  override reset(length = 0): void {
    super.reset(length)
    while ((this.#positions.at(-1) ?? -1) >= length) {
      this.#positions.pop()
      this.#orders.pop()
    }
  }

  /** Returns the layout for a `LayoutReader`; empty if the bytes alone restore the values. */
  layout(): Uint8Array {
    if (this.#orders.length === 0) return EMPTY
    const numbers = new Map<string, number>()
    let previous = 0
    scratch.reset()
    this.#orders.forEach((order, index) => {
      const position = this.#positions[index] as number
      const number = numbers.get(order)
      scratch.uint(position - previous)
      scratch.uint(number ?? numbers.size)
      previous = position
      if (number !== undefined) return
      numbers.set(order, numbers.size)
      scratch.string(order)
    })
    return scratch.finish()
  }
}

/** A reader that restores values as they were given to a `LayoutWriter`. */
export class LayoutReader extends ByteReader {
  readonly #notes: ByteReader | undefined
  readonly #orders: Parsed[] = []
  #notedAt = 0
  #noted: Parsed | undefined

  /** A damaged `layout` throws `MALFORMED` while reading, or is ignored; it never changes the content. */
  constructor(bytes: Uint8Array, layout: Uint8Array | undefined) {
    // Unwrap a Buffer input, so that only the layout decides which values become Buffers.
    const isKept = layout === undefined || bytes.constructor === Uint8Array
    super(isKept ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length))
    this.#notes = layout?.length ? new ByteReader(layout) : undefined
  }

  /**
   * Returns the order recorded for the object of `count` entries at `position`. Positions must increase between calls.
   */
  orderAt(position: number, count: number): Order | undefined {
    const notes = this.#notes
    while (this.#noted === undefined || this.#notedAt < position) {
      if (notes === undefined || notes.remaining === 0) return undefined
      this.#notedAt += notes.uint()
      this.#noted = this.#orders[notes.uint(this.#orders.length)] ??= parse(notes.string())
    }
    return this.#notedAt === position && this.#noted.count === count ? this.#noted.order : undefined
  }
}

interface Parsed {
  readonly order: Order
  /** The number of indexes in `order`, which form a permutation. */
  readonly count: number
}

function parse(text: string): Parsed {
  let parsed = recent.get(text)
  if (parsed !== undefined) return parsed
  try {
    const order = JSON.parse(text) as Order
    const places = order.filter((each) => each !== null && typeof each !== 'string')
    if (places.sort((a, b) => a - b).every((place, index) => place === index))
      parsed = { order, count: places.length }
  } catch {
    // Reported below.
  }
  if (parsed === undefined) throw malformed('a layout with an invalid order')
  if (recent.size === RECENT_MAX) recent.clear()
  if (text.length <= RECENT_MAX) recent.set(text, parsed)
  return parsed
}

const EMPTY = new Uint8Array()
const scratch = new ByteWriter()
/** A cache: most deltas repeat the orders of earlier ones. */
const recent = new Map<string, Parsed>()
const RECENT_MAX = 256
