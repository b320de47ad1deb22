/** The watchdog thread loads this module, and with it a store driver, only when it has something to record. */
import { recordsOf } from '../coordination/open-store.ts'
import { CulpritList, keyOf } from './culprit-list.ts'
import type { Culprit } from './culprits.ts'

/** Loads the driver. It does not connect yet. */
export async function prepare(store: string): Promise<void> {
  await (await recordsOf(store, false)).close()
}

/** Writes on a connection of its own. */
export async function record(
  store: string,
  label: string,
  incident: Omit<Culprit, 'key'>,
): Promise<void> {
  const records = await recordsOf(store, false)
  try {
    await new CulpritList(records).add({ ...incident, key: keyOf(label) })
  } finally {
    records.close().catch(() => {})
  }
}
