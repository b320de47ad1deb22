/** Finds the type of a CRDT that arrives from another node or from a store. */
import type { ActorSystem } from '@troupe/actor'
import { type Crdt, type CrdtType, crdtTypeNamed } from '@troupe/crdt'
import { keyTypes } from '@troupe/crdt/spi'

/** By system: the types in its replicator's setting `types`. */
export const listedTypes: WeakMap<ActorSystem, readonly CrdtType<Crdt>[]> = new WeakMap()

/** Returns the built-in type of that name, or else the one that `system` lists, or else that of a key. */
export function findCrdtType(typeName: string, system?: ActorSystem): CrdtType<Crdt> | undefined {
  const listed = system && listedTypes.get(system)?.find((type) => type.typeName === typeName)
  return crdtTypeNamed(typeName) ?? listed ?? keyTypes.get(typeName)
}
