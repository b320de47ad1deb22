/** Finds the type of a CRDT that arrives from another node or from a store. */
import type { ActorSystem, Extension } from '@troupe/actor'
import { type Crdt, type CrdtType, crdtTypeNamed } from '@troupe/crdt'
import { keyTypes } from '@troupe/crdt/spi'

/** The replicator's `types` setting, which the replicator registers when it starts. */
export const ListedCrdts: Extension<readonly CrdtType<Crdt>[]> = {
  name: 'troupe-listed-crdts',
  create: () => [],
}

/**
 * Finds a CRDT type by name: among the built-in types, then those that `system` lists, then those registered by keys.
 */
export function findCrdtType(typeName: string, system?: ActorSystem): CrdtType<Crdt> | undefined {
  const listed = system?.extension(ListedCrdts).find((type) => type.typeName === typeName)
  return crdtTypeNamed(typeName) ?? listed ?? keyTypes.get(typeName)
}
