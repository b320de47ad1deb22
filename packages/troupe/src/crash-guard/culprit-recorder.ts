/** The watchdog thread loads this module, and with it a store driver, only when it has something to record. */
import { isAbsolute } from 'node:path'
import { FolderRecords } from '../store/coordination/folder-store.ts'
import type { Records } from '../store/coordination/records.ts'
import { CulpritList, keyOf } from './culprit-list.ts'
import type { Culprit } from './culprits.ts'

/** Loads the driver. It does not connect yet. */
export async function prepare(store: string): Promise<void> {
  await (await recordsAt(store)).close()
}

/** Writes on a connection of its own. */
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

/** Unlike `recordsOf`, it loads none of the runtime for a folder. An exiting process waits for this. */
async function recordsAt(store: string): Promise<Records> {
  if (isAbsolute(store)) return new FolderRecords(store)
  return new (await import('../store/coordination/postgres-records.ts')).PostgresRecords(
    store,
    false,
  )
}
