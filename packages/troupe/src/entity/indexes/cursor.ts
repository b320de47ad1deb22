import { invalidCursor } from '../../client/find-client.ts'

/** The cursors of one query: the position after the prefix, then a checksum of query and position. */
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

  /** Throws INVALID_CURSOR. */
  positionOf(cursor: string): string {
    const position = this.#prefix + cursor.slice(0, -CHECKSUM_DIGITS)
    if (position.length > POSITION_DIGITS_MAX || this.of(position) !== cursor) throw invalidCursor()
    return position
  }
}

/** FNV-1a. It detects mistakes; a forged cursor can only select a position within its own query. */
function fnv(text: string, seed: number): number {
  let hash = seed
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

const CHECKSUM_DIGITS = 8
/** The longest key and id that a store accepts. */
const POSITION_DIGITS_MAX = 2 * (900 + 1_024)
