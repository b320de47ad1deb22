import type { ErrorClass, Logger } from '@troupe/actor'
import { TestKitError } from './errors.ts'
import { indented } from './expectation-text.ts'
import { matches, show } from './matching.ts'

/** The levels of `Logger`, least severe first. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error'

/** A captured log line. `fields` includes the child logger's bindings. */
export interface LogRecord {
  /** The line's severity. */
  readonly level: LogLevel
  /** The constant message text. */
  readonly phrase: string
  /** The line's structured data. */
  readonly fields: Readonly<Record<string, unknown>>
}

/** Keeps what a system logs, at every level, instead of writing it. */
export class CapturedLogs {
  /** The logger to pass to the actor system. */
  readonly logger: Logger = this.#loggerWith({})
  readonly #records: LogRecord[] = []

  /** All captured lines, oldest first. */
  get records(): readonly LogRecord[] {
    return this.#records
  }

  /** Returns the records with exactly this message text. */
  withPhrase(phrase: string): readonly LogRecord[] {
    return this.#records.filter((record) => record.phrase === phrase)
  }

  /** Returns the records matching `expectation`, ignoring its `occurrences`. */
  matching(expectation: LogExpectation): readonly LogRecord[] {
    return this.#records.filter((record) => isMeant(record, expectation))
  }

  /** Discards all records. */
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

/** A log line filter and its expected match count. Omitted fields match anything. */
export interface LogExpectation {
  /** The exact level to match. */
  readonly level?: LogLevel
  /** The exact message text to match. */
  readonly phrase?: string
  /** A pattern to find in the message text. */
  readonly pattern?: RegExp
  /** Fields that the line must contain, compared deeply. Matchers such as `expect.any` work. */
  readonly fields?: Readonly<Record<string, unknown>>
  /** Matches the `err` field by class, message substring or message pattern. */
  readonly cause?: string | RegExp | ErrorClass
  /** A custom predicate for the line. */
  readonly where?: (record: LogRecord) => boolean
  /** The exact number of matching lines. Default 1. */
  readonly occurrences?: number
}

/** Returns whether `record` matches the expectation. */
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

/** Throws, listing the latest records, unless exactly the expected number match. */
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
