import { type Crdt, type Digest, type Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { compareByContent } from './internal/content.ts'
import { EntryHash } from './internal/hash.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'
import { malformed } from './wire/wire-error.ts'

/** A read-only view of a register. */
export interface ReadonlyMaxRegister {
  /** The current value, or undefined until set. */
  readonly value: number | undefined
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns the value, or null if unset. */
  toJSON(): number | null
}

/**
 * The largest number that any replica has set, such as a high-water mark, version or extendable deadline. Do not count
 * with it: two concurrent increments would add only one.
 * Source: max register (Aspnes, Attiya, Censor-Hillel, 2009).
 */
export class MaxRegister implements Crdt, ReadonlyMaxRegister {
  /** The type's name in messages and stores. */
  static readonly typeName = 'MaxRegister'
  #value: number | undefined
  #changes = 0

  constructor() {
    compareByContent(this)
  }

  /** Creates an unset register. */
  static create(_replica?: Replica): MaxRegister {
    return new MaxRegister()
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return MaxRegister.typeName
  }

  get value(): number | undefined {
    return this.#value
  }

  get changes(): number {
    return this.#changes
  }

  get digest(): Digest {
    if (this.#value === undefined) return { high: 0, low: 0 }
    const { high, low } = new EntryHash().reset().text(String(this.#value)).finish()
    return { high: high >>> 0, low: low >>> 0 }
  }

  /**
   * Raises the register to `value`, and does nothing if it is already larger. Throws `INVALID_VALUE` unless
   * `value` is finite.
   */
  set(value: number): void {
    if (!Number.isFinite(value)) {
      throw new CrdtError('INVALID_VALUE', `expected a finite number, got ${value}`)
    }
    this.#raise(value)
  }

  writeChanges(writer: ByteWriter, since: number, _bytesMax: number): number {
    if (since >= this.#changes) writer.byte(NOTHING)
    else this.writeState(writer)
    return Math.max(since, this.#changes)
  }

  writeState(writer: ByteWriter): void {
    if (this.#value === undefined) writer.byte(NOTHING)
    else {
      writer.byte(SET)
      writer.float(this.#value)
    }
  }

  merge(reader: ByteReader): boolean {
    const kind = reader.byte()
    if (kind === NOTHING) return false
    if (kind !== SET) throw malformed(`unknown content kind ${kind}`)
    const value = reader.float()
    if (!Number.isFinite(value) || Object.is(value, -0))
      throw malformed(`${value} is not a valid maximum`)
    return this.#raise(value)
  }

  *changedSince(since: number): Generator<'value'> {
    if (since < this.#changes) yield 'value'
  }

  includes(other: MaxRegister): boolean {
    return other.#value === undefined || (this.#value ?? -Infinity) >= other.#value
  }

  toJSON(): number | null {
    return this.#value ?? null
  }

  #raise(value: number): boolean {
    if (this.#value !== undefined && this.#value >= value) return false
    // Adding 0 normalizes -0.
    this.#value = value + 0
    this.#changes++
    return true
  }
}

const NOTHING = 0
const SET = 1
