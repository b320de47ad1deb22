/** Records a node's entity calls, reminders and tasks for the timeline, under `troupe dev` and in tests. */
import type { TraceListener } from '@troupe/actor/spi'
import { TroupeError, type TroupeErrorCode, UserError } from '../../errors.ts'
import type { Timers } from '../../timers.ts'
import { type Failure, toFailure } from '../../record/failure.ts'
import { maskedStart } from '../../terminal.ts'
import { toError } from '../../record/to-error.ts'
import { type Call, kindOf, type Reply } from '../../record/protocol.ts'
import type { Reminder } from '../../record/record.ts'
import { type Applied, bounded, boundedArguments, STARTS_MAX, summaryOf } from './changes.ts'
import type { Begun, Progress, TimelineError, TimelineSink } from './types.ts'

interface Subject {
  readonly definition: { readonly name: string }
  readonly id: string
}

interface Writer {
  readonly failure: Reply | undefined
  whenDurable(waiter: (failure?: Reply) => void): void
}

export class Recorder {
  readonly #sink: TimelineSink
  readonly #node: string
  readonly #uid: string
  readonly #timers: Timers
  readonly #messages: TraceListener | undefined
  #count = 0

  constructor(
    sink: TimelineSink,
    node: string,
    uid: string,
    timers: Timers,
    messages?: TraceListener,
  ) {
    this.#messages = messages
    this.#sink = sink
    this.#node = node
    this.#uid = uid
    this.#timers = timers
  }

