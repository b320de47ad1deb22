import type { Crdt, Digest, Digests, Replica } from '../crdt.ts'
import type { ByteReader } from '../wire/byte-reader.ts'
import type { ByteWriter } from '../wire/byte-writer.ts'
import { type Counts, Slots } from './slots.ts'

/** A counter in which each replica has a slot of its own: all but the ways to count. */
export abstract class SlotCounter implements Crdt {
  abstract readonly typeName: string
  protected readonly slots: Slots

  protected constructor(replica: Replica, kind: ConstructorParameters<typeof Slots>[1]) {
    this.slots = new Slots(replica.id, kind)
  }

  /** What all replicas have counted; exact up to 2^53 - 1. */
  get value(): number {
    return this.slots.value
  }

  /** The number of the latest change; 0 at first. */
  get changes(): number {
    return this.slots.changes
  }

  /** Equal for equal content. */
  get digest(): Digest {
    return this.slots.digest
  }

  get entryDigests(): Digests {
    return this.slots.entryDigests
  }

  /** The slot of one replica; zeros if it has none. */
  countsOf(replica: string): Counts {
    return this.slots.countsOf(replica)
  }

  /** Merges the slot of one replica and no other. True if it grew. Throws a `WireError` for an invalid id or count. */
  mergeCounts(replica: string, counts: Counts): boolean {
    return this.slots.mergeCounts(replica, counts)
  }

  renew(ids: readonly Digest[]): void {
    this.slots.renew(ids)
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    return this.slots.writeChanges(writer, since, bytesMax)
  }

  writeState(writer: ByteWriter): void {
    this.slots.writeState(writer)
  }

  merge(reader: ByteReader): boolean {
    return this.slots.merge(reader)
  }

  changedSince(since: number): Iterable<string> {
    return this.slots.changedSince(since)
  }

  includes(other: this): boolean {
    return this.slots.includes(other.slots)
  }

  prune(gone: string, into: string): boolean {
    return this.slots.prune(gone, into)
  }

  forget(gone: string): boolean {
    return this.slots.forget(gone)
  }

  /** The value. */
  toJSON(): number {
    return this.value
  }
}
