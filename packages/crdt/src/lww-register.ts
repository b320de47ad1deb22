import { type Crdt, type Digest, type Replica, type Stamp, VALUE_BYTES_MAX } from './crdt.ts'
import { ChangeIndex, type Tracked } from './internal/change-index.ts'
import { compareByContent } from './internal/content.ts'
import { hashBytes } from './internal/hash.ts'
import { StampReader, StampWriter } from './internal/stamp-wire.ts'
import {
  checkUserValue,
  hashStamped,
  isLater,
  keptCopy,
  type StampedEntry,
  valueCodec,
  writeValueOf,
} from './internal/stamped.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'
import { malformed } from './wire/wire-error.ts'

export let contentIn: (register: LWWRegister<unknown>) => Iterable<StampedEntry>

/** A register as readers see it. */
export interface ReadonlyLWWRegister<V> {
  /** Undefined until somebody has set it. */
  readonly value: V | undefined
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The value; null while it is undefined. */
  toJSON(): V | null
}

/**
 * One value of which the last writer wins, by the stamps of hybrid clocks.
 * Source: LWW-Register (Shapiro et al., 2011).
 */
export class LWWRegister<V> implements Crdt, ReadonlyLWWRegister<V> {
  /** What nodes call the type. */
  static readonly typeName = 'LWWRegister'
  readonly #replica: Replica
  readonly #index = new ChangeIndex<Content<V>>((content, hash) => {
    hashStamped(content, hash)
    return true
  })
  #content: Content<V> | undefined

  static {
    contentIn = (register) => register.#index.walk()
  }

  private constructor(replica: Replica) {
    compareByContent(this)
    this.#replica = replica
  }

  /** A value in which nothing was written yet; `replica` writes to it. */
  static create<V>(replica: Replica): LWWRegister<V> {
    return new LWWRegister<V>(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return LWWRegister.typeName
  }

  get value(): V | undefined {
    return this.#content?.value
  }

  get changes(): number {
    return this.#index.changes
  }

  get digest(): Digest {
    return this.#index.digest
  }

  /** Throws `INVALID_VALUE` unless the value is plain data and not too large. */
  set(value: V): void {
    checkUserValue(value, this.#replica.valueBytesMax ?? VALUE_BYTES_MAX)
    this.#write(keptCopy(value, this.#replica), this.#replica.stamp())
  }

  writeChanges(writer: ByteWriter, since: number, _bytesMax: number): number {
    if (since >= this.#index.changes) writer.byte(NOTHING)
    else this.writeState(writer)
    return Math.max(since, this.#index.changes)
  }

  writeState(writer: ByteWriter): void {
    const content = this.#content
    if (content === undefined) {
      writer.byte(NOTHING)
      return
    }
    writer.byte(SET)
    new StampWriter().write(writer, content.stamp)
    writeValueOf(writer, content)
  }

  merge(reader: ByteReader): boolean {
    const kind = reader.byte()
    if (kind === NOTHING) return false
    if (kind !== SET) throw malformed(`unknown content kind ${kind}`)
    const stamp = new StampReader().read(reader)
    const start = reader.position
    const value = valueCodec.read(reader) as V
    const isWinner =
      this.#content === undefined || isLater({ value, stamp, isRemoved: false }, this.#content)
    if (!this.#replica.observe(stamp) || !isWinner) return false
    this.#write(value, stamp, hashBytes(reader.dataView, start, reader.position))
    return true
  }

  *changedSince(since: number): Generator<'value'> {
    if (since < this.#index.changes) yield 'value'
  }

  includes(other: LWWRegister<V>): boolean {
    const theirs = other.#content
    if (theirs === undefined) return true
    return this.#content !== undefined && !isLater(theirs, this.#content)
  }

  toJSON(): V | null {
    return this.#content?.value ?? null
  }

  #write(value: V, stamp: Stamp, valueHash: number = 0): void {
    if (this.#content === undefined) this.#content = new Content(value, stamp)
    else {
      this.#content.value = value
      this.#content.stamp = stamp
    }
    this.#content.valueHash = valueHash
    this.#index.touch(this.#content)
  }
}

class Content<V> implements StampedEntry, Tracked<Content<V>> {
  change = 0
  older: Content<V> | undefined
  newer: Content<V> | undefined
  hashHigh = 0
  hashLow = 0
  valueHash = 0
  value: V
  readonly isRemoved = false
  stamp: Stamp

  constructor(value: V, stamp: Stamp) {
    this.value = value
    this.stamp = stamp
  }
}

const NOTHING = 0
const SET = 1
