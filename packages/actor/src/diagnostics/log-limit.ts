import type { Logger } from '../base/logger.ts'
import type { Clock } from '../platform/platform.ts'

/**
 * The log rate limiter, for failures that can repeat. Writes the first ten lines per phrase and minute;
 * the next line written reports the skipped ones as `unwritten`. String fields are cut after 256
 * characters, because peers supply some of them. Phrases must be constants.
 */
export class RateLimitedLog {
  readonly #log: Logger
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #countsByPhrase = new Map<string, Written>()

  constructor(log: Logger, clock: Pick<Clock, 'monotonicMs'>) {
    this.#log = log
    this.#clock = clock
  }

  error(fields: object, phrase: string): void {
    this.#write('error', fields, phrase)
  }

  warn(fields: object, phrase: string): void {
    this.#write('warn', fields, phrase)
  }

  info(fields: object, phrase: string): void {
    this.#write('info', fields, phrase)
  }

  #write(level: 'error' | 'warn' | 'info', fields: object, phrase: string): void {
    const now = this.#clock.monotonicMs()
    let written = this.#countsByPhrase.get(phrase)
    if (written === undefined || now - written.minuteBegan >= MINUTE_MS) {
      const unwritten = written?.unwritten ?? 0
      this.#countsByPhrase.set(phrase, (written = { minuteBegan: now, lines: 0, unwritten }))
    }
    if (written.lines >= LINES_MAX) {
      written.unwritten++
      return
    }
    written.lines++
    const { unwritten } = written
    written.unwritten = 0
    const shown = truncateStrings(fields)
    this.#log[level](unwritten === 0 ? shown : { ...shown, unwritten }, phrase)
  }
}

interface Written {
  readonly minuteBegan: number
  lines: number
  unwritten: number
}

function truncateStrings(fields: object): object {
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
