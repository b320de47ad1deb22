import type { Digest, Replica } from './crdt.ts'
import { DotList } from './internal/dot-list.ts'
import type { Path } from './internal/dot-wire.ts'

/** A read-only view of a flag. */
export interface ReadonlyFlag {
  /** Whether the flag is on; initially false. */
  readonly isEnabled: boolean
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns `isEnabled`. */
  toJSON(): boolean
}

abstract class Flag extends DotList implements ReadonlyFlag {
  /** Whether the flag is on; initially false. */
  abstract get isEnabled(): boolean

  /** Turns the flag on, replacing all writes that this replica has seen. */
  enable(): void {
    this.checkOpen()
    this.replace(this.dots, true)
  }

  /** Turns the flag off, replacing all writes that this replica has seen. */
  disable(): void {
    this.checkOpen()
    this.replace(this.dots, false)
  }

  /** Returns `isEnabled`. */
  toJSON(): boolean {
    return this.isEnabled
  }

  /** Returns whether any write of `state` has not yet been superseded. */
  protected says(state: boolean): boolean {
    for (const { value } of this.dots) if (value === state) return true
    return false
  }

  protected accepts(path: Path, depth: number, value: unknown): boolean {
    return path.length === depth && typeof value === 'boolean'
  }
}

/**
 * A flag in which `enable` wins over a concurrent `disable`, for signals that must not be missed.
 * Source: enable-wins flag (Almeida, Shoker, Baquero, 2018).
 */
export class EnableWinsFlag extends Flag {
  /** The type's name in messages and stores. */
  static readonly typeName = 'EnableWinsFlag'

  private constructor(replica: Replica) {
    super(replica)
  }

  /** Creates a disabled flag for `replica`. */
  static create(replica: Replica): EnableWinsFlag {
    return new EnableWinsFlag(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return EnableWinsFlag.typeName
  }

  get isEnabled(): boolean {
    return this.says(true)
  }
}

/**
 * A flag in which `disable` wins over a concurrent `enable`, for permissions and kill switches.
 * Source: disable-wins flag (Almeida, Shoker, Baquero, 2018).
 */
export class DisableWinsFlag extends Flag {
  /** The type's name in messages and stores. */
  static readonly typeName = 'DisableWinsFlag'

  private constructor(replica: Replica) {
    super(replica)
  }

  /** Creates a disabled flag for `replica`. */
  static create(replica: Replica): DisableWinsFlag {
    return new DisableWinsFlag(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return DisableWinsFlag.typeName
  }

  get isEnabled(): boolean {
    return this.says(true) && !this.says(false)
  }
}
