import type { Digest, Replica } from './crdt.ts'
import { DotList } from './internal/dot-list.ts'
import type { Path } from './internal/dot-wire.ts'

/** A flag as readers see it. */
export interface ReadonlyFlag {
  /** False at first. */
  readonly isEnabled: boolean
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** Whether it is enabled. */
  toJSON(): boolean
}

abstract class Flag extends DotList implements ReadonlyFlag {
  /** False at first. */
  abstract get isEnabled(): boolean

  /** Switches it on, and undoes what was said before as far as it is known here. */
  enable(): void {
    this.checkOpen()
    this.replace(this.dots, true)
  }

  /** Switches it off, and undoes what was said before as far as it is known here. */
  disable(): void {
    this.checkOpen()
    this.replace(this.dots, false)
  }

  /** Whether it is enabled. */
  toJSON(): boolean {
    return this.isEnabled
  }

  /** Whether somebody switched it to `state`, and nobody who knew of it has switched it since. */
  protected says(state: boolean): boolean {
    for (const { value } of this.dots) if (value === state) return true
    return false
  }

  protected accepts(path: Path, depth: number, value: unknown): boolean {
    return path.length === depth && typeof value === 'boolean'
  }
}

/**
 * A flag that is on when it is switched on and off at the same time: for what must not be missed.
 * Source: enable-wins flag (Almeida, Shoker, Baquero, 2018).
 */
export class EnableWinsFlag extends Flag {
  /** What nodes call the type. */
  static readonly typeName = 'EnableWinsFlag'

  private constructor(replica: Replica) {
    super(replica)
  }

  /** A flag nobody has switched; `replica` writes to it. */
  static create(replica: Replica): EnableWinsFlag {
    return new EnableWinsFlag(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return EnableWinsFlag.typeName
  }

  get isEnabled(): boolean {
    return this.says(true)
  }
}

/**
 * A flag that is off when it is switched on and off at the same time: for permissions, and for whatever
 * somebody may have stopped for a reason.
 * Source: disable-wins flag (Almeida, Shoker, Baquero, 2018).
 */
export class DisableWinsFlag extends Flag {
  /** What nodes call the type. */
  static readonly typeName = 'DisableWinsFlag'

  private constructor(replica: Replica) {
    super(replica)
  }

  /** A flag nobody has switched; `replica` writes to it. */
  static create(replica: Replica): DisableWinsFlag {
    return new DisableWinsFlag(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return DisableWinsFlag.typeName
  }

  get isEnabled(): boolean {
    return this.says(true) && !this.says(false)
  }
}
