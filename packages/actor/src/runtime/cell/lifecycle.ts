import { Behaviors } from '../../api/behaviors.ts'
import { typeOf } from '../../api/dead-letters.ts'
import { ActorError, catchIfPromise } from '../../base/errors.ts'
import { reportedMarkOf } from '../supervision/reported-error.ts'
import { RestartPolicy } from '../supervision/restart-policy.ts'
import { RestartPace } from '../supervision/restart-pace.ts'
import { drainMailbox, dropEntry, mailboxSize } from '../mailbox/operations.ts'
import { deliveredMessageOf, type RuntimeEntry } from '../../refs/runtime-entry.ts'
import { timerTask } from '../../platform/platform.ts'
import { Failure, SystemMessage } from '../../refs/internal-ref.ts'
import { ActorFailedEvents } from '../../api/actor-failed.ts'
import { mistakeLog } from '../../diagnostics/mistakes.ts'
import { cancelTimers } from '../timers/actor-timers.ts'
import type { ActorCell } from './actor-cell.ts'
import { type Kind, kindOf, type SupervisedKind } from '../../api/behavior-kind.ts'
import type { CellExtras, SupervisionLayer } from './cell-extras.ts'
import { DEAD, HELD_READY, NOT_STARTED, READY } from './cell-status.ts'
import {
  onChildTerminated,
  unwatchChildren,
  notifyWatchers,
  onDeathNotice,
  unwatchAll,
} from './death-watch.ts'
import {
  decideOnFailure,
  failAskOnThrow,
  reportPermanentStop,
  type Verdict,
} from '../supervision/failure.ts'
import { innermostResource } from './resource.ts'

/**
 * The cold paths of a cell: starting, waiting, failing, restarting and stopping.
 *
 * While a cell waits for a promise, its children or a backoff, user messages are suspended. System messages are still
 * handled, so it can be stopped. Each suspension has an id, and outcomes of earlier ones are ignored.
 */
export function handleSystemMessage(cell: ActorCell, message: SystemMessage): void {
  switch (message.type) {
    case 'Start':
      // End the suspension of `postponeStart`.
      if (cell.status === HELD_READY && cell.extras?.suspension === undefined) cell.status = READY
      if (cell.status !== DEAD && !isStarted(cell)) cell.installBehavior(message.detail as Kind)
      return
    case 'Stop':
      beginStop(cell, undefined)
      return
    case 'Watch': {
      const watcher = message.ref
      if (watcher === undefined) return
      if (cell.status === DEAD) watcher.tellSystem(new SystemMessage('DeathNotice', cell))
      // The parent is always notified, so children save the memory of a watcher map.
      else if (watcher !== cell.parent) {
        ;(cell.ensureExtras().watchers ??= new Map()).set(watcher.identity, watcher)
      }
      return
    }
    case 'Unwatch':
      cell.extras?.watchers?.delete(message.ref?.identity)
      return
    case 'DeathNotice':
      if (message.ref !== undefined) onDeathNotice(cell, message.ref, message.detail)
      return
    case 'ChildTerminated':
      if (message.ref === undefined) return
      onChildTerminated(cell, message.ref, message.detail)
      continueStopOrRestart(cell)
      return
    case 'Settled': {
      const awaited = cell.extras?.awaitedMessage
      if (!resumeIfCurrent(cell, message.suspensionId)) return
      cell.extras?.receiveTimeout?.onHandlerSettled()
      cell.become(message.detail, awaited)
      return
    }
    case 'SettledWithError': {
      const awaited = cell.extras?.awaitedMessage
      if (resumeIfCurrent(cell, message.suspensionId)) handleFailure(cell, message.detail, awaited)
      else reportLateFailure(cell, message.detail)
      return
    }
    case 'RestartDue':
      if (
        cell.extras?.suspensionId !== message.suspensionId ||
        cell.extras.suspension !== 'Restarting'
      )
        return
      cell.extras.isBackingOff = false
      continueStopOrRestart(cell)
      return
    case 'ResourceEnded':
      continueStopOrRestart(cell)
      return
    default:
      return message.type satisfies never
  }
}

