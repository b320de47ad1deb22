import { resolve } from 'node:path'
import { lockFolder } from '../store/coordination/lock-file.ts'
import { isPostgres } from '../store/store-setting.ts'
import { TroupeError } from '../errors.ts'
import type { LaunchOptions } from './types.ts'

/**
 * Returns the location of a local cluster's store: an absolute path, or a PostgreSQL URL with host, port and database.
 */
export function storeOf({ store, data }: LaunchOptions): string {
  if (store !== undefined && data !== undefined) throw invalid('set either store or data, not both')
  if (data?.includes('://'))
    throw invalid('data must be a folder; give a PostgreSQL URL as --store')
  if (store === undefined || !isPostgres(store)) return resolve(store ?? data ?? '.troupe')
  // Require a complete URL, or the driver would use PGHOST, PGPORT and PGDATABASE.
  const spelling = [store, store.replace('@/', '@localhost/')].find((each) => URL.canParse(each))
  const url = spelling === undefined ? undefined : new URL(spelling)
  const hasHost = url?.searchParams.get('host') || (spelling === store && url?.hostname)
  if (url === undefined || !hasHost || url.pathname.length < 2) {
    throw invalid(
      'store must name its host and database, as in postgres://user:password@localhost/shop; percent-encode special characters in the password',
    )
  }
  if (!url.port && !url.searchParams.get('port')) url.searchParams.set('port', '5432')
  return url.href
}

/** Keeps other clusters from using the store. Returns the function that releases the lock. */
export async function lockStore(store: string): Promise<() => void> {
  if (!store.includes('://')) return lockFolder(store, 'launcher')
  return (await import('../store/coordination/postgres-lock.ts')).lockDatabase(store)
}

function invalid(message: string): TroupeError {
  return new TroupeError('INVALID_SETTING', message)
}
