/** Decides what follows a failure: which supervisor acts, how soon the actor restarts, and what its caller receives. */
import { typeOf } from '../../api/dead-letters.ts'
import { reportedMarkOf } from './reported-error.ts'
import type { Decision } from './restart-policy.ts'
import type { Handling, RestartPace } from './restart-pace.ts'
import { mailboxSize, nextEntry } from '../mailbox/operations.ts'
import {
  deliveredMessageOf,
  PipedResult,
  RuntimeEntry,
  messageOf,
} from '../../refs/runtime-entry.ts'
import { failAsk } from '../../refs/undelivered.ts'
import { actorName } from '../../diagnostics/actor-names.ts'
import { timersOf } from '../timers/actor-timers.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import type { Layer, SupervisionLayer } from '../cell/cell-extras.ts'
import { NOT_STARTED } from '../cell/cell-status.ts'

/** The supervisor that handles a failure, if there is one, and its decision. */
export interface Verdict {
  readonly layer: SupervisionLayer | undefined
  readonly decision: Decision
}

type PacedLayer = SupervisionLayer & { readonly pace: RestartPace }

/** Lets the innermost matching supervisor decide. `entry` is the mailbox entry that failed, if any. */
export function decideOnFailure(
  cell: ActorCell,
  error: unknown,
  entry: unknown,
  isAsk: boolean,
): Verdict {
  const poolFailure = takePoolFailure(cell, error)
  const isStarting = poolFailure === 'Empty' || cell.handler === NOT_STARTED
  const layer = cell.extras?.wrappers?.findLast((each) => supervisesError(each, error))
  const isRouting = poolFailure === 'Routing' && !isStarting
  if (isRouting && layer?.decision.alwaysStops !== true)
    return { layer, decision: { type: 'Resume', logLevel: layer?.decision.logLevel ?? 'error' } }
  if (layer === undefined) return { layer, decision: { type: 'Stop', logLevel: 'error' } }
  const fallback = pacedSupervisor(cell)
  if (layer === fallback) return { layer, decision: decideByPace(cell, fallback, entry, isAsk) }
  const { clock, random } = cell.system.platform
  const decision = layer.decision.decide(clock.monotonicMs(), random.next(), isStarting)
  if (hasStarted(cell)) layer.decision.resetFailedLoads()
  else if (decision.type === 'Restart' && !isStarting) {
    const isOutage = reportedMarkOf(error) !== undefined
    const delayMs =
      decision.delayMs || layer.decision.delayAfterFailedLoad(clock.monotonicMs(), isOutage)
    return { layer, decision: { ...decision, delayMs } }
  }
  const hasGivenUp = decision.type === 'Stop' && !layer.decision.isChosenByUser(decision)
  return hasGivenUp && fallback?.decision.takesOver === true
    ? { layer: fallback, decision: decideByPace(cell, fallback, undefined, false) }
    : { layer, decision }
}

/** Returns why a pool has thrown `error`, and resets the pool's marks. */
function takePoolFailure(cell: ActorCell, error: unknown): 'Empty' | 'Routing' | undefined {
  const traits = cell.extras?.traits
  if (traits === undefined) return undefined
  const { isEmptyPool, routingFailure } = traits
  const isRouting = routingFailure !== undefined && routingFailure.cause === error
  traits.isEmptyPool = false
  if (isRouting) traits.routingFailure = undefined
  if (isEmptyPool) return 'Empty'
  return isRouting ? 'Routing' : undefined
}

/** Without an `entry`, the actor backs off. */
function decideByPace(
  cell: ActorCell,
  { pace, decision }: PacedLayer,
  entry: unknown,
  isAsk: boolean,
): Decision {
  const isAwaited = pace.lastAsyncHandler !== undefined && pace.lastAsyncHandler.message === entry
  const { message, beganAt, isResult } = isAwaited
    ? (pace.lastAsyncHandler as Handling)
    : describeHandling(cell, entry)
  const isTermination = entry instanceof RuntimeEntry && entry.type === 'Terminated'
  const isOwn =
    entry === undefined || isTermination || !hasStarted(cell) || pace.isFromSetup(message)
  const failedOn = isOwn ? 'Own' : isResult ? 'Result' : isAsk ? 'Ask' : 'Tell'
  const pause = pace.pauseAfterFailure(
    failedOn,
    beganAt,
    mailboxSize(cell),
    cell.extras?.stash?.size ?? 0,
  )
  if (pause === 'None')
    return { type: 'Restart', logLevel: 'error', delayMs: 0, stopChildren: true }
  if (pause === 'Shortest') decision.resetRestartCount()
  const { clock, random } = cell.system.platform
  return decision.decide(clock.monotonicMs(), random.next(), false)
}

