import type { Clock, Logger, Observer } from '@troupe/actor'
import { showShort } from '../matching.ts'

/**
 * Records a run's events as a hash, and optionally as text. Runs with the same hash took the same steps at the same
 * times and sent the same bytes.
 */
export class Trace {
  readonly #clock: Clock
  readonly #isKept: boolean
  readonly #lines: string[] = []
  /** The lines that are not about frames. */
  readonly #events: string[] = []
  #high = FNV_START
  #low = FNV_PRIME
  #count = 0

  constructor(clock: Clock, isKept: boolean) {
    this.#clock = clock
    this.#isKept = isKept
  }

  /** Whether text lines are recorded. */
  get isKept(): boolean {
    return this.#isKept
  }

  get hash(): string {
    return hex(this.#high) + hex(this.#low)
  }

  /** The number of recorded events. */
  get count(): number {
    return this.#count
  }

  /** Returns the last `count` lines (all for 0), oldest first. Empty unless `isKept`. */
  lines(count: number = Infinity): readonly string[] {
    return this.#lines.slice(-count)
  }

  /** Returns the last `count` lines (all for 0), excluding network frames. */
  events(count: number = Infinity): readonly string[] {
    return this.#events.slice(-count)
  }

  /** Records an event. A frame's `bytes` affect only the hash, and `fields` only the text. */
  note(event: string, bytes?: Uint8Array, fields?: object): void {
    this.#count++
    const at = this.#clock.monotonicMs()
    this.#mix(Math.floor(at * 1_000))
    for (let i = 0; i < event.length; i++) this.#mix(event.charCodeAt(i))
    if (bytes !== undefined) this.#mixAll(bytes)
    if (this.#isKept) this.#keep(`${event}${textOf(fields)}`, bytes === undefined)
  }

  /** Adds an explanatory line without affecting the hash. */
  remark(text: string): void {
    if (this.#isKept) this.#keep(text, true)
  }

  #keep(text: string, isEvent: boolean): void {
    const line = `${this.#clock.monotonicMs().toFixed(1).padStart(10)} ms  ${text}`
    keep(this.#lines, line)
    if (isEvent) keep(this.#events, line)
  }

  /** Hashes each byte like `#mix`, but in local variables: field writes are too slow for large clusters' gossip. */
  #mixAll(bytes: Uint8Array): void {
    let [high, low] = [this.#high, this.#low]
    for (let i = 0; i < bytes.length; i++) {
      const value = bytes[i] as number
      high = Math.imul(high ^ value, FNV_PRIME)
      low = Math.imul((low ^ value) + high, SPREAD)
    }
    this.#high = high
    this.#low = low
  }

  #mix(value: number): void {
    this.#high = Math.imul(this.#high ^ value, FNV_PRIME)
    this.#low = Math.imul((this.#low ^ value) + this.#high, SPREAD)
  }
}

function keep(lines: string[], line: string): void {
  if (lines.length >= LINES_MAX) lines.splice(0, LINES_MAX / 2)
  lines.push(line)
}

function textOf(fields: object | undefined): string {
  if (fields === undefined) return ''
  return Object.entries(fields)
    .map(
      ([name, value]) =>
        ` ${name}=${value instanceof Error ? value.message : JSON.stringify(value)}`,
    )
    .join('')
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0')
}

const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
const SPREAD = 0x85ebca6b
const LINES_MAX = 100_000

/** Creates a logger that writes `info` and higher levels into the trace. */
export function traceLogger(trace: Trace, node: string): Logger {
  const write =
    (level: string) =>
    (fields: object, phrase: string): void =>
      trace.note(`${node} ${level}: ${phrase}`, undefined, fields)
  const logger: Logger = {
    trace: () => {},
    debug: () => {},
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    child: () => logger,
  }
  return logger
}

/** Creates an observer that traces the messages handled by a node's application actors. */
export function messageTrace(trace: Trace, node: string): Observer {
  return {
    handling: (message, { path }, _carried, handle) => {
      if (!FRAMEWORK.test(path)) {
        trace.remark(`${node} ${path.replace(GUARDIAN, '')} ← ${messageText(message)}`)
      }
      return handle()
    },
  }
}

/** Formats a message's type and fields on one line. */
function messageText(message: unknown): string {
  if (typeof message !== 'object' || message === null || !('type' in message))
    return showShort(message)
  const { type, ...fields } = message
  const parts = Object.entries(fields).map(([name, value]) => `${name}=${showShort(value)}`)
  return [String(type), ...parts].join(' ')
}

/** Matches the framework's own actors, but not their children: entities and singletons. */
const FRAMEWORK =
  /^\/system\/(?:cluster|cluster-receptionist|receptionist|replicator|(?:sharding|singleton)-[^/]+)$/
const GUARDIAN = /^\/(?:system|user)\//
