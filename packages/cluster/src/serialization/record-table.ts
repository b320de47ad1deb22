import { type FieldNames, RECORD_FIELDS_MAX, RECORDS_MAX } from './message-format.ts'

/** A sequence of field names: one node of a trie. */
export class Shape {
  /** The shape's record number on the link; -1 if it is not shared. */
  sharedNumber = -1
  /** The shape's record number within one message; valid while the writer is in the scope `localNumberScope`. */
  localNumber = 0
  localNumberScope = 0
  readonly lastFieldName: string
  readonly fieldCount: number
  /** The child that was used last, which usually saves the lookup. */
  lastUsedChild: Shape | undefined = undefined
  children: Map<string, Shape> | undefined = undefined

  constructor(name: string, length: number) {
    this.lastFieldName = name
    this.fieldCount = length
  }
}

/** The object shapes that one link has sent, so that field names cross it once. Its memory is bounded. */
export class RecordTable {
  readonly #sharedMax: number
  readonly #sharedRecords: FieldNames[] = []
  #root = new Shape('', 0)
  /** Approximate bytes that the trie has grown by since it was pruned. */
  #bytesSincePrune = 0
  #announcedCount = 0
  #unannouncedChars = 0

  constructor(canShare: boolean) {
    this.#sharedMax = canShare ? RECORDS_MAX : 0
  }

  shapeOf(value: object): Shape {
    let shape = this.#root
    for (const name in value) {
      if (!Object.prototype.hasOwnProperty.call(value, name)) continue
      const { lastUsedChild } = shape
      shape =
        lastUsedChild !== undefined && lastUsedChild.lastFieldName === name
          ? lastUsedChild
          : this.#ensureChild(shape, name)
      if (shape.fieldCount > FIELDS_MAX) {
        throw new RangeError(`an object has more than ${FIELDS_MAX} fields; use a Map`)
      }
    }
    return shape
  }

  /** Gives `shape` a number on the link, if it qualifies and there is room. */
  share(shape: Shape, names: FieldNames): boolean {
    if (this.#sharedRecords.length >= this.#sharedMax || names.length > RECORD_FIELDS_MAX)
      return false
    const chars = names.reduce((sum, name) => sum + name.length + 1, 0)
    if (chars > RECORD_CHARS_MAX || this.#unannouncedChars > UNANNOUNCED_CHARS_MAX) return false
    if (names.some((name) => /\p{Surrogate}/u.test(name))) return false
    this.#unannouncedChars += chars
    shape.sharedNumber = this.#sharedRecords.push(names) - 1
    return true
  }

  /** Returns the records shared since the last call. */
  takeUnannounced(): readonly FieldNames[] | undefined {
    if (this.#announcedCount === this.#sharedRecords.length) return undefined
    const records = this.#sharedRecords.slice(this.#announcedCount)
    this.#announcedCount = this.#sharedRecords.length
    this.#unannouncedChars = 0
    return records
  }

  /** Forgets the shapes that are not shared once they take too much memory. */
  prune(): void {
    if (this.#bytesSincePrune < GROWTH_MAX) return
    this.#root = new Shape('', 0)
    for (const [number, names] of this.#sharedRecords.entries()) {
      names.reduce((shape, name) => this.#ensureChild(shape, name), this.#root).sharedNumber =
        number
    }
    this.#bytesSincePrune = 0
  }

  #ensureChild(parent: Shape, name: string): Shape {
    const { lastUsedChild } = parent
    // Most shapes have one child, and need no map.
    if (lastUsedChild !== undefined)
      parent.children ??= new Map([[lastUsedChild.lastFieldName, lastUsedChild]])
    let child = parent.children?.get(name)
    if (child === undefined) {
      child = new Shape(name, parent.fieldCount + 1)
      parent.children?.set(name, child)
      this.#bytesSincePrune += SHAPE_BYTES + name.length
    }
    return (parent.lastUsedChild = child)
  }
}

const FIELDS_MAX = 0xffff
const RECORD_CHARS_MAX = 4_096
/** Limits the new record definitions sent with one message, which must fit into the frame's ROOM_FOR_NAMES. */
const UNANNOUNCED_CHARS_MAX = 65_536
const SHAPE_BYTES = 100
const GROWTH_MAX = 1_024 * 1_024