function describeHandling(cell: ActorCell, entry: unknown): Handling {
  const isTimer =
    entry instanceof RuntimeEntry && (entry.type === 'Timer' || entry.type === 'ReceiveTimeout')
  const beganAt = cell.system.platform.clock.monotonicMs()
  return {
    message: deliveredMessageOf(entry),
    beganAt,
    isResult: isTimer || entry instanceof PipedResult,
  }
}

/** Records that the handler of `entry` has returned a promise. Its failure comes later, and with only the message. */
export function recordAsyncHandler(cell: ActorCell, entry: unknown): void {
  const pace = pacedSupervisor(cell)?.pace
  if (pace !== undefined) pace.lastAsyncHandler = describeHandling(cell, entry)
}

function hasStarted({ handler, extras }: ActorCell): boolean {
  return handler !== NOT_STARTED && extras?.persistent?.hasStarted !== false
}

function supervisesError(layer: Layer, error: unknown): layer is SupervisionLayer {
  try {
    return (
      layer.type === 'Supervision' &&
      (layer.errorClass === undefined || error instanceof layer.errorClass)
    )
  } catch {
    // `instanceof` throws for a value that is not a class; the next layer decides.
    return false
  }
}

/** Returns the default supervisor of an `actor()` or a routee, which is always its outermost layer. */
function pacedSupervisor({ extras }: ActorCell): PacedLayer | undefined {
  const layer = extras?.wrappers?.[0]
  return layer?.type === 'Supervision' && layer.pace !== undefined
    ? (layer as PacedLayer)
    : undefined
}

/** Returns the actor's `RestartPace` while a `setup` runs as part of its start. */
export function paceDuringSetup(cell: ActorCell): RestartPace | undefined {
  const isStarting = cell.system.cellInSetup === cell && cell.handler === NOT_STARTED
  return isStarting ? pacedSupervisor(cell)?.pace : undefined
}

/** Reports the timers of a `setup` that has just run, and the `sent` messages that it has added to its own mailbox. */
export function recordSetup(cell: ActorCell, sent: number): void {
  const pace = paceDuringSetup(cell)
  if (pace === undefined) return
  pace.onSetupFinished(cell.system.platform.clock.monotonicMs())
  for (const { message } of timersOf(cell)) pace.recordSetupMessage(message)
  for (let age = 0; age < sent; age++)
    pace.recordSetupMessage(messageOf(cell.queue?.peekFromBack?.(age) ?? cell.firstMessage))
}

/** Fails the ask that sent `message` with HANDLER_FAILED. Returns whether there was one. */
export function failAskOnThrow(cell: ActorCell, message: unknown, cause: unknown): boolean {
  // A stored actor whose load has failed requeues the command, which has not begun.
  if (cell.extras?.persistent !== undefined && messageOf(nextEntry(cell)) === message) return false
  // The exception's text stays out of the message, because a caller may show that to its own users.
  const text = `${actorName(cell) ?? cell.path} failed while handling ${typeOf(message)}, which may have taken effect; see the log of its node`
  return failAsk(message, { code: 'HANDLER_FAILED', message: text, cause })
}

/** Names an `actor()` that stops after a failure, because nothing restarts it and its node stays ready. */
export function reportPermanentStop(cell: ActorCell): void {
  const { system, name } = cell
  if (!cell.dispatcher.appActors.has(cell)) return
  system.failedAppActors.push(name)
  system.log.error(
    { actor: cell.path },
    'actor has stopped after a failure, and stays stopped until its node restarts, because its strategy is stop',
  )
}
