import type { ActorSystem, Clock } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { maskedStart } from '../../terminal.ts'
import {
  topLevelNameOf,
  hasTypeField,
  messageBytes,
  messageText,
  type Sender,
  type TracedMessage,
  type TraceListener,
  type WriteListener,
} from '@troupe/actor/spi'
import type { AnyKey } from '@troupe/replicator'
import type { MessageReport } from '../../client/node-reports.ts'
import { MethodMetrics } from '../metrics.ts'
import { stateText } from '../state-text.ts'
import type { Acknowledgement, Begun, Progress, TimelineEvent } from './types.ts'

/** A recorded actor message or replicated write. It is formatted only when `collect` returns it. */
interface Recorded {
  /**
   * The traced message. A replicated write appears as a message to `replicator/KEY`, with the consistency level as its
   * `type`. An unconfirmed write has the outcome `Dropped`.
   */
  readonly traced: TracedMessage
  readonly at: number
  readonly startedAt: number
  readonly bytes: number
  /** A write's acknowledgements. Undefined for a message. */
  readonly acknowledgements: Acknowledgement[] | undefined
  /** Undefined while the message or write is in progress. */
  durationMs: number | undefined
  isWaiting: boolean
}

/** Records that a message handler called an entity or persisted its state. */
interface Called {
  readonly event: Progress
  readonly bytes: number
}

/**
 * The records of one flow that `collect` has not yet returned, oldest first. A flow groups the messages that have the
 * same kind of root cause, such as a tick.
 */
interface Waiting {
  readonly records: (Recorded | Called)[]
  bytes: number
}

export interface Collected {
  readonly events: readonly TimelineEvent[]
  readonly dropped: number
}

/**
 * Counts actor messages and replicated writes on a `troupe dev` node, and buffers the latest for the timeline. Each
 * flow (see `Waiting`) has its own limit, so frequent ticks do not displace other messages.
 */
export class MessageRecorder implements TraceListener {
  readonly isIntercepting = false
  readonly #clock: Clock
  readonly #uid: string
  readonly #node: string
  /** The counts by `TYPE/NAME`. */
  readonly #counts = new Map<string, MethodMetrics>()
  readonly #flows = new Map<string, Waiting>()
  #bytes = 0
  #dropped = 0
  #writes = 0

  constructor({ platform, uid }: ActorSystem, node: string) {
    this.#clock = platform.clock
    this.#uid = uid
    this.#node = node
  }

  get reports(): MessageReport[] {
    return Array.from(this.#counts, ([key, { calls, errors, buckets }]) => {
      const type = topLevelNameOf(key)
      return { type, name: key.slice(type.length + 1), calls, errors, buckets }
    })
  }

  collect(): Collected {
    const records = [...this.#flows.values()].flatMap((flow) => flow.records)
    for (const record of records) if ('traced' in record) record.isWaiting = false
    const events = records.flatMap((record) =>
      'event' in record ? record.event : eventsOf(record),
    )
    const dropped = this.#dropped
    this.#flows.clear()
    this.#bytes = this.#dropped = 0
    return { events, dropped }
  }

  received(traced: TracedMessage): () => void {
    const record = this.#begin(traced, undefined)
    return () => this.#end(record)
  }

  handledLater(traced: TracedMessage): void {
    if (traced.outcome === 'Handled') return
    const record = this.#begin(traced, undefined)
    record.durationMs = 0
    this.#failed(record)
  }

  called({ cause: run, flow }: Sender, id: string): void {
    // Skip senders without a `flow`. They are entity methods and tasks, which record their own calls.
    if (run !== undefined && flow !== undefined)
      this.#keep(flow, { event: { run, starts: [id] }, bytes: RECORD_BYTES })
  }

  stored({ cause: run = '', flow = '' }: Sender, state: unknown): void {
    // Format now, because the next event may mutate the state.
    const text = stateText(state, TEXT_LENGTH_MAX)
    this.#keep(flow, {
      event: { run, effects: [`state is now ${text}`] },
      bytes: RECORD_BYTES + text.length,
    })
  }

  wrote(key: string, type: string, sender: Sender | undefined): WriteListener | undefined {
    if (key.startsWith(SHARD_HOMES)) return undefined
    const traced = this.#writeOf(key, type, sender)
    const record = this.#begin(traced, [])
    return {
      acknowledged: (node) => {
        record.acknowledgements?.push({ node, afterMs: this.#ageOf(record) })
        this.#changed(record)
      },
      ended: (problem) => {
        if (problem !== undefined) Object.assign(traced, { outcome: 'Dropped', problem })
        this.#end(record)
      },
    }
  }

  writeFailed(key: string, type: string, sender: Sender | undefined, problem: unknown): void {
    if (key.startsWith(SHARD_HOMES)) return
    this.#end(this.#begin({ ...this.#writeOf(key, type, sender), outcome: 'Failed', problem }, []))
  }

  #writeOf(key: string, type: string, sender: Sender | undefined): TracedMessage {
    return {
      id: `${this.#uid}!${++this.#writes}`,
      node: this.#node,
      to: `replicator/${key}`,
      sender,
      message: type,
      type,
      flow: sender?.flow ?? type,
      outcome: 'Handled',
    }
  }

  #begin(traced: TracedMessage, acknowledgements: Recorded['acknowledgements']): Recorded {
    const record: Recorded = {
      traced,
      at: this.#clock.wallMs(),
      startedAt: this.#clock.monotonicMs(),
      bytes: RECORD_BYTES + messageBytes(traced.message),
      acknowledgements,
      durationMs: undefined,
      isWaiting: false,
    }
    this.#changed(record)
    return record
  }

  #end(record: Recorded): void {
    this.#countsOf(record.traced).finished((record.durationMs = this.#ageOf(record)))
    this.#changed(record)
    if (record.traced.outcome !== 'Handled') this.#failed(record)
  }

  #countsOf(traced: TracedMessage): MethodMetrics {
    return bounded(
      this.#counts,
      `${topLevelNameOf(traced.to)}/${nameOf(traced)}`,
      () => new MethodMetrics(),
    )
  }

  #failed(record: Recorded): void {
    this.#countsOf(record.traced).errors++
    // Keep failures separately, so that successes do not displace them.
    this.#keep(FAILURES, { ...record })
  }

  #changed(record: Recorded): void {
    if (record.isWaiting) return
    record.isWaiting = true
    this.#keep(record.traced.flow, record)
  }

  #keep(flow: string, record: Recorded | Called): void {
    const waiting = bounded(this.#flows, flow, () => ({ records: [], bytes: 0 }))
    waiting.records.push(record)
    waiting.bytes += record.bytes
    this.#bytes += record.bytes
    if (waiting.records.length > FLOW_RECORDS_MAX) this.#dropOldest(waiting)
    while (this.#bytes > BYTES_MAX)
      this.#dropOldest([...this.#flows.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)))
  }

  #dropOldest(waiting: Waiting): void {
    for (const { bytes } of waiting.records.splice(0, Math.ceil(waiting.records.length / 8))) {
      waiting.bytes -= bytes
      this.#bytes -= bytes
      this.#dropped++
    }
  }

  #ageOf({ startedAt }: Recorded): number {
    return Math.round(10 * (this.#clock.monotonicMs() - startedAt)) / 10
  }
}

