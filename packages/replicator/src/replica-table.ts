import type { ValueAudit } from '@troupe/actor/spi'
import {
  type Crdt,
  type CrdtType,
  type Digest,
  DigestTree,
  type Hashed,
  isSameDigest,
  type Replica,
} from '@troupe/crdt'
import { ByteReader, LayoutReader, LayoutWriter } from '@troupe/crdt/wire'
import { findCrdtType } from '@troupe/cluster/spi'
import { AuditBudget } from './audit-budget.ts'
import { CounterLife } from './durable/counter-life.ts'
import { ReplicatorError } from './errors.ts'
import type { AnyKey } from './key.ts'

/** One replicated value of this node, or the memory of one that was deleted. */
export class Entry implements Hashed {
  readonly name: string
  /** Undefined for a key that was deleted before its value was ever seen here. */
  readonly type: CrdtType<Crdt> | undefined
  /** Undefined once deleted. */
  value: Crdt | undefined
  /** Up to this number all others have been sent every change from here, or will be, whoever made it. */
  toldUpTo = 0
  /** When it last changed, whoever changed it; on the monotonic clock. */
  changedAt = 0
  /** See `AuditBudget`. */
  auditedAt: number | undefined
  /**
   * `changes` as of the replicator's last change, for passes over all keys that must not touch each value. If `changes`
   * is higher, the application has changed the value outside an update.
   */
  weight = 0
  hashHigh = 0
  hashLow = 0
  /** `Expiry` tracks its uses. */
  canExpire = false
  /** Set for a durable counter. */
  life: CounterLife | undefined
  #deletion: { readonly change: number; readonly at: number | 'Expired' } | undefined
  // Signed, so that V8 stores them in the entry itself.
  readonly #idHigh: number
  readonly #idLow: number

  constructor(name: string, type: CrdtType<Crdt> | undefined, value: Crdt | undefined) {
    this.name = name
    this.type = type
    this.value = value
    const { high, low } = hashName(name)
    this.#idHigh = high | 0
    this.#idLow = low | 0
  }

  /** A hash of the name. */
  get id(): Digest {
    return { high: this.#idHigh >>> 0, low: this.#idLow >>> 0 }
  }

  /** Grows with everything that happens to the key. */
  get changes(): number {
    return this.value?.changes ?? this.#deletion?.change ?? 0
  }

  get isDeleted(): boolean {
    return this.value === undefined
  }

  /** When it was deleted, on the wall clock of the node that deleted it; 0: not known, so long ago. */
  get deletedAt(): number {
    return typeof this.#deletion?.at === 'number' ? this.#deletion.at : 0
  }

  /** It was removed because it was unused, and not deleted by a caller. */
  get isExpired(): boolean {
    return this.#deletion?.at === 'Expired'
  }

  /** Equal on replicas with equal content; zero for a key without content, as if it were not there. */
  get digest(): Digest {
    return this.value?.digest ?? DELETED
  }

  delete(at: number | 'Expired'): void {
    this.#deletion = { change: this.changes + 1, at }
    this.value = undefined
    this.life = undefined
  }
}

/** What became of changes that came from elsewhere. */
export type MergeOutcome = 'Changed' | 'Same' | 'Deleted' | RefusalReason
export const REFUSAL_REASONS = [
  'Undecodable',
  'UnknownType',
  'OtherType',
  'StampTooFarAhead',
] as const
/** Why changes from elsewhere were not (or not all) taken. */
export type RefusalReason = (typeof REFUSAL_REASONS)[number]

export function isRefusal(outcome: MergeOutcome): outcome is RefusalReason {
  return (REFUSAL_REASONS as readonly string[]).includes(outcome)
}

export interface Changes {
  readonly state: Uint8Array
  /** See `LayoutWriter`. */
  readonly layout?: Uint8Array | undefined
  readonly upTo: number
}

export interface TableSettings {
  readonly messageBytesMax: number
  readonly valueBytesMax: number
  readonly keysMax: number
  readonly types: readonly CrdtType<Crdt>[]
}

/**
 * All values of this node, by key, with digests over all of them. The one owner of the values:
 * everybody else reads.
 *
 * A deleted key stays deleted: the entry remains without its value, and whatever arrives for it is
 * answered with the deletion, until all members know of it (see `Housekeeping`). A key keeps the type
 * under which it was first seen here.
 */
export class ReplicaTable {
  readonly #entries = new Map<string, Entry>()
  readonly #tree = new KeyTree(this.#entries)
  readonly #unhashed = new Set<Entry>()
  readonly #deleted = new Set<Entry>()
  /** Names of deleted keys that this node may not use again yet. */
  readonly #retired = new Set<string>()
  readonly #types = new Map<string, CrdtType<Crdt>>()
  readonly #replica: Replica & { eventsUsed: number }
  readonly #onChange: (entry: Entry, since: number) => void
  readonly #bytesMax: number
  readonly #keysMax: number
  readonly #writer = new LayoutWriter(4_096)
  /** When changes from elsewhere last came in, on the monotonic clock. */
  mergedAt: number = -Infinity
  readonly #audit: ValueAudit | undefined
  readonly #auditBudget = new AuditBudget()
  /** The key and the time of the running update. */
  #updating: Entry | undefined
  #updatingAt = 0
  #refusedStamps = 0
  #comparedSinceWallMs = 0
  /** Whether this node stores a key. */
  isDurable: (name: string) => boolean = () => false
  /** Called when the program or an edge feed encodes a value of an `OR` type, or merges a state into one. */
  onProgramCopy: () => void = () => {}
  /** Called when a write or merge finds that the value was changed outside an update. */
  onOutsideChange: (entry: Entry) => void = () => {}
  /** Of the counters that recovery has set aside and not decided on. */
  readonly livesAside: Map<string, CounterLife> = new Map()

