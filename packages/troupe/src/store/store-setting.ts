/** Parses `--store`, without loading the runtime. */
import { resolve } from 'node:path'
import { TroupeError } from '../errors.ts'

export function isPostgres(setting: string): boolean {
  if (/^postgres(ql)?:\/\//i.test(setting)) return true
  // Reject a mistyped URL rather than use it as a folder. The error omits the URL, which may hold a password.
  const mistyped = /^\s*$|:\/\/|^postgres(ql)?:|\b(host|dbname|password)=|^[^/\\:]{2,}:.*@/i
  if (typeof setting === 'string' && !mistyped.test(setting)) return false
  throw new TroupeError(
    'INVALID_SETTING',
    'store must be a folder or a URL like postgres://user:password@host:5432/database',
  )
}

/**
 * Adds `file` to a PostgreSQL URL as the `password_file` parameter, so that it reaches every pool, thread and process
 * using the URL. A folder is returned unchanged.
 */
export function withPasswordFile(store: string, file: string | undefined): string {
  if (!file || !/^postgres(ql)?:\/\//i.test(store)) return store
  const parameter = `password_file=${encodeURIComponent(resolve(file))}`
  return store.replace(/^[^#]*/, (url) => `${url}${url.includes('?') ? '&' : '?'}${parameter}`)
}
