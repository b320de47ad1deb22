/** The versions of the LMDB file, and what `troupe export` and `troupe import` need of its layout. */
import { encodedKey, KEY_LENGTH_MAX, numberOfKey, rowPrefixOf, textOfKey } from './lmdb-keys.ts'
import { MODE, openTables } from './lmdb-tables.ts'
import { pack, unpack } from './lmdb-writer.ts'

export const VERSION = 3
/** The oldest version whose readers can still use the file. */
export const BASE_VERSION = 2

/** Throws unless this release supports the file's base and extended format versions. */
export function checkVersions(base: unknown, extended: unknown): void {
  // An unfinished import stores a string as the version, which every release rejects.
  if (typeof base === 'string')
    throw new Error('an import into it has not finished; wait for it, or run troupe import again')
  const newer =
    (base ?? BASE_VERSION) !== BASE_VERSION
      ? base
      : (extended ?? VERSION) !== VERSION
        ? extended
        : undefined
  if (newer === undefined) return
  throw new Error(
    `it has format version ${JSON.stringify(newer)}, newer than version ${VERSION} of this release, and was left unchanged; run a newer release`,
  )
}

/** The layout of the file, for `troupe export` and `troupe import`. */
export const LAYOUT: {
  readonly BASE_VERSION: number
  readonly VERSION: number
  readonly KEY_LENGTH_MAX: number
  readonly MODE: typeof MODE
  readonly checkVersions: typeof checkVersions
  readonly encodedKey: typeof encodedKey
  readonly numberOfKey: typeof numberOfKey
  readonly openTables: typeof openTables
  readonly pack: typeof pack
  readonly rowPrefixOf: typeof rowPrefixOf
  readonly textOfKey: typeof textOfKey
  readonly unpack: typeof unpack
} = {
  BASE_VERSION,
  VERSION,
  KEY_LENGTH_MAX,
  MODE,
  checkVersions,
  encodedKey,
  numberOfKey,
  openTables,
  pack,
  rowPrefixOf,
  textOfKey,
  unpack,
}
