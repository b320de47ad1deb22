import type { Logger } from '../logger.ts'
import type { Clock } from '../platform.ts'

/** Limits the log of a counted failure to its 1st, 2nd, 4th, 8th, … occurrence. */
export function isWorthALine(count: number): boolean {
  return (count & (count - 1)) === 0
}

/**
 * Warns of what others do wrong, but not without end: whoever floods a node with it would else flood
 * the log as well. The first ten lines of each phrase and minute are written, the others counted into
 * the next one. Texts are cut after 256 characters: names come from others as well.
 */
export class SparingLog {
  readonly #log: Logger
  readonly #clock: Clock
  readonly #phrases = new Map<string, Written>()

  constructor(log: Logger, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** `phrase` is one of few constants. */
  warn(fields: object, phrase: string): void {
    this.#write('warn', fields, phrase)
  }

  /** The same for what is worth knowing and nobody's mistake. */
  info(fields: object, phrase: string): void {
    this.#write('info', fields, phrase)
  }

  #write(level: 'warn' | 'info', fields: object, phrase: string): void {
    const now = this.#clock.monotonicMs()
    let written = this.#phrases.get(phrase)
    if (written === undefined || now - written.minuteBegan >= MINUTE_MS) {
      const unwritten = written?.unwritten ?? 0
      this.#phrases.set(phrase, (written = { minuteBegan: now, lines: 0, unwritten }))
    }
    if (written.lines >= LINES_MAX) {
      written.unwritten++
      return
    }
    written.lines++
    const { unwritten } = written
    written.unwritten = 0
    const shown = capped(fields)
    this.#log[level](unwritten === 0 ? shown : { ...shown, unwritten }, phrase)
  }
}

interface Written {
  readonly minuteBegan: number
  lines: number
  unwritten: number
}

function capped(fields: object): object {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]: readonly [string, unknown]) => [
      name,
      typeof value === 'string' && value.length > TEXT_LENGTH_MAX
        ? `${value.slice(0, TEXT_LENGTH_MAX)}…`
        : value,
    ]),
  )
}

const TEXT_LENGTH_MAX = 256
const MINUTE_MS = 60_000
const LINES_MAX = 10
