import { type Crdt, type Digest, type Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import { GSet } from './g-set.ts'
import { compareByContent } from './internal/content.ts'
import { elementKey } from './internal/element-key.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'

export let setIn: (variable: IVar<unknown>) => GSet<unknown>

/** A variable as readers see it. */
export interface ReadonlyIVar<V> {
  /** Undefined until somebody has set it. Throws `IVAR_CONFLICT` when it was set to different values. */
  readonly value: V | undefined
  /** All it was set to, in the same order everywhere: more than one is a conflict. */
  readonly values: readonly V[]
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The value, null while there is none, or `{ conflict: values }`. */
  toJSON(): V | null | { readonly conflict: readonly V[] }
}

/**
 * A variable that is set once and then stays as it is: who has read it may rely on it for ever. Setting
 * it to the same value again is fine. Should two replicas set it to different values at the same time,
 * nobody wins: all see the conflict, with the values in it.
 * Source: I-structures (Arvind, Nikhil, Pingali, 1989), LVars (Kuper, Newton, 2013).
 */
export class IVar<V> implements Crdt, ReadonlyIVar<V> {
  /** What nodes call the type. */
  static readonly typeName = 'IVar'
  readonly #values: GSet<V>

  static {
    setIn = (variable) => variable.#values
  }

  private constructor(replica: Replica | undefined) {
    compareByContent(this)
    this.#values = GSet.create(replica)
  }

  /** A value in which nothing was written yet. */
  static create<V>(replica?: Replica): IVar<V> {
    return new IVar<V>(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return IVar.typeName
  }

  get value(): V | undefined {
    const [value, other] = this.#values.values()
    if (other === undefined) return value
    throw new CrdtError(
      'IVAR_CONFLICT',
      `the IVar was concurrently set to ${this.#values.size} different values; read them from .values`,
    )
  }

  get values(): readonly V[] {
    return this.#values.toJSON().sort((a, b) => (elementKey(a) < elementKey(b) ? -1 : 1))
  }

  get changes(): number {
    return this.#values.changes
  }

  get digest(): Digest {
    return this.#values.digest
  }

  /**
   * Throws `IVAR_ALREADY_SET` when it has another value, `INVALID_VALUE` unless `value` is plain data
   * and not too large.
   */
  set(value: V): void {
    if (!this.#values.has(value) && this.#values.size > 0) {
      throw new CrdtError(
        'IVAR_ALREADY_SET',
        'the IVar is already set to a different value; it can be set only once',
      )
    }
    this.#values.add(value)
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    return this.#values.writeChanges(writer, since, bytesMax)
  }

  writeState(writer: ByteWriter): void {
    this.#values.writeState(writer)
  }

  merge(reader: ByteReader): boolean {
    return this.#values.merge(reader)
  }

  *changedSince(since: number): Generator<'value'> {
    if (since < this.changes) yield 'value'
  }

  includes(other: IVar<V>): boolean {
    return this.#values.includes(other.#values)
  }

  toJSON(): V | null | { readonly conflict: readonly V[] } {
    const [value, ...others] = this.values
    return others.length > 0 ? { conflict: this.values } : (value ?? null)
  }
}
