import { Behaviors } from '../behaviors.ts'
import { typeOf } from '../dead-letters.ts'
import { ActorError, onRejection } from '../errors.ts'
import { reportedOf } from '../fault-tolerance/reported-error.ts'
import { RestartDecision } from '../fault-tolerance/restart-decision.ts'
import { RestartPace } from '../fault-tolerance/restart-pace.ts'
import { drainMailbox, dropEntry, mailboxSize, nextEntry } from '../mailbox/mailbox.ts'
import { deliveredMessageOf, type RuntimeEntry } from '../mailbox/runtime-entry.ts'
import { timerTask } from '../platform.ts'
import { Failure, SystemMessage } from '../refs/internal-ref.ts'
import { notifyAskerOfLoss } from '../refs/undelivered.ts'
import { ActorFailedEvents } from '../telemetry/actor-failed.ts'
import { mistakeLog } from '../telemetry/mistakes.ts'
import { endTimers } from '../timers/actor-timers.ts'
import type { ActorCell } from './actor-cell.ts'
import { type Kind, kindOf, type SupervisedKind } from './behavior-kind.ts'
import type { CellExtras, SupervisionLayer } from './cell-extras.ts'
import { DEAD, HELD_READY, NOT_STARTED, READY } from './cell-status.ts'
import {
  childTerminated,
  forgetChildren,
  notifyWatchers,
  onDeathNotice,
  unwatchAll,
} from './death-watch.ts'
import { decide, failCaller, reportIfLost, restartingParents, type Verdict } from './failure.ts'
import { lastResource } from './resource.ts'

/**
 * The cold paths of a cell: starting, waiting, failing, restarting and stopping.
 *
 * While a cell waits for a promise, its children or a backoff, user messages are suspended. System messages are still
 * handled, so it can be stopped. Each wait has a sequence number, and outcomes of earlier waits are ignored.
 */
export function handleSystemMessage(cell: ActorCell, message: SystemMessage): void {
  switch (message.type) {
    case 'Start':
      // End the suspension of `postponeStart`.
      if (cell.status === HELD_READY && cell.extras?.held === undefined) cell.status = READY
      if (cell.status !== DEAD && !isStarted(cell)) cell.install(message.detail as Kind)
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
        ;(cell.extra().watchers ??= new Map()).set(watcher.identity, watcher)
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
      childTerminated(cell, message.ref, message.detail)
      goOn(cell)
      return
    case 'Settled': {
      const taken = cell.extras?.awaited
      if (!endWait(cell, message.wait)) return
      cell.extras?.silence?.settled()
      cell.become(message.detail, taken)
      return
    }
    case 'SettledWithError': {
      const taken = cell.extras?.awaited
      if (endWait(cell, message.wait)) fail(cell, message.detail, taken)
      else reportLateFailure(cell, message.detail)
      return
    }
    case 'RestartDue':
      if (cell.extras?.wait !== message.wait || cell.extras.held !== 'Restarting') return
      cell.extras.pausing = false
      goOn(cell)
      return
    case 'ResourceEnded':
      goOn(cell)
      return
    default:
      return message.type satisfies never
  }
}

// ---- waiting for an async handler ----

/** Suspends user messages until `work` settles or times out. */
export function hold(cell: ActorCell, work: Promise<unknown>, message: unknown): void {
  const wait = beginHold(cell, 'Awaiting')
  cell.extra().awaited = message
  limitWait(cell)
  work.then(
    (next) => cell.tellSystem(new SystemMessage('Settled', undefined, next, wait)),
    (error: unknown) =>
      cell.tellSystem(new SystemMessage('SettledWithError', undefined, error, wait)),
  )
}

/** Starts or restarts the timeout of the pending async handler. */
export function limitWait(cell: ActorCell): void {
  const extras = cell.extra()
  if (extras.held !== 'Awaiting') return
  endWaitTimer(cell, extras)
  const { wait } = extras
  const timeoutMs = extras.handlerTimeoutMs ?? cell.system.settings.handlerTimeoutMs
  startWaitTimer(cell, timeoutMs, () =>
    cell.tellSystem(
      new SystemMessage('SettledWithError', undefined, handlerTimedOut(cell, timeoutMs), wait),
    ),
  )
}

