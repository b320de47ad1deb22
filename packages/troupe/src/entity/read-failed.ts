import { ActorError } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { PersistenceError } from '@troupe/persistence'
import { TroupeError } from '../errors.ts'

export function readFailed(cause: unknown): never {
  if (cause instanceof TroupeError) throw cause
  if ((cause as { code?: unknown }).code === 'INVALID_ID')
    throw new TroupeError('INVALID_ENTITY_ID', reasonOf(cause), { cause })
  const message = `the store cannot be read; try again, and continue with \`after\`: ${reasonOf(cause)}`
  throw new TroupeError('STORE_UNAVAILABLE', message, { cause })
}

/** Like `readFailed`, but passes on the codes of the persistence layer, such as CIRCUIT_OPEN, as `list` documents. */
export function listFailed(cause: unknown): never {
  if (cause instanceof ActorError || cause instanceof PersistenceError) throw cause
  readFailed(cause)
}
