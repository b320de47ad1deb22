/** The owner's side of an index fill and of `troupe backfill`: a write that no method has caused. */
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { toFailure } from '../record/failure.ts'
import { storedName } from '../record/index-entries.ts'
import { busy, type Command, digest, NOTHING, type Reply } from '../record/protocol.ts'
import type { StoredEntity } from './stored-entity.ts'

/** A result means that the store has seen a write after which the entity is not missing from the index. */
export async function writeEntries(
  entity: StoredEntity,
  { index, storesMigration }: Command & { readonly type: 'Index' },
): Promise<Reply> {
  const { definition } = entity.owner
  if (![...definition.indexes.keys()].some((name) => storedName(definition, name) === index))
    return busy('its node does not declare the index')
  return await write(entity, storesMigration, index)
}

/** A result means that the store holds the state as migrated and with its defaults, or that there is no state. */
export async function writeUpgraded(entity: StoredEntity, shape: string): Promise<Reply> {
  const { definition, environment } = entity.owner
  if (shape !== shapeOf(definition)) {
    const message = `nothing was changed, because ${entity.storeId} runs on node ${environment.name}, whose release has another version or other defaults; finish the deploy first`
    return toFailure(new TroupeError('REPAIR_REFUSED', message))
  }
  if (entity.record.state === undefined) return (await entity.durable()) ?? NOTHING
  return await write(entity, true)
}

/** Differs between two releases of a type that would store a state with different fields. */
export function shapeOf({ version, defaults }: Definition): string {
  return digest(JSON.stringify([version, defaults.fields.map(([name]) => name).sort()]))
}

/** Fails if the write would leave the entity out of `index`, or without one out of any index. */
async function write(
  entity: StoredEntity,
  storesMigration: boolean,
  index?: string,
): Promise<Reply> {
  const { definition, environment } = entity.owner
  // A fill repeats its request on every new owner, so a function that blocks would end node after node.
  const attemptId = digest([...definition.indexes.values()].join())
  const execution = { entity: entity.storeId, name: 'indexes', attemptId, isRetry: false }
  const blame = await environment.guard.blame(execution)
  if (blame !== undefined)
    return toFailure(new TroupeError('CALL_ENDS_NODE', `an index function ${blame.reason}`))
  const entries = environment.guard.run(execution, () => entity.record.indexEntries)
  const error = entries?.find(
    (entry) => entry.error && entry.index === (index ?? entry.index),
  )?.error
  if (error !== undefined) return toFailure(error)
  if (storesMigration) entity.record.storeMigratedState()
  entity.changed()
  return (await entity.durable()) ?? NOTHING
}
