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
