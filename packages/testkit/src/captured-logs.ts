import type { ErrorClass, Logger } from '@troupe/actor'
import { TestKitError } from './errors.ts'
import { indented } from './expectation-text.ts'
import { matches, show } from './matching.ts'

/** The levels of `Logger`, quietest first. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error'

/** One line that would have been logged. `fields` include those of the child logger it came from. */
export interface LogRecord {
  /** At which level. */
  readonly level: LogLevel
  /** The constant part. */
  readonly phrase: string
  /** The part that varies. */
  readonly fields: Readonly<Record<string, unknown>>
}

/** Keeps what a system logs, at every level, instead of writing it. */
export class CapturedLogs {
  /** Give this to the system. */
  readonly logger: Logger = this.#loggerWith({})
  readonly #records: LogRecord[] = []

  /** Everything so far, oldest first. */
  get records(): readonly LogRecord[] {
    return this.#records
  }

  /** Those with exactly this phrase: phrases are constant, what varies is in the fields. */
  withPhrase(phrase: string): readonly LogRecord[] {
    return this.#records.filter((record) => record.phrase === phrase)
  }

  /** Those that are meant by `expectation`, however many it expects. */
  matching(expectation: LogExpectation): readonly LogRecord[] {
    return this.#records.filter((record) => isMeant(record, expectation))
  }

  /** Forgets everything so far. */
  clear(): void {
    this.#records.length = 0
  }

  #loggerWith(bindings: Readonly<Record<string, unknown>>): Logger {
    const at =
      (level: LogLevel) =>
      (fields: object, phrase: string): void =>
        void this.#records.push({ level, phrase, fields: { ...bindings, ...fields } })
    return {
      trace: at('trace'),
      debug: at('debug'),
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      child: (more) => this.#loggerWith({ ...bindings, ...more }),
    }
  }
}

/** Which lines of the log are meant, and how many of them are expected. What is left out may be anything. */
export interface LogExpectation {
  /** Exactly this level. */
  readonly level?: LogLevel
  /** Exactly this phrase. */
  readonly phrase?: string
  /** A pattern somewhere in the phrase. */
  readonly pattern?: RegExp
  /** At least these fields, each equal in depth; matchers of the test runner may stand in them. */
  readonly fields?: Readonly<Record<string, unknown>>
  /** The error in the field `err`: its class, a part of its message, or a pattern in it. */
  readonly cause?: string | RegExp | ErrorClass
  /** Anything else. */
  readonly where?: (record: LogRecord) => boolean
  /** How many, exactly: more are as wrong as fewer. Default 1. */
  readonly occurrences?: number
}

/** True when `record` is one of those that are meant. */
export function isMeant(record: LogRecord, expectation: LogExpectation): boolean {
  const { level, phrase, pattern, fields = {}, cause, where } = expectation
  return (
    (level === undefined || record.level === level) &&
    (phrase === undefined || record.phrase === phrase) &&
    (pattern === undefined || record.phrase.search(pattern) >= 0) &&
    Object.entries(fields).every(([key, value]) => matches(record.fields[key], value)) &&
    (cause === undefined || isCause(record.fields['err'], cause)) &&
    (where === undefined || where(record))
  )
}

function isCause(error: unknown, cause: NonNullable<LogExpectation['cause']>): boolean {
  if (typeof cause === 'function') return error instanceof cause
  if (!(error instanceof Error)) return false
  return typeof cause === 'string'
    ? error.message.includes(cause)
    : error.message.search(cause) >= 0
}

/** Throws when not exactly as many as expected are among `records`, and shows all of them. */
export function checkLogs(records: readonly LogRecord[], expectation: LogExpectation): void {
  const { occurrences = 1, ...meant } = expectation
  const found = records.filter((record) => isMeant(record, expectation))
  if (found.length === occurrences) return
  const lines = records.slice(-SHOWN_MAX).map((record) => {
    const mark = found.includes(record) ? '* ' : '  '
    return indented(`${mark}${record.level} ${show(record.phrase)} ${show(record.fields)}`)
  })
  throw new TestKitError(
    'EXPECTATION_FAILED',
    [
      `expected ${occurrences} line${occurrences === 1 ? '' : 's'} in the log like ${show(meant)}, but there ${found.length === 1 ? 'was 1' : `were ${found.length}`}`,
      ...(lines.length === 0
        ? ['nothing was logged meanwhile']
        : ['logged meanwhile (* matches):', ...lines]),
    ].join('\n'),
  )
}

const SHOWN_MAX = 20
