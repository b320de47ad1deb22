/** The owner's side of a fill. */
import { TroupeError } from '../../errors.ts'
import { toFailure } from '../../record/failure.ts'
import { busy, type Command, digest, NOTHING, type Reply } from '../../record/protocol.ts'
import type { StoredEntity } from '../stored-entity.ts'
import { storedName } from '../../record/index-entries.ts'

/** A result means that the store has seen a write after which the entity is not missing from the index. */
export async function writeEntries(
  entity: StoredEntity,
  { index, storesMigration }: Command & { readonly type: 'Index' },
): Promise<Reply> {
  const { definition, environment } = entity.owner
  if (![...definition.indexes.keys()].some((name) => storedName(definition, name) === index))
    return busy('its node does not declare the index')
  // A fill repeats its request on every new owner, so a function that blocks would end node after node.
  const attemptId = digest([...definition.indexes.values()].join())
  const execution = { entity: entity.storeId, name: 'indexes', attemptId, isRetry: false }
  const blame = await environment.guard.blame(execution)
  if (blame !== undefined)
    return toFailure(new TroupeError('CALL_ENDS_NODE', `an index function ${blame.reason}`))
  const entries = environment.guard.run(execution, () => entity.record.indexEntries)
  const error = entries?.find((entry) => entry.index === index)?.error
  if (error !== undefined) return toFailure(error)
  if (storesMigration) entity.record.storeMigratedState()
  entity.changed()
  return (await entity.durable()) ?? NOTHING
}
