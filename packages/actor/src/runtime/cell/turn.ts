import { Behaviors } from '../../api/behaviors.ts'
import { BACKLOG_MIN } from '../mailbox/backlog-monitor.ts'
import { mailboxSize } from '../mailbox/operations.ts'
import { deliveredMessageOf, RuntimeEntry } from '../../refs/runtime-entry.ts'
import { reverseSystemMessages, type SystemMessage } from '../../refs/internal-ref.ts'
import type { ActorCell } from './actor-cell.ts'
import { isUnknownMessage, kindOf } from '../../api/behavior-kind.ts'
import { HELD, HELD_READY, IDLE, READY } from './cell-status.ts'
import { recordAsyncHandler } from '../supervision/failure.ts'
import { install, processRuntimeEntry, reportUnhandled } from './interpreter.ts'
import { handleFailure, handleSystemMessage, suspendUntilSettled } from './lifecycle.ts'

/**
 * Runs one turn: handles up to `throughput` messages, with all system messages before each, and requeues the cell if
 * work remains.
 */
export function runTurn(cell: ActorCell, throughput: number): void {
  let left = throughput
  let message: unknown
  const queued = cell.queue === null ? 0 : cell.queue.size
  if (queued > cell.dispatcher.mailboxHighWater) {
    cell.dispatcher.mailboxHighWater = mailboxSize(cell)
  }
  try {
    do {
      if (cell.systemMessages !== null && !handleSystemMessages(cell)) break
      message = cell.firstMessage
      if (message !== undefined) cell.firstMessage = undefined
      else {
        if (cell.queue === null) break
        message = cell.queue.take()
        if (message === undefined) break
      }
      const next =
        cell.runtimeEntryCount !== 0 && message instanceof RuntimeEntry
          ? onRuntimeEntry(cell, message)
          : cell.handler(message, cell)
      if (next !== SAME && !cell.become(next, message)) {
        left--
        break
      }
    } while (--left > 0)
  } catch (error) {
    left--
    handleFailure(cell, error, message)
  }
  cell.dispatcher.processedCount += throughput - left
  if (queued >= BACKLOG_MIN) cell.system.backlogMonitor.onTurnEnded(cell, throughput - left)
  endTurn(cell)
}

function endTurn(cell: ActorCell): void {
  if (cell.status === READY) {
    const queue = cell.queue
    const isEmpty = cell.firstMessage === undefined && (queue === null || queue.size === 0)
    if (cell.systemMessages !== null || !isEmpty) cell.dispatcher.schedule(cell)
    else {
      cell.status = IDLE
      if (queue !== null && queue.slotCount > SLOTS_KEPT_MAX) queue.shrink()
    }
  } else if (cell.status === HELD_READY) {
    if (cell.systemMessages !== null) cell.dispatcher.schedule(cell)
    else cell.status = HELD
  }
}

/** Handles all system messages, oldest first. Returns whether user messages may follow. */
function handleSystemMessages(cell: ActorCell): boolean {
  while (cell.systemMessages !== null) {
    const oldest = reverseSystemMessages(cell.systemMessages)
    cell.systemMessages = null
    for (let each: SystemMessage | null = oldest; each !== null; each = each.next) {
      try {
        handleSystemMessage(cell, each)
      } catch (error) {
        handleFailure(cell, error, undefined)
      }
    }
  }
  return cell.status === READY
}

function onRuntimeEntry(cell: ActorCell, entry: RuntimeEntry): unknown {
  cell.runtimeEntryCount--
  if (entry.type !== 'Observed') cell.dispatcher.processedCount--
  return processRuntimeEntry(cell, entry)
}

/** Applies a handler's result. Returns false if the turn must end, because the actor is waiting or stopping. */
export function become(cell: ActorCell, next: unknown, message: unknown): boolean {
  if (next === SAME) return true
  if (next === UNHANDLED || isUnknownMessage(next, deliveredMessageOf(message))) {
    reportUnhandled(cell, deliveredMessageOf(message))
    return true
  }
  if (next instanceof Promise) {
    recordAsyncHandler(cell, message)
    suspendUntilSettled(cell, next, deliveredMessageOf(message))
    return false
  }
  install(cell, kindOf(next))
  return cell.status === READY
}

const SAME = Behaviors.same
const UNHANDLED = Behaviors.unhandled
/** An idle actor shrinks a mailbox that has grown beyond this many slots. */
const SLOTS_KEPT_MAX = 1_024