// ---- waiting for an async handler ----

/** Suspends user messages until `work` settles or times out. */
export function suspendUntilSettled(
  cell: ActorCell,
  work: Promise<unknown>,
  message: unknown,
): void {
  const suspensionId = suspend(cell, 'Awaiting')
  cell.ensureExtras().awaitedMessage = message
  startHandlerTimeout(cell)
  work.then(
    (next) => cell.tellSystem(new SystemMessage('Settled', undefined, next, suspensionId)),
    (error: unknown) =>
      cell.tellSystem(new SystemMessage('SettledWithError', undefined, error, suspensionId)),
  )
}

/** Starts or restarts the timeout of the pending async handler. */
export function startHandlerTimeout(cell: ActorCell): void {
  const extras = cell.ensureExtras()
  if (extras.suspension !== 'Awaiting') return
  cancelSuspensionTimer(cell, extras)
  const { suspensionId } = extras
  const timeoutMs = extras.handlerTimeoutMs ?? cell.system.settings.handlerTimeoutMs
  startSuspensionTimer(cell, timeoutMs, () =>
    cell.tellSystem(
      new SystemMessage(
        'SettledWithError',
        undefined,
        handlerTimeoutError(cell, timeoutMs),
        suspensionId,
      ),
    ),
  )
}

function handlerTimeoutError(cell: ActorCell, timeoutMs: number): ActorError {
  return new ActorError(
    'HANDLER_TIMED_OUT',
    `an async handler of ${cell.path} did not finish within ${timeoutMs} ms; ` +
      `give the work a timeout of its own, or raise handlerTimeoutMs`,
  )
}

/** Logs the failure of an async handler that was abandoned after a timeout, stop or restart. */
function reportLateFailure(cell: ActorCell, error: unknown): void {
  if (error instanceof ActorError && error.code === 'HANDLER_TIMED_OUT') return
  logWithPath(
    cell,
    'warn',
    { err: error },
    'async handler failed after its timeout or after the actor stopped or restarted',
  )
}

export function suspend(cell: ActorCell, why: 'Awaiting' | 'Restarting' | 'Stopping'): number {
  const extras = cell.ensureExtras()
  cancelSuspensionTimer(cell, extras)
  extras.suspension = why
  // This runs inside a turn, so the status must be HELD_READY, not HELD.
  cell.status = HELD_READY
  return ++extras.suspensionId
}

/** Resumes user messages and returns true, if `suspensionId` is the current suspension. */
function resumeIfCurrent(cell: ActorCell, suspensionId: number): boolean {
  const extras = cell.extras
  if (extras === null || extras.suspension !== 'Awaiting' || extras.suspensionId !== suspensionId)
    return false
  resume(cell, extras)
  return true
}

function resume(cell: ActorCell, extras: CellExtras): void {
  cancelSuspensionTimer(cell, extras)
  extras.suspension = undefined
  extras.awaitedMessage = undefined
  // A timed-out handler may never settle, so clear its log fields here.
  if (extras.logFields !== undefined) cell.logFields = undefined
  cell.status = READY
}

function startSuspensionTimer(cell: ActorCell, delayMs: number, fire: () => void): void {
  const whenSkipped = cell.ensureExtras().suspension === 'Awaiting' ? 'Forbid' : undefined
  const timer = timerTask(fire, whenSkipped)
  cell.ensureExtras().suspensionTimer = timer
  cell.system.platform.timers.start(timer, delayMs)
}

function cancelSuspensionTimer(cell: ActorCell, extras: CellExtras): void {
  if (extras.suspensionTimer === undefined) return
  cell.system.platform.timers.cancel(extras.suspensionTimer)
  extras.suspensionTimer = undefined
}

// ---- failing ----

