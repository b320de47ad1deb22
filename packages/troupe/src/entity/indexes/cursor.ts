import { hash } from 'node:crypto'
import { invalidCursor } from './find-client.ts'

/** The cursors of one query: the position after the prefix, then a checksum of query and position. */
export class Cursors {
  readonly #prefix: string
  readonly #query: string

  constructor(type: string, index: string, prefix: string, reverse: boolean) {
    this.#prefix = prefix
    this.#query = `${type} ${index} ${prefix} ${reverse} `
  }

  of(position: string): string {
    const rest = position.slice(this.#prefix.length)
    const checksum = hash('sha256', this.#query + rest).slice(0, CHECKSUM_DIGITS)
    return Buffer.from(rest + checksum, 'hex').toString('base64url')
  }

  /** Throws INVALID_CURSOR. */
  positionOf(cursor: string): string {
    const rest = Buffer.from(cursor, 'base64url').toString('hex').slice(0, -CHECKSUM_DIGITS)
    const position = this.#prefix + rest
    if (position.length > POSITION_DIGITS_MAX || this.of(position) !== cursor) throw invalidCursor()
    return position
  }
}

const CHECKSUM_DIGITS = 16
/** The longest key and id that a store accepts. */
const POSITION_DIGITS_MAX = 2 * (900 + 1_024)
