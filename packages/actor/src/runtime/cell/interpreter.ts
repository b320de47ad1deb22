import type { Behavior } from '../../api/behavior.ts'
import { Behaviors } from '../../api/behaviors.ts'
import { typeOf, UnhandledMessageEvents } from '../../api/dead-letters.ts'
import { ActorError } from '../../base/errors.ts'
import { mailboxSize, nextEntry } from '../mailbox/operations.ts'
import { type Gate, PipedResult, type RuntimeEntry } from '../../refs/runtime-entry.ts'
import type { Signal } from '../../api/signal.ts'
import { type ActorTimer, takeTimerMessage } from '../timers/actor-timers.ts'
import type { ReceiveTimeout } from '../timers/receive-timeout.ts'
import type { ActorCell } from './actor-cell.ts'
import { skipsMessage } from './admission.ts'
import { addInterceptor, interceptorsInnermostFirst, installHandlers } from './handler-wrappers.ts'
import {
  asBehavior,
  type Kind,
  kindOf,
  type SetupKind,
  type StartedKind,
} from '../../api/behavior-kind.ts'
import type { Watched } from './cell-extras.ts'
import { NOT_STARTED } from './cell-status.ts'
import { deliverTermination } from './death-watch.ts'
import { recordSetup } from '../supervision/failure.ts'
import {
  signalAdaptionFailure,
  addSupervisor,
  suspend,
  beginStop,
  logWithPath,
} from './lifecycle.ts'
import { orElse } from './or-else.ts'
import { ResourceLayer } from './resource.ts'
import { hasWorkingDescendant } from './work.ts'

/**
 * Interprets behaviors for a cell, which itself holds only a message handler: runs factories, adds wrappers, and
 * processes `RuntimeEntry` mailbox entries.
 */

/** Makes `kind` the current behavior, running its factories and adding its wrappers. */
export function install(cell: ActorCell, kind: Kind, isRestart = false): void {
  const started = isRestart ? restartBehavior(cell, kind) : startBehavior(cell, kind)
  switch (started.tag) {
    case 'receive':
      installHandlers(cell, started.onMessage, started.onSignal)
      return
    case 'resource':
      new ResourceLayer(cell, started).open(suspend(cell, 'Awaiting'))
      return
    case 'stopped':
      if (started.postStop !== undefined) cell.ensureExtras().postStop = started.postStop
      beginStop(cell, undefined)
      return
    case 'same':
    case 'unhandled':
      if (cell.handler === NOT_STARTED) {
        throw new ActorError(
          'INVALID_BEHAVIOR',
          `${cell.path} started with Behaviors.${started.tag}, but there is no behavior to keep yet`,
        )
      }
      return
    default:
      return started satisfies never
  }
}

/** Runs factories and adds wrappers until it reaches the innermost behavior. */
export function startBehavior(cell: ActorCell, kind: Kind): StartedKind {
  for (;;) {
    switch (kind.tag) {
      case 'setup':
        kind = runSetup(cell, kind)
        break
      case 'supervised':
        checkWrappable(cell, kind.inner, 'supervise')
        addSupervisor(cell, kind)
        kind = kind.inner
        break
      case 'intercepted': {
        const { inner, interceptor } = kind
        checkWrappable(cell, inner, 'intercept')
        addInterceptor(cell, kind)
        kind =
          interceptor.aroundStart === undefined
            ? inner
            : kindOf(interceptor.aroundStart(cell, () => asBehavior(startBehavior(cell, inner))))
        break
      }
      case 'gated':
        cell.ensureExtras().gatekeeper = kind.gatekeeper
        kind = kind.inner
        break
      case 'orElse':
        return orElse(
          cell,
          startOrElseBranch(cell, kind.first),
          startOrElseBranch(cell, kind.second),
          (next) => startOrElseBranch(cell, next),
        )
      case 'receive':
      case 'resource':
      case 'same':
      case 'stopped':
      case 'unhandled':
        return kind
      default:
        return kind satisfies never
    }
  }
}