/**
 * Adds a supervisor. It replaces one for the same error class, so that behaviors can recurse, and inherits its restart
 * count if the strategy is equal. A default supervisor with a `RestartPace` stays, to take over if this one gives up.
 */
export function addSupervisor(
  cell: ActorCell,
  { errorClass, strategy, inner }: SupervisedKind,
): void {
  const extras = cell.ensureExtras()
  const wrappers = extras.wrappers ?? []
  const known = wrappers.find(
    (layer): layer is SupervisionLayer =>
      layer.type === 'Supervision' && layer.errorClass === errorClass && layer.pace === undefined,
  )
  const decision =
    known?.decision.hasSameStrategy(strategy) === true
      ? known.decision
      : new RestartPolicy(strategy)
  const layer: SupervisionLayer = { type: 'Supervision', errorClass, decision, initial: inner }
  if (decision.isDefaultStrategy) layer.pace = new RestartPace()
  extras.wrappers = [...wrappers.filter((each) => each !== known), layer]
}

/** Handles a handler's exception or rejection, as the innermost matching supervisor decides. */
export function handleFailure(cell: ActorCell, error: unknown, message: unknown): void {
  const { system } = cell
  system.failures++
  if (cell.status === DEAD || cell.extras?.suspension === 'Stopping') {
    logWithPath(cell, 'error', { err: error }, 'actor failed while stopping')
    return
  }
  const extras = cell.ensureExtras()
  const isAsk = failAskOnThrow(cell, deliveredMessageOf(message), error)
  const { layer, decision } = decideOnFailure(cell, error, message, isAsk)
  reportFailure(cell, error, deliveredMessageOf(message), { layer, decision })
  if (layer?.decision.isChosenByUser(decision) !== true && reportedMarkOf(error) === undefined) {
    const parent = cell.parent as ActorCell | undefined
    system.tap?.tracer?.onActorFailed(
      cell,
      error,
      parent?.extras?.watching?.has(cell) ? parent : undefined,
    )
  }
  switch (decision.type) {
    case 'Resume':
      return
    case 'Stop':
      reportPermanentStop(cell)
      beginStop(cell, new Failure(error, deliveredMessageOf(message), layer !== undefined))
      return
    case 'Restart': {
      const index = extras.wrappers?.indexOf(layer as SupervisionLayer) ?? 0
      extras.wrappers = extras.wrappers?.filter(
        (each, at) => at <= index || each.type === 'Resource',
      )
      system.failedMessageTypes.set(
        cell,
        message === undefined ? 'Start' : typeOf(deliveredMessageOf(message)),
      )
      if (layer?.decision.hasUnlimitedBackoff === true && decision.delayMs > 0)
        system.failedMessageTypes.delete(cell)
      beginRestart(cell, layer as SupervisionLayer, decision)
      return
    }
    default:
      return decision satisfies never
  }
}

/** Reports a failure to the log, the event stream and the observer. */
function reportFailure(
  cell: ActorCell,
  cause: unknown,
  message: unknown,
  { layer, decision }: Verdict,
): void {
  const { system } = cell
  // `undefined` is never a valid message.
  const messageType = message === undefined ? 'Start' : typeOf(message)
  const isRestarted =
    decision.type === 'Restart' ||
    (layer === undefined && cell.parent?.extras?.traits?.restartsChildren === true)
  const at = system.platform.clock.wallMs()
  system.recentFailures.record(cell, cause, { at, messageType, isRestarted })
  if (decision.logLevel !== 'off') {
    const fields = { err: cause, messageType, decision: isRestarted ? 'Restart' : decision.type }
    // Avoid logging a shared failure, such as a database outage, for every restarting actor.
    const reportedMark = reportedMarkOf(cause)
    const isNews =
      reportedMark === undefined || (reportedMark === 'Restarts' && decision.type !== 'Restart')
    logWithPath(cell, isNews ? decision.logLevel : 'debug', fields, 'actor failed')
  }
  system.eventStream.publish(ActorFailedEvents, {
    type: 'ActorFailed',
    ref: cell,
    cause,
    decision: decision.type,
  })
  const { observer } = system
  if (observer !== undefined) {
    notifyObserver(cell, () => observer.failed?.(cell, cause, decision.type))
  }
}

