/**
 * OpenTelemetry for actors: the context that is active when a message is told is active when it is
 * handled, also across `await`; and, if wanted, a span for each message that is handled.
 *
 * @module
 */
import {
  context,
  type Context,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from '@opentelemetry/api'
import type { ActorRef } from './actor-ref.ts'
import { typeOf } from './dead-letters.ts'
import type { Observer } from './telemetry/observer.ts'

/** What `openTelemetryObserver` does beyond carrying the context. */
export interface OpenTelemetryOptions {
  /**
   * Which messages get a span. `'None'` (default): none. `'Traced'`: those that were told within a
   * span. `'All'`: every message; those told outside of any span begin a trace.
   */
  readonly spans?: 'None' | 'Traced' | 'All'
  /** Leaves out the spans of messages for which it returns false; the context is carried all the same. */
  readonly filter?: (message: unknown, recipient: ActorRef<never>) => boolean
  /** Where spans come from. Default: the tracer `@troupe/actor` of the global provider. */
  readonly tracer?: Tracer
}

/**
 * An observer that carries OpenTelemetry's context with messages. Needs a context manager, as every
 * use of OpenTelemetry in Node does (`AsyncLocalStorageContextManager`).
 *
 * ```ts
 * ActorSystem.create(guardian, 'shop', { observer: openTelemetryObserver({ spans: 'Traced' }) })
 * ```
 *
 * A span is named after the type of its message and has the attributes `troupe.actor.path` and
 * `troupe.message.type`. It lasts until the handler has returned or its promise is settled. What the
 * handler throws is recorded. Messages of timers belong to no context. The context reaches other
 * nodes through the global propagator (W3C Trace Context in a default SDK setup).
 */
export function openTelemetryObserver(options: OpenTelemetryOptions = {}): Observer {
  const { spans = 'None', filter } = options
  const isWanted = (message: unknown, recipient: ActorRef<never>, parent: Context): boolean =>
    (spans === 'All' || (spans === 'Traced' && trace.getSpan(parent) !== undefined)) &&
    (filter === undefined || filter(message, recipient))
  return {
    told() {
      const active = context.active()
      return active === ROOT_CONTEXT ? undefined : active
    },
    toHeaders(carried) {
      const headers: Record<string, string> = {}
      propagation.inject(contextOf(carried), headers)
      return headers
    },
    handling(message, recipient, carried, handle) {
      const parent = contextOf(carried)
      if (!isWanted(message, recipient, parent)) return context.with(parent, handle)
      // Asked for each time: the global provider may be set after the system was created.
      const tracer = options.tracer ?? trace.getTracer(TRACER_NAME)
      const type = typeOf(message)
      const attributes = { 'troupe.actor.path': recipient.path, 'troupe.message.type': type }
      const span = tracer.startSpan(type, { kind: SpanKind.CONSUMER, attributes }, parent)
      return context.with(trace.setSpan(parent, span), () => handledWithin(span, handle))
    },
  }
}

/** `carried` is a context from this process, or headers from another node. */
function contextOf(carried: unknown): Context {
  if (carried === undefined) return ROOT_CONTEXT
  if (typeof (carried as Partial<Context>).getValue === 'function') return carried as Context
  return propagation.extract(ROOT_CONTEXT, carried)
}

/** Ends `span` when the handler is done, and hands on what it did. */
function handledWithin(span: Span, handle: () => unknown): unknown {
  let result: unknown
  try {
    result = handle()
  } catch (error) {
    recordFailure(span, error)
    throw error
  }
  if (result instanceof Promise) {
    result.then(
      () => span.end(),
      (error: unknown) => recordFailure(span, error),
    )
  } else span.end()
  return result
}

function recordFailure(span: Span, error: unknown): void {
  const exception = error instanceof Error ? error : String(error)
  span.recordException(exception)
  const message = error instanceof Error ? error.message : exception
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(message) })
  span.end()
}

const TRACER_NAME = '@troupe/actor'
