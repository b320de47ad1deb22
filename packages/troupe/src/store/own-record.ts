/**
 * Small JSON records that Troupe keeps in the entity store, so that they share its backups and exports. They have no
 * tag, and no entity type can have their prefix.
 */
import type { PersistenceStore } from '@troupe/persistence'

export const OWN_PREFIX = '$troupe|'

export interface OwnRecord {
  /** The stored text. Undefined if the record was never written. */
  readonly text: string | undefined
  /** Rises with each write. */
  readonly revision: number
  /** Stores `text`, unless another node has written since the load. Resolves with whether `text` is stored. */
  replace(text: string): Promise<boolean>
}

/** `version` is the format that `replace` writes. */
export async function loadOwnRecord(
  store: Pick<PersistenceStore, 'load' | 'write'>,
  name: string,
  version: number,
): Promise<OwnRecord> {
  const id = OWN_PREFIX + name
  const loaded = await store.load(id, 0)
  if (loaded.type !== 'Loaded') throw new Error(`the load of ${id} was ${loaded.type}`)
  const known = loaded.state && Buffer.from(loaded.state.bytes).toString()
  return {
    text: known,
    revision: loaded.revision,
    async replace(text) {
      if (text === known) return true
      const state = { bytes: Buffer.from(text), version }
      const write = { id, epoch: 0, after: loaded.revision, events: [], forgetUpTo: 0, tags: [] }
      const outcome = await store.write({ ...write, state })
      if (outcome.type === 'Written' || outcome.type === 'Conflict')
        return outcome.type === 'Written'
      const reason = outcome.type === 'Refused' ? `: ${outcome.reason}` : ''
      throw new Error(`the write of ${id} was ${outcome.type}${reason}`)
    },
  }
}
