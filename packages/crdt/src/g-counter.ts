import type { Digest, Replica } from './crdt.ts'
import { SlotCounter } from './internal/slot-counter.ts'

/** A counter as readers see it. */
export interface ReadonlyGCounter {
  /** The sum of what all replicas counted; exact up to 2^53 - 1. */
  readonly value: number
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Equal for equal content. */
  readonly digest: Digest
  /** The value. */
  toJSON(): number
}

/**
 * A counter that only grows. Each replica adds to a slot of its own; merging keeps the larger of each slot.
 * Source: G-Counter (Shapiro, Preguiça, Baquero, Zawirski: "A comprehensive study of convergent and
 * commutative replicated data types", 2011).
 */
export class GCounter extends SlotCounter implements ReadonlyGCounter {
  /** What nodes call the type. */
  static readonly typeName = 'GCounter'

  private constructor(replica: Replica) {
    super(replica, 'Grows')
  }

  /** A value in which nothing was written yet; `replica` writes to it. */
  static create(replica: Replica): GCounter {
    return new GCounter(replica)
  }

  /** That of the class. */
  get typeName(): string {
    return GCounter.typeName
  }

  /** Adds `by` to the counter. Throws `INVALID_INCREMENT` unless it is an integer of at least 0. */
  increment(by = 1): void {
    this.add(by, 0)
  }
}
