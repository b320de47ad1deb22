import type { Crdt, CrdtType, Digest, Digests, RecordSample, Replica } from './crdt.ts'
import { CrdtError } from './errors.ts'
import type { Dot } from './internal/author.ts'
import { compareByContent } from './internal/content.ts'
import { DotStore } from './internal/dot-store.ts'
import type { Path } from './internal/dot-wire.ts'
import type { ByteReader } from './wire/byte-reader.ts'
import type { ByteWriter } from './wire/byte-writer.ts'

/** The dots that can hold the application's objects. */
export let dotsIn: (value: Dotted) => Iterable<Dot>
export let spentIn: (value: Dotted) => readonly string[]

/**
 * A value in which a removal undoes what it has seen, and nothing that is written at the same time: a
 * way to read a store of dots. So it can also be a part of a map: then it shares the store with the map,
 * and its changes, digest and bytes are those of the map.
 */
export abstract class Dotted implements Crdt {
  abstract readonly typeName: string
  readonly #store: DotStore
  /** The keys under which it stands; none for a value of its own. */
  readonly #path: Path
  readonly #place: Place | undefined

  static {
    dotsIn = (value) => (value.counts ? [] : value.store.walk())
    spentIn = (value) => value.store.spentReplicas()
  }

  protected constructor(replica: Replica) {
    compareByContent(this)
    if (replica instanceof Place) {
      this.#place = replica
      this.#store = replica.store
      this.#path = replica.path
      return
    }
    this.#path = []
    this.#store = new DotStore(replica, {
      accepts: (path, value) => this.accepts(path, 0, value),
      added: (dot) => this.partAt(dot.path, 0).added(dot),
      removed: (dot) => {
        this.partAt(dot.path, 0).removed(dot)
        this.tidy(dot.path, 0)
      },
    })
  }

  protected get store(): DotStore {
    return this.#store
  }

  protected get path(): Path {
    return this.#path
  }

  /** The number of the latest change; 0 at first. */
  get changes(): number {
    return this.store.changes
  }

  /** Equal for equal content. */
  get digest(): Digest {
    return this.store.digest
  }

  get entryDigests(): Digests {
    return this.store.entryDigests
  }

  renew(ids: readonly Digest[]): void {
    this.store.renew(ids)
  }

  renewRemovals(): void {
    this.store.renewRemovals()
  }

  compactRemovals(): boolean {
    return this.store.compactRemovals()
  }

  nameRemovalsSince(since: number): void {
    this.store.nameRemovalsSince(since)
  }

  writeChanges(writer: ByteWriter, since: number, bytesMax: number): number {
    return this.store.writeChanges(writer, since, bytesMax)
  }

  writeState(writer: ByteWriter): void {
    this.store.writeState(writer)
  }

  merge(reader: ByteReader): boolean {
    return this.store.merge(reader)
  }

  includes(other: this): boolean {
    return this.store.includes(other.store)
  }

  sample(): RecordSample {
    return this.store.sample(0)
  }

  activeReplicas(): readonly string[] {
    return this.store.activeReplicas()
  }

  prune(gone: string, into: string): boolean {
    if (!this.counts || this.#place !== undefined || !this.store.isMe(into) || gone === into) {
      return false
    }
    const before = this.changes
    for (const { path } of this.store.liveOf(gone)) this.partAt(path, 0).takeOver(gone)
    return this.changes > before
  }

  forget(gone: string): boolean {
    let hasForgotten = this.store.forget(gone)
    if (!this.counts || this.store.liveOf(gone).length > 0) return hasForgotten
    for (const { path, value, isLive } of this.store.changedSince(0)) {
      if (!isLive || typeof value === 'number') continue
      hasForgotten = this.partAt(path, 0).absorb(gone) || hasForgotten
    }
    return hasForgotten
  }

  abstract changedSince(since: number): Iterable<unknown>

  abstract toJSON(): unknown

  /** Throws when this is a part of a map and nobody is updating it. */
  protected checkOpen(): void {
    if (this.#place?.isOpen === false) {
      throw new CrdtError(
        'PART_OUTSIDE_UPDATE',
        'a CRDT nested in a map can only be changed inside the callback of map.update()',
      )
    }
  }

  /** Whether it counts, or has parts that do: then something is kept for each replica, and can be taken over. */
  protected get counts(): boolean {
    return false
  }

  /** Has this replica count what `gone` has counted in this very part. */
  protected takeOver(_gone: string): void {}

  /** Nobody need know any more what was taken over from `gone` in this very part. True when that was known. */
  protected absorb(_gone: string): boolean {
    return false
  }

  /** True when nothing is left of it, and a map can do without. */
  protected abstract get isBlank(): boolean

  /** Whether `value`, added to the part that is at `path` from its key `depth` on, makes sense. */
  protected abstract accepts(path: Path, depth: number, value: unknown): boolean

  /** The part at `path` from its key `depth` on; made if need be. */
  protected partAt(_path: Path, _depth: number): DottedPart {
    return this as unknown as DottedPart
  }

  /** Drops parts at `path` that are blank. */
  protected tidy(_path: Path, _depth: number): void {}

  /** Another replica has added something to this very part. */
  protected abstract added(dot: Dot): void

  /** Another replica has removed it. */
  protected abstract removed(dot: Dot): void

  /** Removes all that is in it now. */
  protected abstract wipe(): void
}

/** What maps and the store know of their parts, and users need not. */
export interface DottedPart {
  readonly isBlank: boolean
  readonly counts: boolean
  takeOver(gone: string): void
  absorb(gone: string): boolean
  accepts(path: Path, depth: number, value: unknown): boolean
  partAt(path: Path, depth: number): DottedPart
  tidy(path: Path, depth: number): void
  added(dot: Dot): void
  removed(dot: Dot): void
  wipe(): void
}

/** What the value is for the map it stands in. */
export function partOf(value: Dotted): DottedPart {
  return value as unknown as DottedPart
}

/** Where in a map a value stands. Types take it for the replica that writes, and so need not know. */
export class Place implements Replica {
  readonly id = 'part'
  readonly store: DotStore
  readonly path: Path
  /** Whether the map is being updated here. */
  isOpen = false

  constructor(store: DotStore, path: Path) {
    this.store = store
    this.path = path
  }

  stamp(): never {
    throw new TypeError('a CRDT nested in a map cannot create timestamps')
  }

  observe(): boolean {
    return true
  }
}

/** A type whose values can stand in maps. */
export type DottedType<V extends Dotted> = CrdtType<V>
