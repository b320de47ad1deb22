import { generatedName } from '../../refs/actor-path.ts'
import type { ActorRef } from '../../refs/actor-ref.ts'
import { typeOf } from '../../api/dead-letters.ts'
import { ActorError, wrongType, catchIfPromise } from '../../base/errors.ts'
import type { ActorCell } from './actor-cell.ts'
import type { Kind } from '../../api/behavior-kind.ts'
import { BoundedQueue } from '../mailbox/bounded-queue.ts'
import { DEAD, NOT_STARTED } from './cell-status.ts'
import { ChildTable } from './child-table.ts'
import { dropOnOverflow } from '../mailbox/operations.ts'
import { PriorityQueue } from '../mailbox/priority-queue.ts'
import { Ring } from '../../base/ring.ts'
import { RuntimeEntry, messageOf } from '../../refs/runtime-entry.ts'
import { SystemMessage } from '../../refs/internal-ref.ts'
import { checkKnownOptions } from '../../base/unknown-name.ts'
import type { SpawnOptions } from '../../api/behavior.ts'
import { logWithPath, notifyObserver } from './lifecycle.ts'

/** Starts a child of `parent`. The caller validates the name. */
export function spawnChild(
  parent: ActorCell,
  kind: Kind,
  name: string | undefined,
  options: SpawnOptions<never> | undefined,
): ActorCell {
  if (parent.status === DEAD || parent.extras?.suspension === 'Stopping')
    throw cannotStartError(parent)
  const extras = parent.ensureExtras()
  const children = (extras.children ??= new ChildTable())
  const childName = name ?? generatedName(extras.nameCounter++)
  if (children.get(childName) !== undefined) {
    throw new ActorError(
      'NAME_TAKEN',
      `${parent.path}/${childName} is running or still stopping; watch it and wait, or choose another name`,
    )
  }
  const child = parent.newChild(childName)
  if (options !== undefined) applySpawnOptions(child, options)
  children.add(child)
  const { observer, tap } = child.system
  if (observer !== undefined) notifyObserver(child, () => observer.started?.(child))
  tap?.tracer?.onSpawned(
    child,
    parent,
    () => child.handler === NOT_STARTED && child.restartCount === 0,
  )
  // Installing a plain `receive` runs no user code. Other behaviors start in the child's own turn.
  if (kind.tag === 'receive') child.installBehavior(kind)
  else child.tellSystem(new SystemMessage('Start', undefined, kind))
  return child
}

function applySpawnOptions(child: ActorCell, options: SpawnOptions<never>): void {
  checkOptions(options)
  const { handlerTimeoutMs, mailboxCapacity, overflow, priority } = options
  if (handlerTimeoutMs !== undefined) child.ensureExtras().handlerTimeoutMs = handlerTimeoutMs
  if (priority === undefined && mailboxCapacity === undefined) return
  const queue =
    priority === undefined
      ? new Ring()
      : new PriorityQueue(entryPriorityFunction(child, priority as (message: unknown) => number))
  child.queue =
    mailboxCapacity === undefined
      ? queue
      : new BoundedQueue(queue, mailboxCapacity, overflow, child, dropOnOverflow)
}

/**
 * Extends `priorityOf` to mailbox entries. Runtime entries get priority 0. So does a message for which `priorityOf`
 * throws, because it runs in the sender's turn, which must not fail.
 */
function entryPriorityFunction(
  child: ActorCell,
  priorityOf: (message: unknown) => number,
): (entry: unknown) => number {
  return (entry) => {
    // A graceful stop must follow all queued messages.
    if (entry instanceof RuntimeEntry && entry.type === 'Stop') return Infinity
    if (entry instanceof RuntimeEntry && entry.type !== 'Observed') return 0
    const message = messageOf(entry)
    try {
      const priority = catchIfPromise(priorityOf(message), () => {})
      if (Number.isNaN(Number(priority))) throw wrongType(`not a number: ${String(priority)}`)
      return priority
    } catch (error) {
      logWithPath(child, 'error', { err: error, messageType: typeOf(message) }, 'priority failed')
      return 0
    }
  }
}

function checkOptions(options: SpawnOptions<never>): void {
  checkKnownOptions(options, SPAWN_OPTIONS)
  const { mailboxCapacity = 1, handlerTimeoutMs = 1, overflow, priority } = options
  if (!(mailboxCapacity >= 1))
    throw invalidSettingError(`mailboxCapacity must be >= 1, got ${mailboxCapacity}`)
  if (!(handlerTimeoutMs > 0))
    throw invalidSettingError(`handlerTimeoutMs must be > 0, got ${handlerTimeoutMs}`)
  if (overflow === 'DropOldest' && priority !== undefined) {
    throw invalidSettingError(
      'a mailbox with priorities cannot drop its oldest message; leave overflow out',
    )
  }
}

function invalidSettingError(text: string): ActorError {
  return new ActorError('INVALID_SETTING', text)
}

function cannotStartError({ path, system }: ActorCell): ActorError {
  return system.isTerminated
    ? new ActorError(
        'SYSTEM_TERMINATED',
        `the system ${system.name} has terminated; no actor can start in it`,
      )
    : new ActorError(
        'ACTOR_STOPPING',
        `${path} is stopping and cannot start children; spawn them before it stops`,
      )
}

/** Stops a child of `parent` before its next message. One that has stopped already is left alone. */
export function stopChild(parent: ActorCell, child: ActorRef<never>): void {
  const cell = child as unknown as ActorCell
  if (cell.parent !== parent) {
    throw new ActorError(
      'NOT_A_CHILD',
      `${parent.path} can stop its own children only, not ${child.path}; to stop yourself return Behaviors.stopped`,
    )
  }
  cell.tellSystem(new SystemMessage('Stop'))
}

const SPAWN_OPTIONS: Readonly<Record<keyof SpawnOptions<never>, true>> = {
  mailboxCapacity: true,
  overflow: true,
  priority: true,
  handlerTimeoutMs: true,
}