  /** `onChange`: called after an entry changed, with its change number before. */
  constructor(
    replica: Replica,
    settings: TableSettings,
    onChange: (entry: Entry, since: number) => void,
    audit?: ValueAudit,
  ) {
    this.#audit = audit
    this.#replica = {
      id: replica.id,
      eventsUsed: 0,
      valueBytesMax: settings.valueBytesMax,
      written: (value) => {
        const entry = this.#updating
        if (entry !== undefined && this.#auditBudget.admits(entry, this.#updatingAt))
          audit?.check('replicated', entry.name, value)
      },
      merging: () => this.#updating && this.onProgramCopy(),
      copying: (writer) => writer === this.#writer || this.onProgramCopy(),
      stamp: () => replica.stamp(),
      observe: (stamp) => {
        const isFine = replica.observe(stamp)
        if (!isFine) this.#refusedStamps++
        return isFine
      },
    }
    this.#bytesMax = settings.messageBytesMax
    this.#keysMax = settings.keysMax
    this.#onChange = onChange
    for (const type of settings.types) this.#types.set(type.typeName, type)
  }

  get size(): number {
    return this.#entries.size
  }

  /** No new key may be made here. What others have made is taken all the same, or replicas would differ. */
  get isFull(): boolean {
    return this.#entries.size >= this.#keysMax
  }

  get entries(): Iterable<Entry> {
    return this.#entries.values()
  }

