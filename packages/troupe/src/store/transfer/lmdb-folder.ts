import { join } from 'node:path'
import { checkLmdbFile, type LmdbPages, type LmdbTree } from '@troupe/storage'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { open, type RootDatabase } from 'lmdb'

export const STATE_FILE = 'state.mdb'

/**
 * Opens the gate file, which serves as a lock between processes. A process must hold this file's write lock to open or
 * commit to `STATE_FILE`. See `lmdbStore`.
 */
export function openGate(folder: string): RootDatabase {
  const path = join(folder, `${STATE_FILE}-gate`)
  checkLmdbFile(path)
  return open({ path, ...lmdbLayout.MODE })
}

/** A state file's format record. A running import sets `version` to a string, so that nodes refuse the file. */
export interface Mark {
  readonly version?: number | string
  readonly identity?: string
  /** The id of the running import; other imports must not write. */
  readonly importId?: string
}

export function markOf(pages: LmdbPages, tables: ReadonlyMap<string, LmdbTree>): Mark {
  const [mark = {}, extended] = ['format', 'extended-format'].map((name) => {
    const key = lmdbLayout.encodedKey(name)
    const value = pages.cursor(tables.get('meta'), key).takeIfAt(key)
    return value && (JSON.parse(value.toString()) as Mark)
  })
  if (mark.importId === undefined) lmdbLayout.checkVersions(mark.version, extended?.version)
  return mark
}
