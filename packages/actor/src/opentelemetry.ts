/**
 * OpenTelemetry for actors. Propagates the sender's context to each message's handler, also across `await`, and
 * optionally creates a span per message.
 *
 * @module
 */
import {
  context,
  type Context,
  createContextKey,
  propagation,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from '@opentelemetry/api'
import type { ActorRef } from './refs/actor-ref.ts'
import { typeOf } from './api/dead-letters.ts'
import { reasonOf, unsuppressed } from './base/errors.ts'
import { type CatchingObserver, CAUGHT, type Observer } from './api/observer.ts'

/** Options for `openTelemetryObserver`. */
export interface OpenTelemetryOptions {
  /**
   * Which messages get a span. `'None'` (default): none. `'Traced'`: those sent within a span. `'All'`: every message;
   * one sent outside any span begins a trace.
   */
  readonly spans?: 'None' | 'Traced' | 'All'
  /** Return false to omit a message's span. The context is still propagated. */
  readonly filter?: (message: unknown, recipient: ActorRef<never>) => boolean
  /** Creates the spans. Default: the global provider's tracer `@troupe/actor`. */
  readonly tracer?: Tracer
}

/**
 * Creates an observer that propagates OpenTelemetry context with messages. It needs the usual Node.js context manager,
 * `AsyncLocalStorageContextManager`.
 *
 * ```ts
 * ActorSystem.create(guardian, 'shop', { observer: openTelemetryObserver({ spans: 'Traced' }) })
 * ```
 *
 * A span is named after its message's type, and has the attributes `troupe.actor.path` and `troupe.message.type`. It
 * lasts until the handler returns or its promise settles, and records any error. Timer messages have no context. The
 * context reaches other nodes through the global propagator (W3C Trace Context in a default SDK setup).
 */
export function openTelemetryObserver(options: OpenTelemetryOptions = {}): Observer {
  const { spans = 'None', filter } = options
  const isWanted = (message: unknown, recipient: ActorRef<never>, parent: Context): boolean =>
    (spans === 'All' || (spans === 'Traced' && trace.getSpan(parent) !== undefined)) &&
    (filter === undefined || filter(message, recipient))
  const observer: CatchingObserver = {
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
      if (!isWanted(message, recipient, parent))
        return context.with(parent.getValue(OWN) ? parent.deleteValue(OWN) : parent, handle)
      // Look up the tracer each time, because the global provider may be set after the system starts.
      const tracer = options.tracer ?? trace.getTracer(TRACER_NAME)
      const type = typeOf(message)
      const attributes = { 'troupe.actor.path': recipient.path, 'troupe.message.type': type }
      const span = tracer.startSpan(type, { kind: SpanKind.CONSUMER, attributes }, parent)
      const within = trace.setSpan(parent, span).setValue(OWN, span)
      return context.with(within, () => runInSpan(span, handle))
    },
    [CAUGHT](error, isRefusal) {
      const span = context.active().getValue(OWN) as Span | undefined
      if (span !== undefined) recordError(span, error, isRefusal)
    },
  }
  return observer
}

/** `carried` is a context from this process, or headers from another node. */
function contextOf(carried: unknown): Context {
  if (carried === undefined) return ROOT_CONTEXT
  if (typeof (carried as Partial<Context>).getValue === 'function') return carried as Context
  return propagation.extract(ROOT_CONTEXT, carried)
}

/** Runs `handle`, ends `span` when it finishes, and passes on its result or error. */
function runInSpan(span: Span, handle: () => unknown): unknown {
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
  recordError(span, error, false)
  span.end()
}

function recordError(span: Span, error: unknown, isRefusal: boolean): void {
  const exception = error instanceof Error ? unsuppressed(error) : reasonOf(error)
  span.recordException(exception)
  if (isRefusal) return
  const {
    code,
    name = '_OTHER',
    message = exception,
  } = Object(error) as Partial<NodeJS.ErrnoException>
  span.setAttribute('error.type', typeof code === 'string' ? code : name)
  span.setStatus({ code: SpanStatusCode.ERROR, message: reasonOf(message) })
}

/** The span of the message being handled. If the message has none, the active span is its sender's. */
const OWN = createContextKey('troupe span')
const TRACER_NAME = '@troupe/actor'