/** Signals that a message adapter threw. Rethrows the error if the behavior leaves the signal unhandled. */
export function signalAdaptionFailure(
  cell: ActorCell,
  adapted: RuntimeEntry,
  error: unknown,
): unknown {
  const signal = { type: 'MessageAdaptionFailure', cause: error } as const
  adapted.deliveredMessage = signal
  const next = cell.extras?.onSignal?.(signal, cell)
  if (next === undefined || next === Behaviors.unhandled) throw error
  mistakeLog(cell.system, { log: cell.system.rateLimitedLog, isAdvice: true }).warn(
    { actor: cell.path, err: error },
    'message conversion failed in an adapter, pipeToSelf or context.ask, and the signal handler ignored or handled that. Return Behaviors.unhandled for signals that you do not expect',
  )
  return next
}

// ---- restarting ----

function beginRestart(
  cell: ActorCell,
  layer: SupervisionLayer,
  { delayMs, stopChildren }: { readonly delayMs: number; readonly stopChildren: boolean },
): void {
  const extras = cell.ensureExtras()
  if (isStarted(cell)) signalAndLogErrors(cell, { type: 'PreRestart' })
  cell.system.restarts++
  cell.system.restartsByActor.set(cell, cell.restartCount + 1)
  const suspensionId = suspend(cell, 'Restarting')
  cancelAllTimers(cell, extras)
  clearBehavior(cell)
  extras.restartingSupervisor = layer
  if (stopChildren) {
    unwatchChildren(cell, extras)
    for (const child of extras.children?.values() ?? []) {
      // The restarted behavior does not know these children, so it must not receive their `Terminated`.
      extras.watching?.delete(child)
      child.tellSystem(new SystemMessage('Stop'))
    }
  }
  extras.keepsChildren = !stopChildren
  extras.isBackingOff = true
  // Restart through a system message even without a delay, so that a repeatedly failing start cannot recurse.
  const due = (): void =>
    cell.tellSystem(new SystemMessage('RestartDue', undefined, undefined, suspensionId))
  if (delayMs > 0) startSuspensionTimer(cell, delayMs, due)
  else due()
}

/** Continues a stop or restart if it has nothing left to wait for. */
function continueStopOrRestart(cell: ActorCell): void {
  const extras = cell.extras
  if (extras === null) return
  const alone = extras.children === undefined || extras.children.size === 0
  if (extras.suspension === 'Stopping' && alone) finishStop(cell, extras)
  else if (extras.suspension === 'Restarting' && (alone || extras.keepsChildren)) {
    const resource = innermostResource(cell, extras.restartingSupervisor)
    if (resource !== undefined) return resource.close()
    if (extras.isBackingOff) return
    const layer = extras.restartingSupervisor
    extras.restartingSupervisor = undefined
    resume(cell, extras)
    // The restarted behavior does not know about stashed messages, so requeue them. Outer wrappers keep the buffer
    // itself.
    cell.putBack(extras.stash?.drain() ?? [])
    layer?.pace?.onRestart(mailboxSize(cell))
    // If this start fails too, the same supervisor decides again.
    if (layer !== undefined) cell.installBehavior(layer.initial, true)
  }
}

// ---- stopping ----

/** Stops the actor's children, then signals `PostStop`, then closes its resources. `failure` is the cause, if any. */
export function beginStop(cell: ActorCell, failure: Failure | undefined): void {
  if (cell.status === DEAD || cell.extras?.suspension === 'Stopping') return
  // Fast path: most actors have no children, watchers or signal handler.
  if (cell.extras === null) {
    markTerminated(cell, failure)
    return
  }
  const extras = cell.extras
  suspend(cell, 'Stopping')
  extras.failure = failure
  extras.gatekeeper?.stopping?.(cell)
  cancelAllTimers(cell, extras)
  for (const child of extras.children?.values() ?? []) child.tellSystem(new SystemMessage('Stop'))
  continueStopOrRestart(cell)
}

