import {
  type Counts,
  type Crdt,
  encodeState,
  type GCounter,
  mergeState,
  type Replica,
} from '@troupe/crdt'
import { ByteReader, type Codec, list, map, optional, record } from '@troupe/crdt/wire'
import { frozen, LayoutReader, LayoutWriter } from '@troupe/crdt/spi'
import type { AnyKey } from '@troupe/replicator/keys'
import {
  checkOf,
  type Cursor,
  cursorCodec,
  type Delta,
  exceeds,
  idCodec,
  nameCodec,
  replicaIdOf,
  stateCodec,
  ZERO,
} from '../protocol.ts'
import { type Slot, unconfirmed } from './ledger.ts'

export interface Cached {
  readonly typeName: string
  readonly state: Uint8Array | undefined
  readonly cursor: Cursor | undefined
  readonly covered: readonly string[]
}

export const cacheCodec: Codec<ReadonlyMap<string, Cached>> = map(
  nameCodec,
  record<Cached>({
    typeName: idCodec,
    state: optional(stateCodec),
    cursor: optional(cursorCodec),
    covered: list(idCodec, { max: Infinity }),
  }),
  { max: Infinity },
)

/**
 * An edge client's copy of one replicated key, plus the client's own counts. Nodes forget old removals and departed
 * replicas, so merging a stale copy could restore removed data. The copy is therefore never uploaded, and a node's
 * snapshot replaces it.
 */
export class Mirror {
  readonly key: AnyKey
  cursor: Cursor | undefined
  /** Increases whenever `value` changes. */
  version = 0
  #copy: Crdt | undefined
  #snapshot: Crdt | undefined
  /** The last argument of `setOwn`. */
  #slots: readonly Slot[] = []
  #own: readonly (Slot & { readonly replica: string })[] = []
  /** This client's replica ids that `#copy` should contain. If an id is missing, the cluster has dropped its counts. */
  #covered: readonly string[] = []
  #confirmedAtOpen: readonly string[] = []
  /** This client's counts that `#copy` does not include yet. */
  #ahead: readonly (readonly [replica: string, counts: Counts])[] = []
  #merged: GCounter | undefined

  constructor(key: AnyKey, cached: Cached | undefined) {
    this.key = key
    if (cached?.typeName !== key.type.typeName) return
    this.cursor = cached.cursor
    this.#covered = cached.covered
    if (cached.state) this.#merge((this.#copy = key.type.create(READER)), cached.state)
  }

  get hasCopy(): boolean {
    return this.#copy !== undefined
  }

  get value(): Crdt | undefined {
    if (this.#ahead.length === 0) return this.#copy
    if (this.#merged === undefined) {
      this.#merged = this.key.type.create(READER) as GCounter
      if (this.#copy) mergeState(this.#merged, encodeState(this.#copy))
      for (const [replica, counts] of this.#ahead) this.#merged.mergeCounts(replica, counts)
    }
    return this.#merged
  }

  toCached(): Cached {
    const writer = new LayoutWriter()
    this.#copy?.writeState(writer)
    writer.raw(writer.layout())
    const state = this.#copy && writer.finish()
    return { typeName: this.key.type.typeName, state, cursor: this.cursor, covered: this.#covered }
  }

  setOwn(slots: readonly Slot[]): void {
    // Each update of any key calls this on every mirror.
    if (slots.length === this.#slots.length && slots.every((slot, i) => slot === this.#slots[i]))
      return
    this.#slots = slots
    const known = new Map(this.#own.map(({ secret, replica }) => [secret, replica]))
    this.#own = slots
      .filter(({ name, typeName }) => name === this.key.name && typeName === this.key.type.typeName)
      .map((slot) => ({ ...slot, replica: known.get(slot.secret) ?? replicaIdOf(slot.secret) }))
    this.#refresh(false)
  }

  /**
   * Notes which of this client's replica ids have confirmed counts. Call it before subscribing. Confirmed counts are
   * stored on a majority of nodes, and a subscription starts with a majority read. So if the downloaded counter lacks a
   * noted id, the cluster has dropped that id's counts.
   */
  open(): void {
    this.#snapshot = undefined
    this.#confirmedAtOpen = this.#own
      .filter(({ confirmed }) => exceeds(confirmed, ZERO))
      .map(({ replica }) => replica)
  }

  /** Returns false if the copy has diverged and needs a snapshot. */
  apply({ isReset, state, end }: Delta): boolean {
    if (isReset) this.#snapshot = this.key.type.create(READER)
    const snapshot = this.#snapshot
    const target = snapshot ?? this.#copy
    const isChanged = target !== undefined && state.length > 0 && this.#merge(target, state)
    if (snapshot === undefined) {
      if (target === undefined || (end && checkOf(target) !== end.check)) {
        this.cursor = undefined
        return false
      }
      if (end) this.#caughtUp(target, end.cursor, isChanged)
      else this.#refresh(isChanged)
    } else if (end) this.#caughtUp(snapshot, end.cursor, true)
    return true
  }

  clear(): void {
    this.#caughtUp(undefined, undefined, this.#copy !== undefined)
  }

  /**
   * Merges `bytes`: an encoded CRDT state, followed by layout details such as property order. A first decoding pass
   * finds where the state ends.
   */
  #merge(target: Crdt, bytes: Uint8Array): boolean {
    const reader = new ByteReader(bytes)
    this.key.type.create(READER).merge(reader)
    return target.merge(new LayoutReader(bytes, bytes.subarray(reader.position)))
  }

  #caughtUp(copy: Crdt | undefined, cursor: Cursor | undefined, isChanged: boolean): void {
    this.#copy = copy
    this.#snapshot = undefined
    this.cursor = cursor
    this.#covered = [...this.#covered, ...this.#confirmedAtOpen]
    this.#refresh(isChanged)
  }

  #refresh(isCopyChanged: boolean): void {
    const covered: string[] = []
    const ahead: [string, Counts][] = []
    for (const slot of this.#own) {
      const held = (this.#copy as GCounter | undefined)?.countsOf(slot.replica) ?? ZERO
      const isHeld = exceeds(held, ZERO)
      const isDropped = !isHeld && this.#covered.includes(slot.replica)
      if (isHeld || isDropped) covered.push(slot.replica)
      const counts = isDropped ? unconfirmed(slot) : slot.total
      if (exceeds(counts, held)) ahead.push([slot.replica, counts])
    }
    this.#covered = covered
    if (!isCopyChanged && JSON.stringify(ahead) === JSON.stringify(this.#ahead)) return
    this.#ahead = ahead
    this.#merged = undefined
    this.version++
  }
}

/**
 * The CRDT replica context for local copies. It accepts every timestamp, because nodes have already checked them and
 * device clocks are unreliable.
 */
export const READER: Replica = {
  id: 'edge',
  stamp: () => ({ wallMs: 0, counter: 0, replica: 'edge' }),
  observe: () => true,
  // A reader's change would be saved with the copy, and no delta would repair it.
  lend: ({ value }) => frozen(value),
}
