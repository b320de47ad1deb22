/** Finds the type of a CRDT that arrives from another node or from a store. */
import type { ActorSystem } from '@troupe/actor'
import { type Crdt, type CrdtType, crdtTypeNamed } from '@troupe/crdt'
import { keyTypes } from '@troupe/crdt/spi'

/** The replicator's `types` setting for each system. */
export const listedTypes: WeakMap<ActorSystem, readonly CrdtType<Crdt>[]> = new WeakMap()

/**
 * Finds a CRDT type by name: among the built-in types, then those that `system` lists, then those registered by keys.
 */
export function findCrdtType(typeName: string, system?: ActorSystem): CrdtType<Crdt> | undefined {
  const listed = system && listedTypes.get(system)?.find((type) => type.typeName === typeName)
  return crdtTypeNamed(typeName) ?? listed ?? keyTypes.get(typeName)
}
