/** Stores crash guard incidents. The watchdog thread loads this module and the store driver on demand. */
import { isAbsolute } from 'node:path'
import { FolderRecords } from '../store/coordination/folder-store.ts'
import type { Records } from '../store/coordination/records.ts'
import { CulpritList, keyOf } from './culprit-list.ts'
import type { Culprit } from './culprits.ts'

/** Preloads the store driver without connecting. */
export async function prepare(store: string): Promise<void> {
  await (await recordsAt(store)).close()
}

/** Stores an incident, over a store connection of its own. */
export async function record(
  store: string,
  label: string,
  incident: Omit<Culprit, 'key'>,
): Promise<void> {
  const records = await recordsAt(store)
  try {
    await new CulpritList(records).add({ ...incident, key: keyOf(label) })
  } finally {
    records.close().catch(() => {})
  }
}

/**
 * Opens the store's coordination records. Importing `recordsOf` would load the whole runtime, while an exiting process
 * may be waiting for the write.
 */
async function recordsAt(store: string): Promise<Records> {
  if (isAbsolute(store)) return new FolderRecords(store)
  return new (await import('../store/coordination/postgres-records.ts')).PostgresRecords(
    store,
    false,
  )
}
