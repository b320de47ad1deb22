import { Behaviors } from '../behaviors.ts'
import { ActorError } from '../errors.ts'
import type { Interceptor } from '../interceptor.ts'
import type { ActorCell } from './actor-cell.ts'
import { skipsMessage } from './admission.ts'
import type { Gatekeeper, Handler, InterceptedKind, SignalHandler } from './behavior-kind.ts'
import { type Bare, type CellExtras, type InterceptorLayer, isIntercepted } from './cell-extras.ts'
import { NOT_STARTED } from './cell-status.ts'

/**
 * Wraps a behavior's handlers in its interceptors and receive timeout. The wrappers are composed into one function when
 * the behavior is installed, so actors without any pay nothing.
 */

/** Wraps the actor's later behaviors in an interceptor, and replaces an equal one. */
export function addInterceptor(cell: ActorCell, kind: InterceptedKind): void {
  const extras = cell.extra()
  const layers = extras.layers ?? []
  const { interceptor, transforms } = kind
  const others = layers.filter(
    (layer) => layer.type !== 'Interceptor' || !isSame(interceptor, layer.interceptor),
  )
  if (transforms && layers.some((layer) => layer.type === 'Interceptor' && layer.transforms)) {
    throw new ActorError(
      'INVALID_BEHAVIOR',
      `${cell.path} has a second transformMessages around one behavior; join the two functions into one`,
    )
  }
  const layer: InterceptorLayer = { type: 'Interceptor', interceptor, transforms }
  // A literal avoids the sixteen spare slots of a grown array.
  extras.layers = others.length === 0 ? [layer] : [...others, layer]
}

function isSame(one: Interceptor<unknown>, other: Interceptor<unknown>): boolean {
  return one === other || one.isSame?.(other) === true
}

/** Installs the handlers, wrapped in the actor's interceptors and receive timeout. */
export function surround(
  cell: ActorCell,
  onMessage: Handler,
  onSignal: SignalHandler | undefined,
): void {
  const extras = cell.extras
  if (extras === null) {
    cell.handler = onMessage
    if (onSignal !== undefined) cell.extra().onSignal = onSignal
    return
  }
  const { layers, silence, bare: known } = extras
  if (silence === undefined && !isIntercepted(extras)) {
    handleBy(cell, extras, onMessage)
    extras.onSignal = onSignal
    extras.bare = undefined
  } else if (known !== undefined && known.layers === layers && known.silence === silence) {
    // The wrappers are unchanged, so only the inner handlers need replacing.
    known.onMessage = onMessage
    if (known.onSignal === onSignal) return
    known.onSignal = onSignal
    extras.onSignal = signalsAround(cell, onSignal)
  } else {
    const bare = { onMessage, onSignal, layers, silence }
    extras.bare = bare
    handleBy(cell, extras, messagesAround(cell, bare))
    extras.onSignal = signalsAround(cell, onSignal)
  }
}

/** Rewraps the current handlers after their wrappers have changed. */
export function surroundAgain(cell: ActorCell): void {
  if (cell.handler === NOT_STARTED) return
  const extras = cell.extra()
  const { onMessage, onSignal } = extras.bare ?? {
    onMessage: extras.gated ?? cell.handler,
    onSignal: extras.onSignal,
  }
  surround(cell, onMessage, onSignal)
}

/** Builds the wrapped message handler, which later behaviors reuse until the wrappers change. */
function messagesAround(cell: ActorCell, bare: Bare): Handler {
  let handler = (message: unknown): unknown => bare.onMessage(message, cell)
  for (const interceptor of fromInnermost(cell)) {
    if (interceptor.aroundReceive === undefined) continue
    const receive = handler as (message: unknown) => never
    handler = (message) => interceptor.aroundReceive?.(message, cell, receive)
  }
  const { silence } = bare
  if (silence === undefined) return handler
  const inner = handler
  return (message) => {
    silence.broken(message)
    return inner(message)
  }
}

function signalsAround(cell: ActorCell, onSignal: SignalHandler | undefined): SignalHandler {
  let handler = onSignal ?? unhandled
  for (const interceptor of fromInnermost(cell)) {
    if (interceptor.aroundSignal === undefined) continue
    const inner = handler
    handler = (signal, context) =>
      interceptor.aroundSignal?.(signal, context, (each) => inner(each, context)) ??
      Behaviors.unhandled
  }
  const silence = cell.extras?.silence
  if (silence === undefined) return handler
  const inner = handler
  return (signal, context) => {
    silence.restart()
    return inner(signal, context)
  }
}

function unhandled(): typeof Behaviors.unhandled {
  return Behaviors.unhandled
}

/** Yields the current behavior's interceptors, innermost first. */
export function* fromInnermost(cell: ActorCell): Generator<Interceptor<unknown>> {
  const layers = cell.extras?.layers ?? []
  for (let i = layers.length - 1; i >= 0; i--) {
    const layer = layers[i]
    if (layer?.type === 'Interceptor') yield layer.interceptor
  }
}

/** Sets the cell's message handler, behind its gatekeeper if it has one. */
function handleBy(cell: ActorCell, extras: CellExtras, handler: Handler): void {
  if (extras.gatekeeper === undefined) cell.handler = handler
  else {
    extras.gated = handler
    cell.handler = pastGatekeeper
  }
}

/**
 * The handler of all cells with a gatekeeper. A closure per cell, as interceptors use, would cause CPU cache misses
 * with thousands of entities.
 */
const pastGatekeeper: Handler = (message, context) => {
  const extras = (context as ActorCell).extras as GatedExtras
  if (extras.gatekeeper.letsPass(context)) return admit(context as ActorCell, message)
  const receive = (each: unknown): never => admit(context as ActorCell, each) as never
  return extras.gatekeeper.keep(message, context, receive)
}

function admit(cell: ActorCell, message: unknown): unknown {
  if (cell.dispatcher.attempts.waiting !== 0 && skipsMessage(cell, message, 'Fence'))
    return Behaviors.same
  return (cell.extras as GatedExtras).gated(message, cell)
}

interface GatedExtras extends CellExtras {
  gatekeeper: Gatekeeper<unknown>
  gated: Handler
}