  call(subject: Subject, call: Call, isQuery = false): Recording {
    const own = `${call.caller}.${call.sequence}`
    const work = (call.attemptKey ?? call.key)?.id ?? own
    const isSend = kindOf(call) === 'Send'
    return this.#begin(subject, {
      kind: isQuery ? 'query' : isSend ? 'send' : 'call',
      name: call.method,
      args: boundedArguments(call.args),
      caller: call.user && bounded(call.user),
      work,
      link: isSend ? work : own,
    })
  }

  work(subject: Subject, kind: 'reminder' | 'task', { name, key, callId }: Reminder): Recording {
    const args = JSON.stringify(key === '' ? [] : [key])
    return this.#begin(subject, { kind, name, args, work: callId, link: callId })
  }

  commit(subject: Subject, { run, name }: Begun): Recording {
    return this.#begin(subject, { kind: 'commit', name, args: '[]', work: '', link: run })
  }

  /**
   * Records a load that fails with a `TroupeError`, because that failure blocks the entity's reminders, sends and
   * tasks.
   */
  watchLoad(subject: Subject, loading: Promise<unknown> | undefined): void {
    loading?.catch((error: unknown) => {
      if (!(error instanceof TroupeError)) return
      const what = { kind: 'load', name: 'state', args: '[]', work: 'load', link: '' } as const
      this.#begin(subject, what).ended(toFailure(error), undefined, error)
    })
  }

  #begin(
    { definition, id }: Subject,
    what: Omit<Begun, 'run' | 'at' | 'node' | 'type' | 'id'>,
  ): Recording {
    const run = `${this.#uid}#${++this.#count}`
    const begun = { run, at: this.#timers.now(), node: this.#node, type: definition.name, id }
    if (!MESSAGES.has(what.kind))
      this.#messages?.began?.(`${definition.name}/${id}`, `the ${what.kind} ${what.name}`)
    return new Recording(this.#sink, this.#timers, { ...begun, ...what }, this.#messages)
  }
}

export class Recording {
  readonly begun: Begun
  readonly #sink: TimelineSink
  readonly #timers: Timers
  readonly #messages: TraceListener | undefined
  readonly #startedAt: number
  #applied: Applied | undefined
  #callCount = 0
  #hasEnded = false

  constructor(sink: TimelineSink, timers: Timers, begun: Begun, messages?: TraceListener) {
    this.#messages = messages
    this.begun = begun
    this.#sink = sink
    this.#timers = timers
    this.#startedAt = timers.elapsed()
    sink.add(begun)
  }

  /** Links a nested call, given by its id, to this timeline entry. */
  readonly calls = (link: string): void => {
    if (++this.#callCount <= STARTS_MAX) this.#sink.add({ run: this.begun.run, starts: [link] })
  }

  applied(applied: Applied): void {
    this.#applied = applied
  }

  /** Records the outcome, unless one is already recorded. `thrown` is the error behind a failure. */
  ended(reply: Reply, entity?: Writer, thrown?: unknown): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    const { type, id, kind, name } = this.begun
    this.#messages?.stepped?.(`${type}/${id} ran the ${kind} ${name}`)
    const outcome = entity?.failure?.type === 'Retry' ? entity.failure : reply
    if (outcome.type !== 'Result') return this.#failed(outcome, thrown)
    const result = bounded(outcome.value)
    if (this.#applied === undefined) return this.#report({ status: 'done', result })
    this.#sink.add({
      run: this.begun.run,
      status: 'unconfirmed',
      result,
      ...summaryOf(this.#applied),
    })
    entity?.whenDurable((failure) => {
      if (failure === undefined) this.#report({ status: 'done' })
      else if (failure.type === 'Retry') this.#report({ error: errorOf(failure) })
      else if (failure.type === 'Failure') this.#failed(failure, undefined)
    })
  }

  interrupted(reason: string): void {
    this.ended({ type: 'Retry', reason })
  }

  /** Records the reply to a duplicate or refused call, whose method does not run. */
  repeated(reply: Reply): void {
    this.#hasEnded = true
    if (reply.type === 'Result') this.#report({ status: 'repeated', result: bounded(reply.value) })
    else if (reply.type === 'Failure' && reply.kind !== 'Troupe')
      this.#report({ status: 'repeated', error: errorOf(reply) })
    else
      this.#report({
        status: reply.type === 'Retry' ? 'interrupted' : 'failed',
        error: errorOf(reply),
      })
  }

  #failed(reply: Exclude<Reply, { type: 'Result' }>, thrown: unknown): void {
    const status = reply.type === 'Retry' ? 'interrupted' : 'failed'
    const shown = errorOf(reply)
    this.#report({ status, error: shown, changes: [], effects: [] })
    if (MESSAGES.has(this.begun.kind))
      this.#messages?.callEnded?.(
        this.begun.link,
        reply.type === 'Retry' ? 'Dropped' : 'Failed',
        shown.message,
      )
    if (reply.type === 'Retry' || !WITHOUT_CALLER.has(this.begun.kind)) return
    const error = thrown ?? toError(reply)
    if (!isExpected(error)) this.#sink.unexpected?.(error, this.begun)
  }

  #report(progress: Omit<Progress, 'run'>): void {
    const durationMs = Math.round(10 * (this.#timers.elapsed() - this.#startedAt)) / 10
    this.#sink.add({ run: this.begun.run, durationMs, ...progress })
  }
}

function errorOf(
  reply: Failure | { readonly type: 'Retry'; readonly reason: string },
): TimelineError {
  if (reply.type === 'Retry') return { name: '', message: cut(reply.reason) }
  const { code, name = 'Error', message, stack } = reply
  if (reply.kind === 'Other')
    return { name: cut(name), message: cut(message), stack: stack && cut(stack) }
  return { name: cut(code ?? (toError(reply) as UserError).code), message: cut(message) }
}

function cut(text: string): string {
  return maskedStart(text, 2_000) + (text.length > 2_000 ? '…' : '')
}

/**
 * Returns true for a `UserError`, or if the error or its `cause` is transient, as after a crash, partition or outage.
 */
function isExpected(error: unknown): boolean {
  const isTransient = (each: unknown): boolean =>
    each instanceof TroupeError && TRANSIENT.has(each.code)
  return error instanceof UserError || isTransient(error) || isTransient((error as Error).cause)
}

const MESSAGES = new Set<Begun['kind']>(['call', 'query', 'send'])
const WITHOUT_CALLER = new Set<Begun['kind']>(['reminder', 'send', 'task', 'load'])
const TRANSIENT = new Set<TroupeErrorCode>([
  'CALL_ENDED',
  'CALL_EXPIRED',
  'CALL_TIMED_OUT',
  'MAILBOX_FULL',
  'NODE_STOPPED',
  'OUTCOME_UNKNOWN',
  'STORE_UNAVAILABLE',
])
