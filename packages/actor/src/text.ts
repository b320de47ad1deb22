/**
 * Decodes text the way Troupe reads the files and request bodies of users.
 *
 * @module
 */
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'

/**
 * Decodes `bytes` as UTF-8, unless a byte order mark says UTF-16. For invalid bytes, it throws a `TypeError` whose
 * message starts with `source`, such as the name of a file.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  // The mark of UTF-32LE begins with that of UTF-16LE.
  if (['fffe0000', '0000feff'].includes(bytes.subarray(0, 4).toHex()))
    throw new TypeError(`${source} is in UTF-32; save it as UTF-8`)
  const encoding = getBOMEncoding(bytes) ?? 'utf-8'
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch (cause) {
    const [valid = ''] = new TextDecoder(encoding).decode(bytes).split('\uFFFD', 1)
    throw new TypeError(
      `${source} is not valid ${encoding.toUpperCase()} in line ${valid.split('\n').length}; save it as UTF-8`,
      { cause },
    )
  }
}
