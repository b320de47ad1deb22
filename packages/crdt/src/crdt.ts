import { ByteReader } from './wire/byte-reader.ts'
import { ByteWriter } from './wire/byte-writer.ts'
import { malformed } from './wire/wire-error.ts'

/**
 * When something was written and by whom. Stamps are totally ordered: by time, then counter, then
 * replica, compared by code unit. A replica gives each stamp once.
 */
export interface Stamp {
  /** Wall time in whole milliseconds, moved forward where the clock did not advance. */
  readonly wallMs: number
  /** Tells apart the stamps of one millisecond. */
  readonly counter: number
  /** Who wrote it. */
  readonly replica: string
}

/**
 * Who writes, and when: given to each value when it is made. One per incarnation of a node: a node
 * that comes back without its memory must come back under a new id.
 */
export interface Replica {
  /** 1 to 64 bytes. */
  readonly id: string
  /**
   * Most bytes of one value of users that this replica writes. Default: `VALUE_BYTES_MAX`; more than
   * `VALUE_BYTES_LIMIT` no replica takes from another.
   */
  readonly valueBytesMax?: number
  /**
   * A value that is created now numbers its events above this. Raise it by the `changes` of each value that is
   * dropped and may be created again, or an old state takes the new events for those that it knows. Default 0.
   */
  readonly eventsUsed?: number
  /** A stamp later than every other this replica gave or observed. */
  stamp(): Stamp
  /** Learns of a stamp from elsewhere. False when it is too far ahead of this clock: refuse what bears it. */
  observe(stamp: Stamp): boolean
  /** Called with each object that the application writes, before it is copied. */
  written?(value: object): void
  /** Called when a value of an `OR` type merges a state. @internal */
  merging?(): void
  /** Called when a value of an `OR` type writes its state or changes. @internal */
  copying?(writer: ByteWriter): void
  /** Objects are kept without a copy: for values that are never replicated. @internal */
  readonly sharesValues?: boolean
}

/** 64 bits, as two unsigned numbers of 32, that tell whether two replicas hold the same. */
export interface Digest {
  /** The upper 32 bits. */
  readonly high: number
  /** The lower 32 bits. */
  readonly low: number
}

/** Digests over many parts of something, with which two replicas find the parts in which they differ. */
export interface Digests {
  /** How many parts there are. */
  readonly size: number
  /**
   * Appends 16 numbers of 32 bits: digests of all parts whose ids begin with the `bits` bits of
   * `prefix`, divided by the next four bits.
   */
  divide(bits: number, prefix: number, into: number[]): void
  /** False when a range has so few parts that naming them says more than dividing it. */
  isDivisible(bits: number): boolean
  /** Appends each part in the range as four numbers: the two halves of its id, and of its digest. */
  list(bits: number, prefix: number, into: number[]): void
}

/**
 * A replicated value: mutable, with one owner. Writers on different nodes never wait for each other;
 * what they wrote is merged, and these laws make all replicas agree in the end:
 *
 * - Merging is commutative, associative and idempotent: order, repetition and grouping do not matter.
 * - A delta is part of a state and is merged the same way. Whoever has merged the deltas, in any
 *   order, however often, has what a merge of the states gives; one that was lost may come later.
 * - A merge never takes away knowledge: afterwards the value `includes` both what it was and what
 *   was merged.
 * - Equal states have equal bytes (`writeState`) and equal digests; reading back what was written
 *   gives an equal state.
 *
 * The value keeps an index of its changes: each change of an entry gets the next number, whoever made
 * it, and only the latest change of an entry is kept. So "what is new since n" costs what is new, needs
 * no log, and serves a peer that was away for a second or a day alike. Numbers mean nothing elsewhere.
 */
