/** Brings a stored record to the version of its entity type. */
import type { Stored } from '@troupe/persistence'
import type { CrashGuard } from '../crash-guard/guard.ts'
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { decode, encode, STATE_BYTES_MAX } from '../values.ts'
import { digest } from '../record/protocol.ts'
import { decodeRecord } from '../record/record.ts'
import type { Upgraded } from '../record/loaded-record.ts'

/**
 * Returns the function that decodes `stored` and migrates its state. That function throws if the same `migrate` has
 * blocked or ended a node with this entity. Rejects if the store cannot be read.
 */
export async function upgraderOf(
  guard: CrashGuard,
  definition: Definition,
  stored: Stored,
  id: string,
): Promise<() => Upgraded> {
  const run = (): Upgraded => upgrade(definition, stored, id)
  if (stored.version >= definition.version) return run
  const attemptId = `${definition.version}/${digest(String(definition.migrate))}`
  const execution = { entity: id, name: 'migrate', attemptId, isRetry: false }
  const blame = await guard.blame(execution)
  return () => {
    if (blame === undefined) return guard.run(execution, run)
    throw new Error(`migrate ${blame.reason}; change that function, or raise the version`)
  }
}

function upgrade(definition: Definition, stored: Stored, id: string): Upgraded {
  const { version, migrate } = definition
  if (stored.version > version) {
    throw new TroupeError(
      'STATE_TOO_NEW',
      `${id} is stored in version ${stored.version}, and this node runs version ${version}; the state is untouched. Deploy the newer release`,
    )
  }
  const record = decodeRecord(stored, id)
  if (stored.version === version || record.state === undefined) return record
  const state = migrate?.(decode(record.state), stored.version)
  if (state === undefined) throw new Error(`migrate returned nothing for version ${stored.version}`)
  const unmigrated = { state: record.state, version: stored.version }
  return { ...record, state: encode(state, 'migrated state', STATE_BYTES_MAX), unmigrated }
}
