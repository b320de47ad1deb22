import type { Digest, Replica } from './crdt.ts'
import { SlotCounter } from './internal/slot-counter.ts'

/** A read-only view of a counter. */
export interface ReadonlyPNCounter {
  /** All replicas' increments minus their decrements; exact up to 2^53 - 1. */
  readonly value: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns `value`. */
  toJSON(): number
}

/**
 * A counter that goes up and down, even below 0. Each replica keeps its own totals of increments and decrements. To
 * enforce a lower bound, use `BoundedCounter`.
 * Source: PN-Counter (Shapiro, Preguiça, Baquero, Zawirski: "A comprehensive study of convergent and commutative
 * replicated data types", 2011).
 */
export class PNCounter extends SlotCounter implements ReadonlyPNCounter {
  /** The type's name in messages and stores. */
  static readonly typeName = 'PNCounter'

  private constructor(replica: Replica) {
    super(replica, 'GrowsAndShrinks')
  }

  /** Creates an empty instance that writes as `replica`. */
  static create(replica: Replica): PNCounter {
    return new PNCounter(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return PNCounter.typeName
  }

  /** Adds `by`. Throws `INVALID_INCREMENT` unless it is a non-negative integer. */
  increment(by = 1): void {
    this.add(by, 0)
  }

  /** Subtracts `by`. Throws `INVALID_INCREMENT` unless it is a non-negative integer. */
  decrement(by = 1): void {
    this.add(0, by)
  }
}
