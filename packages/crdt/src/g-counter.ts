import type { Digest, Replica } from './crdt.ts'
import { SlotCounter } from './internal/slot-counter.ts'

/** A read-only view of a counter. */
export interface ReadonlyGCounter {
  /** The sum of all replicas' increments; exact up to 2^53 - 1. */
  readonly value: number
  /** The local change number, which starts at 0 and rises with each change, whether written here or merged. */
  readonly changes: number
  /** A hash of the state, for comparing replicas. */
  readonly digest: Digest
  /** Returns `value`. */
  toJSON(): number
}

/**
 * A grow-only counter. Each replica increments its own total, and merging keeps each replica's larger total. To
 * decrement too, use {@link PNCounter} or {@link BoundedCounter}.
 * Source: G-Counter (Shapiro, Preguiça, Baquero, Zawirski: "A comprehensive study of convergent and commutative
 * replicated data types", 2011).
 *
 * @example
 * ```ts
 * const Views = GCounterKey.create('views') // from 'troupe/replicator'
 * await data.update(Views, (views) => views.increment())
 * const total = data.read(Views)?.value
 * ```
 */
export class GCounter extends SlotCounter implements ReadonlyGCounter {
  /** The type's name in messages and stores. */
  static readonly typeName = 'GCounter'

  private constructor(replica: Replica) {
    super(replica, 'Grows')
  }

  /** Creates an empty instance that writes as `replica`. */
  static create(replica: Replica): GCounter {
    return new GCounter(replica)
  }

  /** The type's name in messages and stores. */
  get typeName(): string {
    return GCounter.typeName
  }

  /** Adds `by` to the counter. Throws `INVALID_INCREMENT` unless it is an integer of at least 0. */
  increment(by = 1): void {
    this.add(by, 0)
  }
}
