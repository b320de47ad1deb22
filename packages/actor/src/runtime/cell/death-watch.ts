import { Behaviors } from '../../api/behaviors.ts'
import { ActorError } from '../../base/errors.ts'
import { RuntimeEntry } from '../../refs/runtime-entry.ts'
import { Failure, type InternalRef, SystemMessage } from '../../refs/internal-ref.ts'
import type { ChildFailed, Terminated } from '../../api/signal.ts'
import { actorName } from '../../diagnostics/actor-names.ts'
import type { ActorCell } from './actor-cell.ts'
import type { CellExtras, Watched } from './cell-extras.ts'

/**
 * Implements `watch`, `unwatch` and termination signals.
 *
 * A termination arrives as a system message, and is then queued behind the user messages, so it follows everything that
 * the stopped actor sent. It is delivered only if the watch still exists when it is dequeued.
 */
export function watch(
  cell: ActorCell,
  ref: InternalRef,
  message: unknown,
  hasMessage: boolean,
): void {
  if (ref.identity === cell) return
  const watching = (cell.ensureExtras().watching ??= new Map())
  const known = watching.get(ref.identity)
  if (known !== undefined) {
    if (known.hasMessage !== hasMessage || !isSameMessage(known.message, message)) {
      throw new ActorError(
        'WATCHED_OTHERWISE',
        `${cell.path} already watches ${ref.path} with another message; unwatch it first`,
      )
    }
    return
  }
  watching.set(ref.identity, { ref, message, hasMessage })
  ref.tellSystem(new SystemMessage('Watch', cell))
}

/**
 * Compares messages field by field. A repeated `watchWith` usually builds a new message, and equal remote refs may be
 * distinct objects.
 */
function isSameMessage(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (!isObject(a) || !isObject(b)) return false
  const names = Object.keys(a)
  // Maps and Dates have no own keys, so they would all compare equal.
  if (names.length === 0 || names.length !== Object.keys(b).length) return false
  return names.every((name) => isSameValue(a[name], b[name]))
}

function isSameValue(a: unknown, b: unknown): boolean {
  if (a === b) return true
  return isObject(a) && isObject(b) && typeof a.equals === 'function' && a.equals(b) === true
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null
}

export function unwatch(cell: ActorCell, ref: InternalRef): void {
  if (cell.extras?.watching?.delete(ref.identity) === true) {
    ref.tellSystem(new SystemMessage('Unwatch', cell))
  }
}

export function onDeathNotice(cell: ActorCell, ref: InternalRef, detail: unknown): void {
  const watched = cell.extras?.watching?.get(ref.identity)
  if (watched === undefined) return
  const failedChild = detail instanceof Failure && cell === (ref as Partial<ActorCell>).parent
  const signal: Terminated | ChildFailed = failedChild
    ? { type: 'ChildFailed', ref, cause: detail.cause }
    : { type: 'Terminated', ref }
  const entry = new RuntimeEntry('Terminated', watched, signal)
  const listener = cell.dispatcher.tap?.tracer?.listener
  const isHeld = listener?.holdsNotice?.(actorName(ref), actorName(cell), () =>
    cell.enqueueRuntimeEntry(entry),
  )
  if (isHeld !== true) cell.enqueueRuntimeEntry(entry)
}

/** Delivers a dequeued termination as a signal, or passes its `watchWith` message to `deliver`. */
export function deliverTermination(
  cell: ActorCell,
  entry: RuntimeEntry,
  deliver: (message: unknown) => unknown,
): unknown {
  const watched = entry.subject as Watched
  const watching = cell.extras?.watching
  if (watching?.get(watched.ref.identity) !== watched) return Behaviors.same
  watching.delete(watched.ref.identity)
  if (watched.hasMessage) return deliver(watched.message)
  const signal = entry.value as Terminated | ChildFailed
  let next = cell.extras?.onSignal?.(signal, cell)
  if (next === Behaviors.unhandled && signal.type === 'ChildFailed') {
    next = cell.extras?.onSignal?.({ type: 'Terminated', ref: signal.ref }, cell)
  }
  if (next !== undefined && next !== Behaviors.unhandled) return next
  throw new ActorError(
    'DEATH_PACT',
    `${cell.path} watches ${watched.ref.path}, which has stopped, and does not handle ${signal.type}; ` +
      `handle the signal, use watchWith, or do not watch`,
    signal.type === 'ChildFailed' ? { cause: signal.cause } : undefined,
  )
}

/** Removes a stopped child. The parent gets a signal only if it watches the child. */
export function onChildTerminated(cell: ActorCell, ref: InternalRef, detail: unknown): void {
  cell.extras?.children?.delete(ref as ActorCell)
  onDeathNotice(cell, ref, detail)
}

/** Ends the watches of all children, including stopped ones whose termination is still in the mailbox. */
export function unwatchChildren(cell: ActorCell, { watching }: CellExtras): void {
  for (const [identity, { ref }] of watching ?? [])
    if ((ref as Partial<ActorCell>).parent === cell) watching?.delete(identity)
}

/** Notifies a stopped cell's watchers, except the parent, which has already received `ChildTerminated`. */
export function notifyWatchers(cell: ActorCell, extras: CellExtras): void {
  for (const watcher of extras.watchers?.values() ?? []) {
    if (watcher !== cell.parent) watcher.tellSystem(new SystemMessage('DeathNotice', cell))
  }
}

export function unwatchAll(cell: ActorCell, extras: CellExtras): void {
  for (const { ref } of extras.watching?.values() ?? []) {
    ref.tellSystem(new SystemMessage('Unwatch', cell))
  }
}
