import type { LWWMap, ReadonlyLWWMap } from 'troupe/crdt'
import {
  LWWMapKey,
  writeLocal,
  type DistributedData,
  type Key,
  type WriteConsistency,
} from 'troupe/replicator'
import type { FlatIndex } from './flat-index.ts'
import type { BucketEdit, Buckets, VersionClock } from './serve-index.ts'
import { bucketOf, mapKey, parseMapKey } from './serve-index.ts'
import type { ServeView } from './serve-view.ts'
import { serveView } from './serve-view.ts'

/** One bucket of one slot. */
export interface BucketName {
  readonly namespace: string
  readonly bucket: number
}

/** Makes the plan of an operation for what one bucket holds at this moment. */
export type PlanFor = (current: Buckets, name: BucketName) => readonly BucketEdit[]

/** How a write of several buckets ended: as badly as the worst of them. */
export type WriteOutcome = 'Written' | 'Unknown' | 'ModifyFailed'

/**
 * The index in the replica: applies plans to buckets, and keeps the flat index equal to what the
 * replica holds, whoever wrote it.
 *
 * A bucket comes into being with its first entry. One that has lost its last stays as an empty map: the
 * name of a deleted key could not be used again at once.
 */
export class IndexReplica {
  readonly #data: DistributedData
  readonly #flat: FlatIndex
  readonly #versions: VersionClock

  constructor(data: DistributedData, flat: FlatIndex, versions: VersionClock) {
    this.#data = data
    this.#flat = flat
    this.#versions = versions
  }

  /** Begins to follow the replica. Returns how to end it. */
  follow(): () => void {
    return this.#data.subscribePrefix<ReadonlyLWWMap<string, ServeView>>(
      '',
      ({ name, value, changed }) => this.#copy(name, value, changed),
      { onDeleted: (name) => void this.#flat.replace(name, []) },
    )
  }

  /** Applies the part of a plan that concerns each bucket, at once; resolves when `consistency` is reached. */
  async write(
    buckets: Iterable<BucketName>,
    planFor: PlanFor,
    consistency: WriteConsistency = writeLocal,
  ): Promise<WriteOutcome> {
    const writes = Array.from(buckets, (name) => {
      const { namespace, bucket } = name
      return this.#data.update(
        keyOf(namespace, bucket),
        (map) => {
          const edit = planFor(new Map([[bucket, map]]), name).find(
            (each) => each.bucket === bucket,
          )
          for (const creativeId of edit?.drops ?? []) map.remove(creativeId)
          for (const view of edit?.upserts ?? []) map.put(view.creativeId, view)
          // What is written here is seen here at once; listeners of the replica hear of it later.
          if (edit !== undefined)
            this.#flat.apply(mapKey(namespace, bucket), edit.upserts, edit.drops)
        },
        { consistency },
      )
    })
    const replies = (await Promise.all(writes)).map(({ type }) => type)
    if (replies.includes('ModifyFailure')) return 'ModifyFailed'
    return replies.includes('UpdateTimeout') ? 'Unknown' : 'Written'
  }

  /** The buckets of a slot that `plan` would change. Most auctions change none. */
  bucketsChangedBy(
    namespace: string,
    plan: (current: Buckets) => readonly BucketEdit[],
  ): BucketName[] {
    const current = new Map<number, Map<string, ServeView>>()
    for (const view of this.#flat.viewsOf(namespace)) {
      const bucket = bucketOf(view.creativeId)
      current.set(
        bucket,
        (current.get(bucket) ?? new Map<string, ServeView>()).set(view.creativeId, view),
      )
    }
    return plan(current).map(({ bucket }) => ({ namespace, bucket }))
  }

  /** Buckets of the given slots with a view that `isMeant`. */
  bucketsWith(isMeant: (view: ServeView) => boolean, namespaces: Iterable<string>): BucketName[] {
    return [...this.versionsOf(isMeant, namespaces).keys()]
  }

  /** The versions in which the given slots show what `isMeant`: by bucket, and there by creative. */
  versionsOf(
    isMeant: (view: ServeView, namespace: string) => boolean,
    namespaces: Iterable<string>,
  ): ReadonlyMap<BucketName, ReadonlyMap<string, number>> {
    const found = new Map<BucketName, Map<string, number>>()
    for (const namespace of namespaces) {
      const names = new Map<number, BucketName>()
      for (const { creativeId, version } of this.#flat
        .viewsOf(namespace)
        .filter((view) => isMeant(view, namespace))) {
        const bucket = bucketOf(creativeId)
        const name = names.get(bucket) ?? { namespace, bucket }
        names.set(bucket, name)
        const versions = found.get(name)
        if (versions === undefined) found.set(name, new Map([[creativeId, version]]))
        else versions.set(creativeId, version)
      }
    }
    return found
  }

  /** Buckets that hold something that has expired, also what the flat index has dropped already. */
  *bucketsToSweep(now: number): Generator<BucketName> {
    for (const name of this.#data.keys()) {
      const parsed = parseMapKey(name)
      if (parsed === undefined) continue
      const held = this.#data.read(keyOf(parsed.namespace, parsed.bucket))
      for (const view of held?.values() ?? []) {
        if (view.expiresAtMs > now) continue
        yield parsed
        break
      }
    }
  }

  #copy(name: string, value: ReadonlyLWWMap<string, ServeView>, changed: Iterable<string>): void {
    if (parseMapKey(name) === undefined) return
    const updated: ServeView[] = []
    const removed: string[] = []
    for (const creativeId of changed) {
      const view = value.get(creativeId)
      if (view === undefined) removed.push(creativeId)
      else {
        updated.push(serveView(view, view.expiresAtMs, view.version))
        this.#versions.observe(view.version)
      }
    }
    this.#flat.apply(name, updated, removed)
  }
}

function keyOf(
  namespace: string,
  bucket: number,
): Key<LWWMap<string, ServeView>, ReadonlyLWWMap<string, ServeView>> {
  return LWWMapKey.create<string, ServeView>(mapKey(namespace, bucket))
}
