import { Behaviors } from '../../api/behaviors.ts'
import { ActorError } from '../../base/errors.ts'
import type { Interceptor } from '../../api/interceptor.ts'
import type { ActorCell } from './actor-cell.ts'
import { skipsMessage } from './admission.ts'
import type {
  Gatekeeper,
  Handler,
  InterceptedKind,
  SignalHandler,
} from '../../api/behavior-kind.ts'
import {
  type UnwrappedHandlers,
  type CellExtras,
  type InterceptorLayer,
  isIntercepted,
} from './cell-extras.ts'
import { NOT_STARTED } from './cell-status.ts'

/**
 * Wraps a behavior's handlers in its interceptors and receive timeout. The wrappers are composed into one function when
 * the behavior is installed, so actors without any pay nothing.
 */

/** Wraps the actor's later behaviors in an interceptor, and replaces an equal one. */
export function addInterceptor(cell: ActorCell, kind: InterceptedKind): void {
  const extras = cell.ensureExtras()
  const wrappers = extras.wrappers ?? []
  const { interceptor, transforms } = kind
  const others = wrappers.filter(
    (layer) => layer.type !== 'Interceptor' || !isSameInterceptor(interceptor, layer.interceptor),
  )
  if (transforms && wrappers.some((layer) => layer.type === 'Interceptor' && layer.transforms)) {
    throw new ActorError(
      'INVALID_BEHAVIOR',
      `${cell.path} has a second transformMessages around one behavior; join the two functions into one`,
    )
  }
  const layer: InterceptorLayer = { type: 'Interceptor', interceptor, transforms }
  // A literal avoids the sixteen spare slots of a grown array.
  extras.wrappers = others.length === 0 ? [layer] : [...others, layer]
}

function isSameInterceptor(one: Interceptor<unknown>, other: Interceptor<unknown>): boolean {
  return one === other || one.isSame?.(other) === true
}

/** Installs the handlers, wrapped in the actor's interceptors and receive timeout. */
export function installHandlers(
  cell: ActorCell,
  onMessage: Handler,
  onSignal: SignalHandler | undefined,
): void {
  const extras = cell.extras
  if (extras === null) {
    cell.handler = onMessage
    if (onSignal !== undefined) cell.ensureExtras().onSignal = onSignal
    return
  }
  const { wrappers, receiveTimeout, unwrapped: known } = extras
  if (receiveTimeout === undefined && !isIntercepted(extras)) {
    setMessageHandler(cell, extras, onMessage)
    extras.onSignal = onSignal
    extras.unwrapped = undefined
  } else if (
    known !== undefined &&
    known.layers === wrappers &&
    known.receiveTimeout === receiveTimeout
  ) {
    // The wrappers are unchanged, so only the inner handlers need replacing.
    known.onMessage = onMessage
    if (known.onSignal === onSignal) return
    known.onSignal = onSignal
    extras.onSignal = wrapSignalHandler(cell, onSignal)
  } else {
    const unwrapped = { onMessage, onSignal, layers: wrappers, receiveTimeout }
    extras.unwrapped = unwrapped
    setMessageHandler(cell, extras, wrapMessageHandler(cell, unwrapped))
    extras.onSignal = wrapSignalHandler(cell, onSignal)
  }
}

/** Rewraps the current handlers after their wrappers have changed. */
export function rewrapHandlers(cell: ActorCell): void {
  if (cell.handler === NOT_STARTED) return
  const extras = cell.ensureExtras()
  const { onMessage, onSignal } = extras.unwrapped ?? {
    onMessage: extras.handlerBehindGate ?? cell.handler,
    onSignal: extras.onSignal,
  }
  installHandlers(cell, onMessage, onSignal)
}

/** Builds the wrapped message handler, which later behaviors reuse until the wrappers change. */
function wrapMessageHandler(cell: ActorCell, unwrapped: UnwrappedHandlers): Handler {
  let handler = (message: unknown): unknown => unwrapped.onMessage(message, cell)
  for (const interceptor of interceptorsInnermostFirst(cell)) {
    if (interceptor.aroundReceive === undefined) continue
    const receive = handler as (message: unknown) => never
    handler = (message) => interceptor.aroundReceive?.(message, cell, receive)
  }
  const { receiveTimeout } = unwrapped
  if (receiveTimeout === undefined) return handler
  const inner = handler
  return (message) => {
    receiveTimeout.onMessage(message)
    return inner(message)
  }
}

function wrapSignalHandler(cell: ActorCell, onSignal: SignalHandler | undefined): SignalHandler {
  let handler = onSignal ?? unhandled
  for (const interceptor of interceptorsInnermostFirst(cell)) {
    if (interceptor.aroundSignal === undefined) continue
    const inner = handler
    handler = (signal, context) =>
      interceptor.aroundSignal?.(signal, context, (each) => inner(each, context)) ??
      Behaviors.unhandled
  }
  const receiveTimeout = cell.extras?.receiveTimeout
  if (receiveTimeout === undefined) return handler
  const inner = handler
  return (signal, context) => {
    receiveTimeout.restart()
    return inner(signal, context)
  }
}

function unhandled(): typeof Behaviors.unhandled {
  return Behaviors.unhandled
}

/** Yields the current behavior's interceptors, innermost first. */
export function* interceptorsInnermostFirst(cell: ActorCell): Generator<Interceptor<unknown>> {
  const wrappers = cell.extras?.wrappers ?? []
  for (let i = wrappers.length - 1; i >= 0; i--) {
    const layer = wrappers[i]
    if (layer?.type === 'Interceptor') yield layer.interceptor
  }
}

/** Sets the cell's message handler, behind its gatekeeper if it has one. */
function setMessageHandler(cell: ActorCell, extras: CellExtras, handler: Handler): void {
  if (extras.gatekeeper === undefined) cell.handler = handler
  else {
    extras.handlerBehindGate = handler
    cell.handler = gatedHandler
  }
}

/**
 * The handler of all cells with a gatekeeper. A closure per cell, as interceptors use, would cause CPU cache misses
 * with thousands of entities.
 */
const gatedHandler: Handler = (message, context) => {
  const extras = (context as ActorCell).extras as GatedExtras
  if (extras.gatekeeper.letsPass(context)) return handleBehindGate(context as ActorCell, message)
  const receive = (each: unknown): never => handleBehindGate(context as ActorCell, each) as never
  return extras.gatekeeper.keep(message, context, receive)
}

function handleBehindGate(cell: ActorCell, message: unknown): unknown {
  if (cell.dispatcher.attempts.waitingCount !== 0 && skipsMessage(cell, message, 'Fence'))
    return Behaviors.same
  return (cell.extras as GatedExtras).handlerBehindGate(message, cell)
}

interface GatedExtras extends CellExtras {
  gatekeeper: Gatekeeper<unknown>
  handlerBehindGate: Handler
}