function finishStop(cell: ActorCell, extras: CellExtras): void {
  if (isStarted(cell)) signalAndLogErrors(cell, { type: 'PostStop' })
  const resource = innermostResource(cell)
  if (resource !== undefined) {
    // This function runs again when the resource has closed, and must not repeat the signal.
    clearBehavior(cell)
    return resource.close()
  }
  if (extras.postStop !== undefined) runAndLogErrors(cell, 'stopped', extras.postStop)
  extras.gatekeeper?.stopped?.(cell)
  cell.system.abandonedWork.onActorStopped(cell, extras)
  cell.status = DEAD
  // The `PostStop` handler may have started new timers.
  cancelAllTimers(cell, extras)
  for (const entry of extras.stash?.drain() ?? []) {
    dropEntry(cell, entry, 'ActorStopped')
  }
  for (const adapter of extras.adapters ?? []) adapter.terminate()
  unwatchAll(cell, extras)
  markTerminated(cell, extras.failure as Failure | undefined)
  notifyWatchers(cell, extras)
  cell.extras = null
}

/** Marks the cell dead, drains its mailbox and notifies its parent. */
function markTerminated(cell: ActorCell, failure: Failure | undefined): void {
  cell.status = DEAD
  clearBehavior(cell)
  cell.system.abandonedWork.onMailboxDrained(cell, drainMailbox(cell))
  cell.parent?.tellSystem(new SystemMessage('ChildTerminated', cell, failure))
  cell.system.actorsStopped++
  const { observer } = cell.system
  if (observer !== undefined) notifyObserver(cell, () => observer.stopped?.(cell))
}

/** Cancels the timers and the receive timeout, which must not outlive their behavior. */
function cancelAllTimers(cell: ActorCell, extras: CellExtras): void {
  cancelTimers(cell)
  extras.receiveTimeout?.cancel()
  extras.receiveTimeout = undefined
}

function signalAndLogErrors(
  cell: ActorCell,
  signal: { type: 'PostStop' } | { type: 'PreRestart' },
): void {
  runAndLogErrors(cell, signal.type, () => {
    const next = cell.extras?.onSignal?.(signal, cell)
    if (next !== undefined) kindOf(next)
  })
}

/** Runs a behavior's cleanup code, and only logs a failure. */
function runAndLogErrors(cell: ActorCell, signal: string, run: () => void): void {
  const failed = (err: unknown): void => {
    logWithPath(cell, 'error', { err, signal }, 'signal handler failed')
    cell.system.tap?.tracer?.onActorFailed(cell, err)
  }
  try {
    catchIfPromise(run(), failed)
  } catch (error) {
    failed(error)
  }
}

function isStarted(cell: ActorCell): boolean {
  return cell.handler !== NOT_STARTED
}

function clearBehavior(cell: ActorCell): void {
  cell.handler = NOT_STARTED
  if (cell.extras === null) return
  cell.extras.onSignal = undefined
  cell.extras.unwrapped = undefined
  cell.extras.handlerBehindGate = undefined
}

/** Logs with the actor's path, without creating the actor's own logger. */
export function logWithPath(
  cell: ActorCell,
  level: 'debug' | 'error' | 'info' | 'warn',
  fields: object,
  phrase: string,
): void {
  cell.system.log[level]({ actor: cell.path, ...fields }, phrase)
}

/** Calls an observer, whose failure must not leave an actor half started or stopped. */
export function notifyObserver(cell: ActorCell, tell: () => void): void {
  const report = (err: unknown): void => logWithPath(cell, 'error', { err }, 'observer failed')
  try {
    catchIfPromise(tell(), report)
  } catch (error) {
    report(error)
  }
}