  /** Includes the deleted keys. */
  get allNames(): readonly string[] {
    return [...this.#entries.keys()]
  }

  /** Names of all keys that are not deleted. */
  *names(): Generator<string> {
    for (const entry of this.#entries.values()) if (!entry.isDeleted) yield entry.name
  }

  /** Digests over all keys as they are now. Hashing waits until somebody asks, so that hot keys are hashed once. */
  get tree(): DigestTree<Entry> {
    for (const entry of this.#unhashed) {
      const { digest } = entry
      const { high, low } = isSameDigest(digest, NO_CONTENT)
        ? NO_CONTENT
        : contribution(entry.id, digest)
      this.#tree.update(entry, high | 0, low | 0)
    }
    this.#unhashed.clear()
    return this.#tree
  }

  find(name: string): Entry | undefined {
    return this.#entries.get(name)
  }

  /** The entry of `key`; KEY_HAS_OTHER_TYPE when the name is in use for another type. */
  entryOf(key: AnyKey): Entry | undefined {
    const entry = this.#entries.get(key.name)
    const type = entry?.type
    if (type === undefined || type.typeName === key.type.typeName) return entry
    throw new ReplicatorError(
      'KEY_HAS_OTHER_TYPE',
      `${key.name} is a ${type.typeName}, not a ${key.type.typeName}; give one of the two another name`,
    )
  }

  /** Has `modify` change the value. What it changed stays, also when it throws afterwards. False: the key is deleted. */
  update(key: AnyKey, modify: (value: never) => unknown, now: number): boolean {
    let entry = this.entryOf(key)
    if (entry?.isDeleted === true || this.#retired.has(key.name)) return false
    this.#types.set(key.type.typeName, key.type)
    const isNew = entry === undefined
    entry ??= this.#newEntry(key.name, key.type)
    const { value } = entry
    const from = entry.changes
    const outer = this.#updating
    this.#updating = entry
    this.#updatingAt = now
    try {
      modify(value as never)
    } finally {
      this.#updating = outer
      if (entry.changes > from) {
        if (isNew) this.#add(entry)
        entry.life?.written()
        this.#changed(entry, from, now)
      } else if (!isNew) {
        // `forgetTombstones` changes the digest, and counts as no change.
        this.#unhashed.add(entry)
      }
    }
    return true
  }

  /** Deletes the key; `deletedAt`: see `Entry`. Undefined when it was deleted before. */
  delete(name: string, now: number, deletedAt: number = 0): Entry | undefined {
    if (this.#retired.has(name)) return undefined
    let entry = this.#entries.get(name)
    if (entry === undefined) {
      entry = new Entry(name, undefined, undefined)
      this.#add(entry)
    } else if (entry.isDeleted) return undefined
    const from = entry.changes
    entry.delete(deletedAt)
    this.#deleted.add(entry)
    this.#changed(entry, from, now)
    return entry
  }

  /** Another node has known of the deletion since `at`, on the monotonic clock. */
  deletedSince(name: string, at: number): void {
    const entry = this.#entries.get(name)
    if (entry?.isDeleted === true) entry.changedAt = Math.min(entry.changedAt, at)
  }

  /** Keys that were deleted and are remembered, oldest deletion first. */
  get deleted(): Iterable<Entry> {
    return this.#deleted
  }

  /** Names that are forgotten but not free yet. */
  get retired(): ReadonlySet<string> {
    return this.#retired
  }

  /**
   * Forgets the deletion: from now on a value that comes from elsewhere is a new one. This node makes
   * none before `release`.
   */
  retire(name: string): void {
    const entry = this.#entries.get(name)
    if (entry?.isDeleted === false) return
    this.#retired.add(name)
    if (entry !== undefined) this.#drop(entry)
  }

  /** Drops a key that nobody uses any more, as if it had never been there. */
  expire(entry: Entry): void {
    const from = entry.changes
    entry.delete('Expired')
    this.#drop(entry)
    this.#onChange(entry, from)
  }

  /** Removes an entry and leaves it its value. Nobody is told. */
  take(name: string): Entry | undefined {
    const entry = this.#entries.get(name)
    if (entry !== undefined) this.#drop(entry)
    return entry
  }

  /** The name can be used like any other. */
  release(name: string): void {
    this.#retired.delete(name)
  }

  /** Takes changes that another replica sent. Bad ones change nothing, or as little as the value's type allows. */
  merge(
    name: string,
    typeName: string,
    state: Uint8Array,
    now: number,
    layout?: Uint8Array,
    isStored: boolean = false,
  ): MergeOutcome {
    let entry = this.#entries.get(name)
    if (entry?.isDeleted === true) return 'Deleted'
    const isNew = entry === undefined
    if (entry === undefined) {
      const type = this.#types.get(typeName) ?? findCrdtType(typeName)
      if (type === undefined) return 'UnknownType'
      entry = this.#newEntry(name, type)
    } else if (entry.type?.typeName !== typeName) return 'OtherType'
    const from = entry.changes
    const refusedStamps = this.#refusedStamps
    let isFine = true
    try {
      const reader = new LayoutReader(state, layout)
      if (entry.life !== undefined && layout?.length) entry.life.merge(reader, layout, isStored)
      else entry.value?.merge(reader)
      isFine = reader.remaining === 0
    } catch {
      isFine = false
    }
    const hasChanged = entry.changes > from
    if (hasChanged) {
      this.mergedAt = now
      if (isNew) this.#add(entry)
      this.#changed(entry, from, now)
    }
    if (!isFine) return 'Undecodable'
    if (this.#refusedStamps > refusedStamps) return 'StampTooFarAhead'
    return hasChanged ? 'Changed' : 'Same'
  }

  /** Whether all that `state` says is known here, if only as deleted. False when it cannot be read. */
  includes(name: string, typeName: string, state: Uint8Array): boolean {
    const entry = this.#entries.get(name)
    if (entry?.type?.typeName !== typeName) return entry?.isDeleted === true
    const other = entry.type.create(this.#replica)
    try {
      other.merge(new ByteReader(state))
    } catch {
      return false
    }
    return entry.value?.includes(other) ?? true
  }

  /** The changes after `from`, oldest first, as many as fit into a message; `upTo`: how far they go. */
  changesOf(entry: Entry, from: number, bytesMax: number = this.#bytesMax): Changes {
    const { value } = entry
    if (value === undefined) return { state: NO_BYTES, upTo: entry.changes }
    const writer = this.#writer
    writer.reset()
    const upTo = value.writeChanges(writer, from, bytesMax)
    let layout = entry.life?.layout(from) ?? writer.layout()
    if (layout.length > LAYOUT_BYTES_MAX) {
      // Fewer entries may fit. A state far beyond `bytesMax` is a single entry already.
      if (writer.length < 2 * bytesMax) return this.changesOf(entry, from, writer.length >> 2)
      const lost =
        'order, undefined properties and the class of Buffers are dropped; split the value'
      this.#audit?.report('replicated', entry.name, lost)
      layout = NO_BYTES
    }
    // What stands still though there is something left would be sent for ever.
    return {
      state: writer.finish(),
      layout,
      upTo: upTo > from ? upTo : value.changes,
    }
  }

  /** The encoded state of a key, for a caller that only measures it. Unlike `encodeState`, it counts as no copy. */
  inspect(name: string): Uint8Array {
    this.#writer.reset()
    this.#entries.get(name)?.value?.writeState(this.#writer)
    return this.#writer.finish()
  }

  /** See `Crdt`. */
  compareRemovalsSince(wallMs: number): void {
    if (wallMs === this.#comparedSinceWallMs) return
    this.#comparedSinceWallMs = wallMs
    for (const entry of this.#entries.values()) {
      if (entry.value?.compareRemovalsSince === undefined) continue
      entry.value.compareRemovalsSince(wallMs)
      this.#unhashed.add(entry)
    }
  }

  /** The value has forgotten a replica, without counting it as a change. */
  hasForgotten(entry: Entry): void {
    entry.weight = entry.changes
    this.#unhashed.add(entry)
  }

  /** Drops what values keep of removals before the wall-clock time `beforeMs`; returns how many. */
  collect(beforeMs: number): number {
    let collected = 0
    for (const { value } of this.#entries.values()) {
      collected += value?.forgetTombstones?.(beforeMs) ?? 0
    }
    return collected
  }

  #newEntry(name: string, type: CrdtType<Crdt>): Entry {
    const value = type.create(this.#replica)
    value.compareRemovalsSince?.(this.#comparedSinceWallMs)
    const entry = new Entry(name, type, value)
    entry.weight = entry.changes
    if (this.isDurable(name))
      entry.life = CounterLife.of(value, this.#replica, this.livesAside.get(name))
    return entry
  }

  #drop(entry: Entry): void {
    // Each event was a change. One sum for all keys needs no memory of those that are gone.
    this.#replica.eventsUsed += entry.changes
    this.#entries.delete(entry.name)
    this.#deleted.delete(entry)
    this.#unhashed.delete(entry)
    this.#tree.remove(entry)
  }

  #add(entry: Entry): void {
    this.#retired.delete(entry.name)
    this.#entries.set(entry.name, entry)
    this.#tree.add(entry)
  }

  #changed(entry: Entry, since: number, now: number): void {
    if (since > entry.weight && this.#updating === undefined) this.onOutsideChange(entry)
    entry.changedAt = now
    entry.weight = entry.changes
    this.#unhashed.add(entry)
    this.#onChange(entry, since)
  }
}

/** Digests over keys. */
class KeyTree extends DigestTree<Entry> {
  readonly #entries: ReadonlyMap<string, Entry>

  constructor(entries: ReadonlyMap<string, Entry>) {
    super()
    this.#entries = entries
  }

  protected override all(): Iterable<Entry> {
    return this.#entries.values()
  }

  protected override idOf({ id }: Entry): Digest {
    return id
  }
}

/** The digest of a value, or a table, without content. */
export const NO_CONTENT: Digest = { high: 0, low: 0 }
const DELETED: Digest = { high: 0xdead, low: 0xdead }
/** With the largest state, this still fits in a frame. */
const LAYOUT_BYTES_MAX = 2 * 1_024 * 1_024
const NO_BYTES = new Uint8Array()

/** A key's name as two words, so that keys do not take each other's place: FNV-1a over code units with two starts, mixed at the end. */
export function hashName(name: string): Digest {
  let high = 0x811c9dc5
  let low = 0x9e3779b9
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i)
    high = Math.imul(high ^ code, 0x01000193)
    low = Math.imul(low ^ code, 0x85ebca6b)
  }
  return { high: mixed(high ^ name.length), low: mixed(low + name.length) }
}

/** What a key with this content contributes. Depends on both, so that contents cannot swap places unseen. */
export function contribution(name: Digest, content: Digest): Digest {
  return {
    high: mixed((name.high ^ content.high) + Math.imul(content.low, 0x27d4eb2f)),
    low: mixed((name.low ^ content.low) + Math.imul(content.high, 0x165667b1)),
  }
}

/** Spreads every bit over the whole word (the finish of MurmurHash3). */
function mixed(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
