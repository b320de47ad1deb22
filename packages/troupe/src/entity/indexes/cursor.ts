import { invalidCursor } from '../../client/find-client.ts'

/**
 * Encodes and validates one `find` query's cursors. A cursor is an index position without the query's prefix, plus a
 * checksum.
 */
export class Cursors {
  readonly #prefix: string
  readonly #seed: number

  constructor(type: string, index: string, prefix: string, reverse: boolean) {
    this.#prefix = prefix
    this.#seed = fnv(`${type} ${index} ${prefix} ${reverse} `, 0x811c9dc5)
  }

  of(position: string): string {
    const rest = position.slice(this.#prefix.length)
    return rest + (fnv(rest, this.#seed) >>> 0).toString(16).padStart(CHECKSUM_DIGITS, '0')
  }

  positionOf(cursor: string): string {
    const position = this.#prefix + cursor.slice(0, -CHECKSUM_DIGITS)
    if (position.length > POSITION_DIGITS_MAX || this.of(position) !== cursor) throw invalidCursor()
    return position
  }
}

/** A weak hash (FNV-1a) suffices, because a forged cursor cannot reach outside its query's range. */
function fnv(text: string, seed: number): number {
  let hash = seed
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

const CHECKSUM_DIGITS = 8
/** The longest index key plus entity id that a store accepts, in hexadecimal digits. */
const POSITION_DIGITS_MAX = 2 * (900 + 1_024)