function runSetup(cell: ActorCell, kind: SetupKind): Kind {
  cell.system.cellInSetup = cell
  if (cell.extras?.stash !== undefined) cell.extras.stash.isSizedBySetup = false
  const waiting = mailboxSize(cell)
  try {
    return kindOf(kind.factory(cell))
  } finally {
    recordSetup(cell, mailboxSize(cell) - waiting)
    cell.system.cellInSetup = undefined
  }
}

/** Rejects wrapping `same` or `unhandled`, which are only markers and cannot be restarted. */
function checkWrappable(cell: ActorCell, { tag }: Kind, call: string): void {
  if (tag !== 'same' && tag !== 'unhandled') return
  throw new ActorError(
    'INVALID_BEHAVIOR',
    `${cell.path}: Behaviors.${call} needs a behavior, got Behaviors.${tag}; wrap the behavior that should go on`,
  )
}

/** Restarts a behavior inside the `aroundStart` hooks of the interceptors that enclose its supervisor. */
function restartBehavior(cell: ActorCell, kind: Kind): StartedKind {
  let begin = (): StartedKind => startBehavior(cell, kind)
  for (const interceptor of interceptorsInnermostFirst(cell)) {
    if (interceptor.aroundStart === undefined) continue
    const inner = begin
    begin = () => {
      const behavior = interceptor.aroundStart?.(cell, () => asBehavior(inner()))
      return startBehavior(cell, kindOf(behavior))
    }
  }
  return begin()
}

/** Starts one side of an `orElse`. Rejects wrappers, which would also affect the other side. */
function startOrElseBranch(cell: ActorCell, kind: Kind): StartedKind {
  while (kind.tag === 'setup') kind = runSetup(cell, kind)
  if (kind.tag === 'resource') {
    const text = `${cell.path}: put Behaviors.withResource around an orElse or delegate, not inside it`
    throw new ActorError('INVALID_BEHAVIOR', text)
  }
  if (kind.tag === 'supervised' || kind.tag === 'intercepted') {
    throw new ActorError(
      'INVALID_BEHAVIOR',
      `${cell.path}: half of an orElse is ${kind.tag}; supervise or intercept the whole orElse`,
    )
  }
  return startBehavior(cell, kind)
}

/** Handles one message with `behavior` in place of the current one. */
export function delegate(cell: ActorCell, behavior: Behavior<unknown>, message: unknown): unknown {
  const started = startOrElseBranch(cell, kindOf(behavior))
  if (started.tag !== 'receive') return asBehavior(started)
  const keep = (next: unknown): unknown => (next === Behaviors.same ? asBehavior(started) : next)
  const next = started.onMessage(message, cell)
  return next instanceof Promise ? next.then(keep) : keep(next)
}

/** Processes a dequeued `RuntimeEntry`, and returns the next behavior. */
export function processRuntimeEntry(cell: ActorCell, entry: RuntimeEntry): unknown {
  switch (entry.type) {
    case 'Timer': {
      const message = takeTimerMessage(cell, entry.subject as ActorTimer)
      if (message === undefined) return Behaviors.same
      return deliver(cell, entry, message)
    }
    case 'ReceiveTimeout': {
      const receiveTimeout = entry.subject as ReceiveTimeout
      if (!receiveTimeout.isIdleSince(entry.value)) return Behaviors.same
      receiveTimeout.restart()
      return deliver(cell, entry, receiveTimeout.message)
    }
    case 'Observed': {
      const gate = entry.subject as Gate | undefined
      if (gate?.withholds(entry, cell) === true) return Behaviors.same
      return deliver(cell, entry, entry.value)
    }
    case 'Last':
      return deliver(cell, entry, entry.value)
    case 'Terminated':
      if ((entry.subject as Watched).ref.gate?.withholds(entry, cell) === true) {
        return Behaviors.same
      }
      if (mustDrainWrites(cell, entry)) return drainWritesBefore(cell, entry)
      return deliverTermination(cell, entry, (message) => deliver(cell, entry, message))
    case 'Adapted': {
      if (entry instanceof PipedResult) cell.ensureExtras().pendingPipes--
      else if (skipsMessage(cell, entry.value, 'App', entry.carried)) return Behaviors.same
      const adapt = entry.subject as (value: unknown) => unknown
      let message: unknown
      try {
        message = adapt(entry.value)
      } catch (error) {
        return signalAdaptionFailure(cell, entry, error)
      }
      if (message !== undefined) return deliver(cell, entry, message)
      cell.system.deadLetters.drop(entry.value, cell, 'AdaptedToNothing')
      return Behaviors.same
    }
    case 'Signal':
      entry.deliveredMessage = entry.value
      return cell.extras?.onSignal?.(entry.value as Signal, cell) ?? Behaviors.same
    case 'Stop':
      if ((entry.subject as Gate | undefined)?.withholds(entry, cell) === true)
        return Behaviors.same
      return mustDrainWrites(cell, entry) ? stopAfterWrites(cell, entry) : Behaviors.stopped
    default:
      return entry.type satisfies never
  }
}