export interface Crdt {
  /** That of its type. */
  readonly typeName: string
  /** The number of the latest change; 0 at first. */
  readonly changes: number
  /** Of all that is known: the content, who wrote it when, and removals as far as they are remembered. */
  readonly digest: Digest
  /**
   * Writes a delta of all entries that changed after number `since` (0: everything), oldest change
   * first, up to about `bytesMax` bytes but at least one entry. Returns the number it got to: more
   * is left while that is below `changes`.
   */
  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number
  /** Writes all of it, in an order that depends on nothing but the state: a delta like any other. */
  writeState(writer: ByteWriter): void
  /**
   * Merges a delta that `writeChanges` or `writeState` wrote. True when something changed. Throws a
   * `WireError` on bytes that make no sense, and has changed nothing then.
   */
  merge(reader: ByteReader): boolean
  /**
   * Types that remember removals by time forget those older than `olderThanWallMs`, and return how
   * many. A replica that was away since before then may bring back what was removed.
   */
  forgetTombstones?(olderThanWallMs: number): number
  /**
   * Types that remember removals by time leave those older than `wallMs` out of the digest. Replicas that
   * forget them one after the other then have the same digest meanwhile.
   */
  compareRemovalsSince?(wallMs: number): void
  /**
   * Types that keep something for every replica that ever wrote have it taken over from `gone`, a replica
   * that will never write again, by `into`. To be called with the same arguments everywhere, once what
   * `gone` wrote has spread: only `into` acts, the others hear of it. True when something changed.
   * Nobody sees another value before, while or after. What `gone` wrote later all the same still counts.
   */
  prune?(gone: string, into: string): boolean
  /**
   * The replicas on which the value still depends: they have counts or rights that were not taken over, or elements
   * that were not removed. The replicator forgets no such replica.
   */
  activeReplicas?(): readonly string[]
  /**
   * Drops the name of a replica from which everything was taken over. To be called on every replica once
   * all have acknowledged what `prune` changed. False when there is nothing to drop, or not yet.
   */
  forget?(gone: string): boolean
  /**
   * Types that may have many entries: digests over them, so that two replicas find the few in which
   * they differ. Ids are hashes of the entries' names. Where `digest` differs and none of these does, it
   * is removals that one of the two has not heard of.
   */
  readonly entryDigests?: Digests
  /**
   * Counts entries as changed once more, with all that is known of them, removals included: to be sent
   * to a replica that turned out to lack them; without any ids removals that have no entry of their own.
   * Ids that mean nothing here do no harm.
   */
  renew?(ids: readonly Digest[]): void
  /** The same for all removals that are remembered, also those that are too old for the digest. */
  renewRemovals?(): void
  /** Types with entries that come and go: whether `name` is there, and was not there at change number `since`. */
  addedSince?(name: unknown, since: number): boolean
  /**
   * Types that remember only the latest removals one by one keep those after number `since`, however many, so
   * that `changedSince` names them all. Infinity, as at first: nobody is going to ask.
   */
  nameRemovalsSince?(since: number): void
  /**
   * Releases the elements that were removed before the previous call; replicas that lag get those removals as
   * ranges. Returns whether any are left for the next call.
   */
  compactRemovals?(): boolean
  /** Names of the entries that changed after number `since`: keys, elements or replica ids. */
  changedSince(since: number): Iterable<unknown>
  /** Whether this has everything `other`, of the same type, has: what a threshold read waits for. */
  includes(other: this): boolean
  /** Types with many records: a few of them, from which the replicator estimates memory. Default: `toJSON` is measured. */
  sample?<R extends RecordSample = RecordSample>(...args: unknown[]): R
  /** With two overloads, TypeScript ignores `R` in an implementation, so a type may have its own method of this name. */
  sample?<R extends RecordSample = RecordSample>(...args: unknown[]): R
  /** The value as plain data for people. */
  toJSON(): unknown
}

/** What a value keeps in memory, approximately. */
export interface RecordSample {
  /** The number of records, including remembered removals. */
  readonly count: number
  /** The application's data in a few of them. */
  readonly values: readonly unknown[]
  /** The memory of the whole value without that data. */
  readonly overheadBytes: number
}

/** A kind of value; each class is one. */
export interface CrdtType<T extends Crdt> {
  /** Part of what nodes must agree on. */
  readonly typeName: string
  /** A value in which nothing was written yet; `replica` writes to it. */
  create(replica: Replica): T
}

/**
 * The canonical bytes of a value: equal for equal states, and good to be merged. To keep Buffers, undefined
 * properties and property order too, call `writeState` with a `LayoutWriter`.
 */
export function encodeState(value: Crdt): Uint8Array {
  const writer = new ByteWriter()
  value.writeState(writer)
  return writer.finish()
}

/**
 * Merges what `encodeState` gave, of this replica or another one. True when something changed. Throws
 * a `WireError` on bytes that make no sense.
 */
export function mergeState(value: Crdt, state: Uint8Array): boolean {
  if (typeof state?.length !== 'number' || typeof state === 'string')
    throw malformed(
      'mergeState needs the Uint8Array that encodeState returned. If the bytes travel in JSON, send them as base64, and decode that',
    )
  // Programs also send the bytes in JSON as an array of numbers.
  return value.merge(new ByteReader(Array.isArray(state) ? Uint8Array.from(state) : state))
}

/** Sixteen hexadecimal digits. */
export function formatDigest(digest: Digest): string {
  return digest.high.toString(16).padStart(8, '0') + digest.low.toString(16).padStart(8, '0')
}

/** True when both are of the same content, as far as 64 bits can tell. */
export function isSameDigest(a: Digest, b: Digest): boolean {
  return a.high === b.high && a.low === b.low
}

/** Most bytes of one value of users inside a replicated value, unless its replica says otherwise: 512 KiB. */
export const VALUE_BYTES_MAX = 524_288
/** The most that a replica can allow: 960 KiB. */
export const VALUE_BYTES_LIMIT = 983_040
/** Most bytes of a replica's id. */
export const REPLICA_ID_BYTES_MAX = 64
