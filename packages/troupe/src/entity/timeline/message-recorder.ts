import { type ActorSystem, type Clock, reasonOf } from '@troupe/actor'
import {
  familyOf,
  messageBytes,
  messageText,
  type Sender,
  type TracedMessage,
  type TraceListener,
  type WriteListener,
} from '@troupe/actor/spi'
import type { MessageReport } from '../../client/node-reports.ts'
import { MethodMetrics } from '../metrics.ts'
import type { Acknowledgement, Progress, TimelineEvent } from './types.ts'

/** The events of one kind of flow, oldest first. Each becomes text only if it is collected. */
interface Waiting {
  readonly events: { readonly make: () => TimelineEvent; readonly bytes: number }[]
  bytes: number
}

/** What a node has recorded since the last collection. */
export interface Collected {
  readonly events: readonly TimelineEvent[]
  readonly dropped: number
}

/**
 * Counts the messages of behaviors and the writes of replicated data on a node of `troupe dev`, and keeps the latest
 * until an open timeline collects them. Each kind of flow has its own bound, so that ticks displace nothing else.
 */
export class MessageRecorder implements TraceListener {
  readonly isIntercepting = false
  readonly #clock: Clock
  readonly #uid: string
  readonly #node: string
  /** By `TYPE/NAME`. */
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
      const type = familyOf(key)
      return { type, name: key.slice(type.length + 1), calls, errors, buckets }
    })
  }

  collect(): Collected {
    const events = [...this.#flows.values()].flatMap((flow) =>
      flow.events.map(({ make }) => make()),
    )
    const dropped = this.#dropped
    this.#flows.clear()
    this.#bytes = this.#dropped = 0
    return { events, dropped }
  }

  received(traced: TracedMessage): () => void {
    const { id: run, to, type: name, message, sender, flow } = traced
    const type = familyOf(to)
    const subject = {
      run,
      kind: 'message',
      type,
      id: to.slice(type.length + 1),
      name,
      flow,
    } as const
    const ended = this.#begin(subject, sender, message)
    return () => ended(errorOf(traced))
  }

  called({ cause: run, flow }: Sender, id: string): void {
    // A method or task has no flow, and reports its own calls.
    if (run !== undefined && flow !== undefined) this.#keep(flow, () => ({ run, starts: [id] }))
  }

  wrote(key: string, name: string, sender: Sender | undefined): WriteListener | undefined {
    if (key.startsWith(SHARD_HOMES)) return undefined
    const [run, flow] = [`${this.#uid}!${++this.#writes}`, sender?.flow ?? name]
    const ended = this.#begin(
      { run, kind: 'write', type: 'replicator', id: key, name, flow },
      sender,
      '',
    )
    const startedAt = this.#clock.monotonicMs()
    const acknowledgements: Acknowledgement[] = []
    return {
      acknowledged: (node) => {
        acknowledgements.push({ node, afterMs: this.#since(startedAt) })
        this.#keep(flow, () => ({ run, acknowledgements }))
      },
      ended: (problem) =>
        ended(problem === undefined ? undefined : { name: problem, message: UNCONFIRMED }),
    }
  }

  /** Returns the function that records the outcome. */
  #begin(
    subject: Subject,
    sender: Sender | undefined,
    message: unknown,
  ): (error: Progress['error']) => void {
    const { run, type, name, flow, kind } = subject
    const [at, startedAt] = [Math.floor(this.#clock.wallMs()), this.#clock.monotonicMs()]
    const begun = (): TimelineEvent => ({
      ...subject,
      at,
      node: this.#node,
      work: '',
      link: sender?.cause ?? '',
      args: JSON.stringify([messageText(message, TEXT_LENGTH_MAX)]),
      from: sender && { name: sender.name, node: sender.node },
    })
    this.#keep(flow, begun, BEGUN_BYTES + messageBytes(message))
    return (error) => {
      const durationMs = this.#since(startedAt)
      const counts = bounded(this.#counts, `${type}/${name}`, () => new MethodMetrics())
      counts.finished(durationMs)
      if (error !== undefined) counts.errors++
      const status = error === undefined ? 'done' : kind === 'write' ? 'unconfirmed' : 'failed'
      // A failure is rare, and must outlast the successes of its kind.
      if (error !== undefined) this.#keep(FAILURES, begun, BEGUN_BYTES + messageBytes(message))
      this.#keep(error === undefined ? flow : FAILURES, () => ({ run, status, error, durationMs }))
    }
  }

  #keep(flow: string, make: () => TimelineEvent, bytes: number = PROGRESS_BYTES): void {
    const waiting = bounded(this.#flows, flow, () => ({ events: [], bytes: 0 }))
    waiting.events.push({ make, bytes })
    waiting.bytes += bytes
    this.#bytes += bytes
    if (waiting.events.length > FLOW_EVENTS_MAX) this.#dropOldest(waiting)
    while (this.#bytes > BYTES_MAX)
      this.#dropOldest([...this.#flows.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)))
  }

  #dropOldest(waiting: Waiting): void {
    for (const { bytes } of waiting.events.splice(0, Math.ceil(waiting.events.length / 8))) {
      waiting.bytes -= bytes
      this.#bytes -= bytes
      if (bytes >= BEGUN_BYTES) this.#dropped++
    }
  }

  #since(startedAt: number): number {
    return Math.round(10 * (this.#clock.monotonicMs() - startedAt)) / 10
  }
}

interface Subject {
  readonly run: string
  readonly kind: 'message' | 'write'
  readonly type: string
  readonly id: string
  readonly name: string
  readonly flow: string
}

/** Names can be made of data, so those beyond a limit share one entry. */
function bounded<T>(table: Map<string, T>, name: string, create: () => T): T {
  const key = table.size < NAMES_MAX || table.has(name) ? name : 'other/messages'
  let value = table.get(key)
  if (value === undefined) table.set(key, (value = create()))
  return value
}

function errorOf({ outcome, problem }: TracedMessage): Progress['error'] {
  if (outcome === 'Handled') return undefined
  if (outcome === 'Unhandled')
    return { name: outcome, message: 'the behavior does not accept this message' }
  const message = reasonOf(problem).slice(0, TEXT_LENGTH_MAX)
  if (!(problem instanceof Error)) return { name: outcome === 'Failed' ? '' : outcome, message }
  return { name: problem.name, message, stack: problem.stack?.slice(0, 2_000) }
}

const UNCONFIRMED = 'it is applied on this node, and still spreads'
/** The keys in which the runtime stores where each shard runs. */
const SHARD_HOMES = 'sharding|'
const FAILURES = 'failures'
const TEXT_LENGTH_MAX = 500
const BEGUN_BYTES = 800
const PROGRESS_BYTES = 200
const FLOW_EVENTS_MAX = 2_000
const BYTES_MAX = 8 * 1024 * 1024
const NAMES_MAX = 500
