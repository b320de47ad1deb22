import type { Digest, Replica } from './crdt.ts'
import { SlotCounter } from './internal/slot-counter.ts'

/** A counter as readers see it. */
export interface ReadonlyPNCounter {
  /** What all replicas counted up, less what they counted down; exact up to 2^53 - 1. */
  readonly value: number
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The value. */
  toJSON(): number
}

/**
 * A counter that goes up and down, below 0 too. Each replica counts both ways in a slot of its own. For
 * one that must not go below a bound there is `BoundedCounter`.
 * Source: PN-Counter (Shapiro, Preguiça, Baquero, Zawirski: "A comprehensive study of convergent and
 * commutative replicated data types", 2011).
 */
export class PNCounter extends SlotCounter implements ReadonlyPNCounter {
  /** What nodes call the type. */
  static readonly typeName = 'PNCounter'

  private constructor(replica: Replica) {
    super(replica, 'GrowsAndShrinks')
  }

  /** A value in which nothing was written yet; `replica` writes to it. */
  static create(replica: Replica): PNCounter {
    return new PNCounter(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return PNCounter.typeName
  }

  /** Adds `by`, an integer of at least 0. Throws `INVALID_INCREMENT` for others. */
  increment(by = 1): void {
    this.add(by, 0)
  }

  /** Takes away `by`, an integer of at least 0. Throws `INVALID_INCREMENT` for others. */
  decrement(by = 1): void {
    this.add(0, by)
  }
}