/**
 * The confirmed state at which each entry last waited for pipelined writes. Entries wait once per state, because an
 * interceptor may swallow the drain signal.
 */
const drainedAt = new WeakMap<RuntimeEntry, unknown>()

function mustDrainWrites({ extras }: ActorCell, entry: RuntimeEntry): boolean {
  const persistent = extras?.persistent
  return persistent?.isWriting === true && drainedAt.get(entry) !== persistent.confirmed
}

/**
 * Finishes the pipelined writes of earlier commands. `entry` is processed again after the commands that they unstash.
 */
function drainWritesBefore(cell: ActorCell, entry: RuntimeEntry): unknown {
  const { onSignal, persistent } = cell.ensureExtras()
  drainedAt.set(entry, persistent?.confirmed)
  cell.requeueWithheld(entry)
  return onSignal?.(persistent?.drainSignal as Signal, cell) ?? Behaviors.same
}

/**
 * Finishes pipelined writes and stops the actor, unless their callbacks create work. Failures are not supervised,
 * because a restart would delay the stop.
 */
function stopAfterWrites(cell: ActorCell, stop: RuntimeEntry): unknown {
  const drained = (next: unknown): unknown =>
    nextEntry(cell) !== stop || hasWorkingDescendant(cell) ? next : Behaviors.stopped
  const failed = (err: unknown): unknown => {
    logWithPath(cell, 'error', { err, signal: 'DrainWrites' }, 'signal handler failed')
    return Behaviors.stopped
  }
  try {
    const next = drainWritesBefore(cell, stop)
    return next instanceof Promise ? next.then(drained, failed) : drained(next)
  } catch (error) {
    return failed(error)
  }
}

/** Passes the message unwrapped from `entry` to the behavior. */
function deliver(cell: ActorCell, entry: RuntimeEntry, message: unknown): unknown {
  entry.deliveredMessage = message
  const { tap, attempts } = cell.dispatcher
  if (attempts.waitingCount !== 0 && skipsMessage(cell, message, 'Mailbox', entry.carried))
    return Behaviors.same
  if (tap === null) return cell.handler(message, cell)
  return tap.handle(cell, message, entry)
}

/** Counts, logs and publishes an unhandled message. */
export function reportUnhandled(cell: ActorCell, message: unknown): void {
  const { system } = cell
  system.unhandledCount++
  const messageType = typeOf(message)
  const { unhandledTypes } = system
  // Newer nodes may send unknown message types, so log each type once at `info`.
  const isNew = unhandledTypes.size < TYPES_NAMED_MAX && !unhandledTypes.has(messageType)
  if (isNew) unhandledTypes.add(messageType)
  logWithPath(cell, isNew ? 'info' : 'debug', { messageType }, 'unhandled message')
  system.eventStream.publish(UnhandledMessageEvents, {
    type: 'UnhandledMessage',
    message,
    recipient: cell,
  })
}

const TYPES_NAMED_MAX = 100