function eventsOf({ traced, at, acknowledgements, durationMs }: Recorded): TimelineEvent[] {
  const { id: run, node, to, flow, sender, message, problem } = traced
  const [type, name] = [topLevelNameOf(to), nameOf(traced)]
  const text =
    typeof message === 'string' && message !== name
      ? JSON.stringify(message.slice(0, TEXT_LENGTH_MAX))
      : messageText(withKeyName(message), TEXT_LENGTH_MAX)
  const begun: Begun = {
    run,
    at: Math.floor(at),
    node,
    kind: acknowledgements ? 'write' : 'message',
    type,
    id: to.slice(type.length + 1),
    name,
    flow,
    work: '',
    link: sender?.cause ?? '',
    args: JSON.stringify([text]),
    from: sender && { name: sender.name, node: sender.node },
  }
  const progress = { run, acknowledgements, durationMs }
  if (durationMs === undefined) return [begun, progress]
  if (traced.outcome === 'Handled') return [begun, { ...progress, status: 'done' }]
  if (begun.kind === 'message' || traced.outcome === 'Failed')
    return [begun, { ...progress, status: 'failed', error: errorOf(traced) }]
  const error = { name: problem as string, message: UNCONFIRMED }
  return [begun, { ...progress, status: 'unconfirmed', error }]
}

/** Shortens a replicator reply for display. Never throws. */
function withKeyName(message: unknown): unknown {
  try {
    const { key, changed } = message as { key?: Partial<AnyKey>; changed?: Iterable<unknown> }
    if (key?.type?.typeName === undefined) return message
    return { ...(message as object), key: key.name, ...(changed && { changed: [...changed] }) }
  } catch {
    return message
  }
}

/**
 * Returns a message's display name. An unnamed message gets a description in parentheses, so that it does not resemble
 * a method.
 */
function nameOf({ type, message, isReply }: TracedMessage): string {
  if (hasTypeField(message) || (message === type && WORD.test(type))) return type
  if (isReply) return '(reply)'
  if (typeof message === 'string') return '(string)'
  return NAMELESS.test(type) ? `(${type})` : type
}

/** Names can come from app data, so limit the table's size: all names after the first `NAMES_MAX` share one entry. */
function bounded<T>(table: Map<string, T>, name: string, create: () => T): T {
  const key = table.size < NAMES_MAX || table.has(name) ? name : 'other/messages'
  let value = table.get(key)
  if (value === undefined) table.set(key, (value = create()))
  return value
}

function errorOf({ outcome, problem }: TracedMessage): Progress['error'] {
  if (outcome === 'Unhandled')
    return { name: outcome, message: 'the behavior does not accept this message' }
  const message = maskedStart(reasonOf(problem), TEXT_LENGTH_MAX)
  if (!(problem instanceof Error)) return { name: outcome === 'Failed' ? '' : outcome, message }
  return { name: problem.name, message, stack: problem.stack && maskedStart(problem.stack, 2_000) }
}

const NAMELESS = /^(bigint|boolean|null|number|object|undefined|Array)$/
/** Matches strings that look like a message name, such as `Tick`, rather than an id. */
const WORD = /^[a-z][a-z_-]*$/i
const UNCONFIRMED = 'it is applied on this node, and still spreads'
/** The prefix of the internal keys that store shard locations. */
const SHARD_HOMES = 'sharding|'
const FAILURES = 'failures'
const TEXT_LENGTH_MAX = 500
const RECORD_BYTES = 500
const FLOW_RECORDS_MAX = 1_000
const BYTES_MAX = 8 * 1024 * 1024
const NAMES_MAX = 500
