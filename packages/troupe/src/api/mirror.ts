import type { ActorSystem } from '@troupe/actor'
import type { MaxRegister, ReadonlyLWWMap, ReadonlyMaxRegister } from '@troupe/crdt'
import { VersionedMap } from '@troupe/crdt/spi'
import type { DistributedData, Key, ReadonlyKey, WriteConsistency } from '@troupe/replicator'
import { MIRROR_PREFIX } from '@troupe/replicator/spi'

/**
 * A replicated map from entity ids to values, which Troupe keeps equal to the stored states of one entity type. Read it
 * with `data.read` or `data.subscribe`. Create it with {@link mirror}.
 */
export interface Mirror<in State, out Value> extends ReadonlyKey<ReadonlyLWWMap<string, Value>> {
  /** Returns an entity's entry, or undefined for none. */
  readonly entryOf: (state: State, id: string) => Value | undefined
  /**
   * Copies an entity's stored state to this node's replica. Resolves with whether as many replicas have that entry, or a
   * later one, as `consistency` requires. Rejects if the store cannot be read, or if the entry cannot be computed.
   *
   * `where` is a node, an actor's context, a task, or the `self` of another entity.
   *
   * @example
   * ```ts
   * await node.client.lot('vase').close()
   * await Prices.sync(node, 'vase', { consistency: writeMajority() })
   * ```
   */
  sync(
    where: { readonly system: ActorSystem } | { readonly deps: unknown },
    id: string,
    options?: MirrorSyncOptions,
  ): Promise<boolean>
}

/** The options of {@link Mirror.sync}. */
export interface MirrorSyncOptions {
  /** How many replicas must have the entry. Default: `writeLocal`, which is this node's alone. */
  readonly consistency?: WriteConsistency
}

/** A mirror as the replicator reads it. The public type hides `type`, so that no update of it compiles. */
export type AnyMirror = Mirror<unknown, unknown> & {
  readonly type: typeof VersionedMap
  /** Is odd while the map lacks entries for want of room. A node that leaves one out raises it, and so does a full scan. */
  readonly overfullKey: Key<MaxRegister, ReadonlyMaxRegister>
}

export function isOverfull(
  { overfullKey }: Pick<AnyMirror, 'overfullKey'>,
  data: DistributedData,
): boolean {
  return (data.read(overfullKey)?.value ?? 0) % 2 === 1
}

export function isMirror(value: unknown): value is AnyMirror {
  return (value as Partial<AnyMirror> | undefined)?.type === VersionedMap
}

/** Returns the name that the app has given, without the prefix of its key. */
export function nameOfMirror({ name }: { readonly name: string }): string {
  return name.slice(MIRROR_PREFIX.length)
}

/** One node's implementation of `Mirror.sync`, which its `Directory` returns for a mirror. */
export type MirrorSync = (id: string, options: MirrorSyncOptions, where: object) => Promise<boolean>