function handlerTimedOut(cell: ActorCell, timeoutMs: number): ActorError {
  return new ActorError(
    'HANDLER_TIMED_OUT',
    `an async handler of ${cell.path} did not finish within ${timeoutMs} ms; ` +
      `give the work a timeout of its own, or raise handlerTimeoutMs`,
  )
}

/** Logs the failure of an async handler that was abandoned after a timeout, stop or restart. */
function reportLateFailure(cell: ActorCell, error: unknown): void {
  if (error instanceof ActorError && error.code === 'HANDLER_TIMED_OUT') return
  logQuietly(
    cell,
    'warn',
    { err: error },
    'async handler failed after its timeout or after the actor stopped or restarted',
  )
}

export function beginHold(cell: ActorCell, why: 'Awaiting' | 'Restarting' | 'Stopping'): number {
  const extras = cell.extra()
  endWaitTimer(cell, extras)
  extras.held = why
  // This runs inside a turn, so the status must be HELD_READY, not HELD.
  cell.status = HELD_READY
  return ++extras.wait
}

/** Resumes user messages and returns true, if `wait` is the current wait. */
function endWait(cell: ActorCell, wait: number): boolean {
  const extras = cell.extras
  if (extras === null || extras.held !== 'Awaiting' || extras.wait !== wait) return false
  release(cell, extras)
  return true
}

function release(cell: ActorCell, extras: CellExtras): void {
  endWaitTimer(cell, extras)
  extras.held = undefined
  extras.awaited = undefined
  // A timed-out handler may never settle, so clear its log fields here.
  if (extras.logFields !== undefined) cell.logFields = undefined
  cell.status = READY
}

function startWaitTimer(cell: ActorCell, delayMs: number, fire: () => void): void {
  const whenSkipped = cell.extra().held === 'Awaiting' ? 'Forbid' : undefined
  const timer = timerTask(fire, whenSkipped)
  cell.extra().waitTimer = timer
  cell.system.platform.timers.start(timer, delayMs)
}

function endWaitTimer(cell: ActorCell, extras: CellExtras): void {
  if (extras.waitTimer === undefined) return
  cell.system.platform.timers.cancel(extras.waitTimer)
  extras.waitTimer = undefined
}

// ---- failing ----

/**
 * Adds a supervisor. It replaces one for the same error class, so that behaviors can recurse, and inherits its restart
 * count if the strategy is equal. A default supervisor with a `RestartPace` stays, to take over if this one gives up.
 */
export function addLayer(cell: ActorCell, { errorClass, strategy, inner }: SupervisedKind): void {
  const extras = cell.extra()
  const layers = extras.layers ?? []
  const known = layers.find(
    (layer): layer is SupervisionLayer =>
      layer.type === 'Supervision' && layer.errorClass === errorClass && layer.pace === undefined,
  )
  const decision =
    known?.decision.isFor(strategy) === true ? known.decision : new RestartDecision(strategy)
  const layer: SupervisionLayer = { type: 'Supervision', errorClass, decision, initial: inner }
  if (decision.isDefault && cell.system.switches.revivesActors) layer.pace = new RestartPace()
  extras.layers = [...layers.filter((each) => each !== known), layer]
}

/** Handles a handler's exception or rejection, as the innermost matching supervisor decides. */
export function fail(cell: ActorCell, error: unknown, message: unknown): void {
  const { system } = cell
  system.failures++
  if (cell.status === DEAD || cell.extras?.held === 'Stopping') {
    logQuietly(cell, 'error', { err: error }, 'actor failed while stopping')
    return
  }
  const extras = cell.extra()
  const isAsk = failCaller(cell, deliveredMessageOf(message), error)
  const { layer, decision } = decide(cell, error, message, isAsk)
  report(cell, error, deliveredMessageOf(message), { layer, decision })
  if (layer?.decision.isChosen(decision) !== true && reportedOf(error) === undefined) {
    const parent = cell.parent as ActorCell | undefined
    system.tap?.tracer?.failed(
      cell,
      error,
      parent?.extras?.watching?.has(cell) ? parent : undefined,
    )
  }
  switch (decision.type) {
    case 'Resume':
      return
    case 'Stop':
      reportIfLost(cell)
      beginStop(cell, new Failure(error, deliveredMessageOf(message), layer !== undefined))
      return
    case 'Restart': {
      const index = extras.layers?.indexOf(layer as SupervisionLayer) ?? 0
      extras.layers = extras.layers?.filter((each, at) => at <= index || each.type === 'Resource')
      system.failedOnByActor.set(
        cell,
        message === undefined ? 'Start' : typeOf(deliveredMessageOf(message)),
      )
      if (layer?.decision.isPatient === true && decision.delayMs > 0)
        system.failedOnByActor.delete(cell)
      beginRestart(cell, layer as SupervisionLayer, decision)
      return
    }
    default:
      return decision satisfies never
  }
}

