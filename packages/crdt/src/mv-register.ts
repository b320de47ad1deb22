import type { Digest, Replica } from './crdt.ts'
import { DotList } from './internal/dot-list.ts'
import type { Path } from './internal/dot-wire.ts'
import { elementKey } from './internal/element-key.ts'
import { checkUserValue, keptCopy } from './internal/stamped.ts'

/** A register as readers see it. */
export interface ReadonlyMVRegister<V> {
  /** What was set last: nothing at first, several values when they were set at the same time. */
  readonly values: readonly V[]
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The values. */
  toJSON(): readonly V[]
}

/**
 * A register that loses nothing: values that were set without knowledge of each other stand side by side,
 * in the same order everywhere, until somebody who sees them sets the next one. For those who would
 * rather merge by hand than have one writer win, as in `LWWRegister`.
 * Source: MV-Register (Shapiro et al., 2011; Almeida, Shoker, Baquero, 2018).
 */
export class MVRegister<V> extends DotList implements ReadonlyMVRegister<V> {
  /** What nodes call the type. */
  static readonly typeName = 'MVRegister'

  private constructor(replica: Replica) {
    super(replica)
  }

  /** A value in which nothing was written yet; `replica` writes to it. */
  static create<V>(replica: Replica): MVRegister<V> {
    return new MVRegister<V>(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return MVRegister.typeName
  }

  get values(): readonly V[] {
    const values = new Map<string, V>()
    for (const { value } of this.dots) values.set(elementKey(value), value as V)
    if (values.size < 2) return [...values.values()]
    return [...values].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value)
  }

  /** Replaces all values that are here. Throws `INVALID_VALUE` unless it is plain data and not too large. */
  set(value: V): void {
    this.checkOpen()
    checkUserValue(value, this.store.valueBytesMax)
    this.replace(this.dots, keptCopy(value, this.store.replica))
  }

  toJSON(): readonly V[] {
    return this.values
  }

  protected accepts(path: Path, depth: number, _value: unknown): boolean {
    return path.length === depth
  }
}
