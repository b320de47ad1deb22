import { reasonOf } from '@troupe/actor'
import type { PersistenceStore } from '@troupe/persistence'
import type { DurableStore } from '@troupe/replicator'
import { join } from 'node:path'
import { TroupeError } from '../errors.ts'

/** The store for state and reminders, opened now so that a wrong setting fails the start. Loads only the driver it needs. */
export async function openStore(setting: string | PersistenceStore): Promise<PersistenceStore> {
  const store =
    typeof setting === 'object'
      ? setting
      : isPostgres(setting)
        ? (await import('@troupe/persistence/postgres')).postgresStore({ url: setting })
        : (await import('@troupe/persistence/lmdb')).lmdbStore({ path: join(setting, 'state.mdb') })
  try {
    await store.open()
  } catch (cause) {
    await store.close().catch(() => {})
    const message = `cannot open the store (${store.place ?? store.name}): ${reasonOf(cause)}`
    throw new TroupeError('START_FAILED', message, { cause })
  }
  let closing: Promise<void> | undefined
  return withMethods(store, { open: async () => {}, close: () => (closing ??= store.close()) })
}

/** The store for one node's copy of the durable keys. */
export async function keyStoreOf(
  setting: string | PersistenceStore,
  node: string,
): Promise<DurableStore> {
  if (typeof setting === 'object') {
    const message =
      'durable keys and remembered entities need a folder or a PostgreSQL URL as store'
    throw new TroupeError('INVALID_SETTING', message)
  }
  if (isPostgres(setting)) {
    return (await import('@troupe/replicator/postgres')).postgresStore({ url: setting, node })
  }
  const path = join(setting, `keys-${encodeURIComponent(node)}.mdb`)
  return (await import('@troupe/replicator/lmdb')).lmdbStore({ path })
}

/** A view of `store` with some methods replaced. */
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

function isPostgres(setting: string): boolean {
  if (/^postgres(ql)?:\/\//i.test(setting)) return true
  // A mistyped URL must not become a folder, and is not repeated because it may hold a password.
  if (typeof setting === 'string' && !/^\s*$|:\/\/|^postgres(ql)?:|\b(host|dbname)=/i.test(setting))
    return false
  throw new TroupeError(
    'INVALID_SETTING',
    'store must be a folder or a URL like postgres://user:password@host:5432/database',
  )
}