/** Reports a failure to the log, the event stream and the observer. */
function report(
  cell: ActorCell,
  cause: unknown,
  message: unknown,
  { layer, decision }: Verdict,
): void {
  const { system } = cell
  if (decision.logLevel !== 'off') {
    // `undefined` is never a valid message.
    const messageType = message === undefined ? 'Start' : typeOf(message)
    const isRestarted =
      layer === undefined &&
      decision.type === 'Stop' &&
      restartingParents.has(cell.parent as object)
    const fields = { err: cause, messageType, decision: isRestarted ? 'Restart' : decision.type }
    // Avoid logging a shared failure, such as a database outage, for every restarting actor.
    const told = reportedOf(cause)
    const isNews = told === undefined || (told === 'Restarts' && decision.type !== 'Restart')
    logQuietly(cell, isNews ? decision.logLevel : 'debug', fields, 'actor failed')
  }
  system.eventStream.publish(ActorFailedEvents, {
    type: 'ActorFailed',
    ref: cell,
    cause,
    decision: decision.type,
  })
  const { observer } = system
  if (observer !== undefined) {
    tellQuietly(cell, () => observer.failed?.(cell, cause, decision.type))
  }
}

/** Signals that a message adapter threw. Rethrows the error if the behavior leaves the signal unhandled. */
export function adaptionFailed(cell: ActorCell, adapted: RuntimeEntry, error: unknown): unknown {
  const signal = { type: 'MessageAdaptionFailure', cause: error } as const
  adapted.delivered = signal
  const next = cell.extras?.onSignal?.(signal, cell)
  if (next === undefined || next === Behaviors.unhandled) throw error
  const isSuspicion = !cell.system.switches.printsAdaptionFailures
  mistakeLog(cell.system, { log: cell.system.sparingLog, isAdvice: true, isSuspicion }).warn(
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
  const extras = cell.extra()
  if (isStarted(cell)) signalQuietly(cell, { type: 'PreRestart' })
  cell.system.restarts++
  cell.system.restartsByActor.set(cell, cell.restartCount + 1)
  const wait = beginHold(cell, 'Restarting')
  endAllTimers(cell, extras)
  forgetBehavior(cell)
  extras.restarting = layer
  if (stopChildren) {
    if (cell.system.switches.forgetsStoppedChildren) forgetChildren(cell, extras)
    for (const child of extras.children?.values() ?? []) {
      // The restarted behavior does not know these children, so it must not receive their `Terminated`.
      extras.watching?.delete(child)
      child.tellSystem(new SystemMessage('Stop'))
    }
  }
  extras.keepsChildren = !stopChildren
  extras.pausing = true
  // Restart through a system message even without a delay, so that a repeatedly failing start cannot recurse.
  const due = (): void =>
    cell.tellSystem(new SystemMessage('RestartDue', undefined, undefined, wait))
  if (delayMs > 0) startWaitTimer(cell, delayMs, due)
  else due()
}

/** Continues a stop or restart if it has nothing left to wait for. */
function goOn(cell: ActorCell): void {
  const extras = cell.extras
  if (extras === null) return
  const alone = extras.children === undefined || extras.children.size === 0
  if (extras.held === 'Stopping' && alone) finishStop(cell, extras)
  else if (extras.held === 'Restarting' && (alone || extras.keepsChildren)) {
    const resource = lastResource(cell, extras.restarting)
    if (resource !== undefined) return resource.close()
    if (extras.pausing) return
    const layer = extras.restarting
    extras.restarting = undefined
    release(cell, extras)
    // The restarted behavior does not know about stashed messages, so requeue them. Outer wrappers keep the buffer
    // itself.
    cell.putBack(extras.stash?.drain() ?? [])
    if (layer?.decision.isDefault) layer.firstEntry = nextEntry(cell)
    layer?.pace?.restarted(mailboxSize(cell))
    // If this start fails too, the same supervisor decides again.
    if (layer !== undefined) cell.install(layer.initial, true)
  }
}

// ---- stopping ----

/** Stops the actor's children, then signals `PostStop`, then closes its resources. `failure` is the cause, if any. */
export function beginStop(cell: ActorCell, failure: Failure | undefined): void {
  if (cell.status === DEAD || cell.extras?.held === 'Stopping') return
  // Fast path: most actors have no children, watchers or signal handler.
  if (cell.extras === null) {
    end(cell, failure)
    return
  }
  const extras = cell.extras
  beginHold(cell, 'Stopping')
  extras.failure = failure
  extras.gatekeeper?.stopping?.(cell)
  endAllTimers(cell, extras)
  for (const child of extras.children?.values() ?? []) child.tellSystem(new SystemMessage('Stop'))
  goOn(cell)
}

function finishStop(cell: ActorCell, extras: CellExtras): void {
  if (isStarted(cell)) signalQuietly(cell, { type: 'PostStop' })
  const resource = lastResource(cell)
  if (resource !== undefined) {
    // This function runs again when the resource has closed, and must not repeat the signal.
    forgetBehavior(cell)
    return resource.close()
  }
  if (extras.afterwards !== undefined) quietly(cell, 'stopped', extras.afterwards)
  extras.gatekeeper?.stopped?.(cell)
  cell.system.abandonedWork.stopped(cell, extras)
  cell.status = DEAD
  // The `PostStop` handler may have started new timers.
  endAllTimers(cell, extras)
  for (const entry of extras.stash?.drain() ?? []) {
    dropEntry(cell, entry, 'ActorStopped')
  }
  for (const adapter of extras.adapters ?? []) adapter.terminate()
  unwatchAll(cell, extras)
  end(cell, extras.failure as Failure | undefined)
  notifyWatchers(cell, extras)
  cell.extras = null
}

/** Marks the cell dead, drains its mailbox and notifies its parent. */
function end(cell: ActorCell, failure: Failure | undefined): void {
  cell.status = DEAD
  forgetBehavior(cell)
  cell.system.abandonedWork.drained(cell, drainMailbox(cell))
  // Unless `failCaller` has failed the ask, do so only now, because the `PostStop` handler may have replied.
  if (failure !== undefined && !cell.system.switches.reportsThrows)
    notifyAskerOfLoss(failure.message, cell, 'ActorFailed')
  cell.parent?.tellSystem(new SystemMessage('ChildTerminated', cell, failure))
  cell.system.actorsStopped++
  const { observer } = cell.system
  if (observer !== undefined) tellQuietly(cell, () => observer.stopped?.(cell))
}

/** Cancels the timers and the receive timeout, which must not outlive their behavior. */
function endAllTimers(cell: ActorCell, extras: CellExtras): void {
  endTimers(cell)
  extras.silence?.end()
  extras.silence = undefined
}

function signalQuietly(
  cell: ActorCell,
  signal: { type: 'PostStop' } | { type: 'PreRestart' },
): void {
  quietly(cell, signal.type, () => {
    const next = cell.extras?.onSignal?.(signal, cell)
    if (next !== undefined) kindOf(next)
  })
}

/** Runs a behavior's cleanup code, and only logs a failure. */
function quietly(cell: ActorCell, signal: string, run: () => void): void {
  const failed = (err: unknown): void => {
    logQuietly(cell, 'error', { err, signal }, 'signal handler failed')
    cell.system.tap?.tracer?.failed(cell, err)
  }
  try {
    onRejection(run(), failed)
  } catch (error) {
    failed(error)
  }
}

function isStarted(cell: ActorCell): boolean {
  return cell.handler !== NOT_STARTED
}

function forgetBehavior(cell: ActorCell): void {
  cell.handler = NOT_STARTED
  if (cell.extras === null) return
  cell.extras.onSignal = undefined
  cell.extras.bare = undefined
  cell.extras.gated = undefined
}

/** Logs with the actor's path, without creating the actor's own logger. */
export function logQuietly(
  cell: ActorCell,
  level: 'debug' | 'error' | 'info' | 'warn',
  fields: object,
  phrase: string,
): void {
  cell.system.log[level]({ actor: cell.path, ...fields }, phrase)
}

/** Calls an observer, whose failure must not leave an actor half started or stopped. */
export function tellQuietly(cell: ActorCell, tell: () => void): void {
  const report = (err: unknown): void => logQuietly(cell, 'error', { err }, 'observer failed')
  try {
    onRejection(tell(), report)
  } catch (error) {
    report(error)
  }
}
