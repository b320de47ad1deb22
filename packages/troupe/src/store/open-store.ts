import type { Platform } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import type { PersistenceStore } from '@troupe/persistence'
import type { Slots, SlotStore } from '@troupe/replicator/spi'
import { join } from 'node:path'
import { FolderRecords } from './coordination/folder-store.ts'
import { checkOwner, claim, type Records } from './coordination/records.ts'
import { TroupeError } from '../errors.ts'
import { probeRows } from './row-probe.ts'
import { isPostgres } from './store-setting.ts'

/** Opens the entity store now, so that a wrong setting fails at startup. Loads only the needed driver. */
export async function openStore(
  setting: string | PersistenceStore,
  connectionsMax: number = 10,
  platform?: Platform,
): Promise<PersistenceStore> {
  const store =
    typeof setting === 'object'
      ? setting
      : isPostgres(setting)
        ? (await import('@troupe/persistence/postgres')).postgresStore({
            url: setting,
            connectionsMax,
          })
        : (await import('@troupe/persistence/lmdb')).lmdbStore({ path: join(setting, 'state.mdb') })
  try {
    await store.open()
    if ('servesNode' in store) Reflect.set(store, 'servesNode', true)
  } catch (cause) {
    await store.close().catch(() => {})
    throw notOpened(store.place ?? store.name, cause)
  }
  let closing: Promise<void> | undefined
  // A wrapped or custom `peek` may decode the state. So drop its `headBytes` argument, which would truncate the state.
  const mayDecode = !!store.peek && store.peek !== Reflect.get(store, 'unwrappedPeek')
  return withMethods(store, {
    ...(mayDecode && { peek: (id) => (store as Required<PersistenceStore>).peek(id) }),
    ...(await probeRows(store, platform)),
    open: async () => {},
    close: () => (closing ??= store.close()),
  })
}

/** Opens an app's stores. Checks the schema version and the owning app before changing any data. */
export async function openAppStore(
  setting: string | PersistenceStore,
  app: string,
  connectionsMax?: number,
  platform?: Platform,
): Promise<{ readonly store: PersistenceStore; readonly records?: Records }> {
  if (typeof setting === 'object')
    return { store: await openStore(setting, connectionsMax, platform) }
  const records = await recordsOf(setting, true)
  let store: PersistenceStore | undefined
  try {
    if (await records.check()) await checkOwner(records, app)
    store = await openStore(setting, connectionsMax)
    await records.open()
    await claim(records, app)
    return { store, records }
  } catch (cause) {
    await Promise.allSettled([store?.close(), records.close()])
    throw notOpened(records.place, cause)
  }
}

export async function openRecords(store: string): Promise<Records> {
  const records = await recordsOf(store, false)
  await records.open().catch(async (cause: unknown) => {
    await records.close()
    throw notOpened(records.place, cause)
  })
  return records
}

export async function recordsOf(setting: string, isApp: boolean): Promise<Records> {
  if (!isPostgres(setting)) return new FolderRecords(setting)
  return new (await import('./coordination/postgres-records.ts')).PostgresRecords(setting, isApp)
}

export function notOpened(place: string, cause: unknown): TroupeError {
  if (cause instanceof TroupeError) return cause
  const isWrapped = (cause as { readonly code?: unknown } | undefined)?.code === 'STORE_NOT_OPENED'
  const reason = reasonOf(cause).replace(
    'the script of migrationSql({ role })',
    'troupe migrate --role ROLE',
  )
  return new TroupeError(
    'START_FAILED',
    isWrapped ? reason : `cannot open the store (${place}): ${reason}`,
    { cause },
  )
}

/** Returns the store of a node's durable keys. If `node` is a node slot, `slots` lists those of its cluster. */
export async function keyStoreOf(
  setting: string | PersistenceStore,
  node: string,
  slots?: () => readonly string[],
): Promise<SlotStore> {
  if (typeof setting === 'object') {
    const message =
      'durable keys and remembered entities need a folder or a PostgreSQL URL as store'
    throw new TroupeError('INVALID_SETTING', message)
  }
  if (isPostgres(setting)) {
    const { postgresStore } = await import('@troupe/replicator/postgres')
    const store = postgresStore({ url: setting, node }) as SlotStore & {
      slots(names: () => readonly string[]): Slots
    }
    return slots ? Object.assign(store, { troupeSlots: store.slots(slots) }) : store
  }
  const [{ lmdbStore }, { folderSlots, keyFileOf }] = await Promise.all([
    import('@troupe/replicator/lmdb'),
    import('./transfer/key-files.ts'),
  ])
  const store = lmdbStore({ path: join(setting, keyFileOf(node)) })
  return slots ? Object.assign(store, { troupeSlots: folderSlots(setting, node) }) : store
}

export function withMethods(
  store: PersistenceStore,
  methods: Partial<PersistenceStore>,
): PersistenceStore {
  return new Proxy(methods as PersistenceStore, {
    get(own, key: keyof PersistenceStore) {
      if (key in own) return own[key]
      const value: unknown = store[key]
      return typeof value === 'function' ? (value.bind(store) as unknown) : value
    },
  })
}
