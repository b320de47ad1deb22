import { actors } from './actors.ts'
import { crdts } from './crdts.ts'
import { edge } from './edge.ts'
import { entities } from './entities.ts'
import type { Group } from './operation.ts'
import { durableKeys, persistence } from './persistence.ts'
import { replicator } from './replicator.ts'
import { sharding } from './sharding.ts'
import { testKit } from './test-kit.ts'

/** Returns the groups with only the operations whose full name, `GROUP/OPERATION`, contains `filter`. */
export function groupsMatching(filter: string): Group[] {
  return [
    actors,
    ...crdts,
    replicator,
    sharding,
    ...persistence,
    ...durableKeys,
    ...entities,
    edge,
    testKit,
  ]
    .map((group) => ({
      ...group,
      operations: group.operations
        .map((operation) => ({ ...operation, name: `${group.name}/${operation.name}` }))
        .filter(({ name }) => name.includes(filter)),
    }))
    .filter(({ operations }) => operations.length > 0)
}
