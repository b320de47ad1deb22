import type { ReceiveTimeoutOptions } from '../actor-context.ts'
import { ActorError, outOfRange } from '../errors.ts'
import { CellStash, type StashBuffer } from '../stash.ts'
import type { ActorCell } from './actor-cell.ts'
import { surroundAgain } from './around.ts'
import { FunctionRef } from '../refs/function-ref.ts'
import { Silence } from '../timers/silence.ts'
import { Special } from '../mailbox/special.ts'

/** What an actor has at hand beyond its mailbox: each made at its first use, kept in the extras. */

export function stashOf(cell: ActorCell, capacity: number): StashBuffer<unknown> {
  const extras = cell.extra()
  extras.stash?.resize(capacity)
  return (extras.stash ??= new CellStash(
    capacity,
    (messages) => cell.putBack(messages),
    (call) => cell.inTurn(call),
    (message) => cell.system.deadLetters.drop(message, cell, 'StashCleared'),
    (message) => cell.dispatcher.tap?.entryOf(cell, message) ?? message,
  ))
}

export function adapterOf(cell: ActorCell, adapt: (value: unknown) => unknown): FunctionRef {
  return new FunctionRef(cell, `$${cell.extra().nameless++}`, adapt)
}

export function setReceiveTimeout(
  cell: ActorCell,
  delayMs: number,
  message: unknown,
  { ignoring }: ReceiveTimeoutOptions<never>,
): void {
  if (!(delayMs > 0)) throw outOfRange(`a receive timeout must be > 0 ms, got ${delayMs}`)
  const extras = cell.extra()
  extras.silence?.end()
  extras.silence = new Silence(
    cell,
    delayMs,
    message,
    ignoring as ((message: unknown) => boolean) | undefined,
  )
  extras.silence.restart()
  surroundAgain(cell)
}

export function cancelReceiveTimeout(cell: ActorCell): void {
  const silence = cell.extras?.silence
  if (silence === undefined) return
  silence.end()
  cell.extra().silence = undefined
  surroundAgain(cell)
}

/** Brings the outcome of a promise into the mailbox, to become a message when its turn comes. */
export function pipe(
  cell: ActorCell,
  promise: Promise<unknown>,
  onValue: (value: unknown) => unknown,
  onError: (error: unknown) => unknown,
): void {
  const extras = cell.extra()
  const tell = (adapt: (value: unknown) => unknown, value: unknown): void => {
    extras.pendingPipes--
    if (cell.isTerminated) cell.system.deadLetters.drop(value, cell, 'ActorStopped')
    else {
      const carried = cell.dispatcher.tap?.told(cell, value)
      cell.tellSpecial(new Special('Adapted', adapt, value, carried))
    }
  }
  promise.then(
    (value) => tell(onValue, value),
    (error: unknown) => tell(onError, error),
  )
  extras.pendingPipes++
}

export function outsideOfTurn({ path }: ActorCell, call: string): ActorError {
  return new ActorError(
    'OUTSIDE_OF_TURN',
    `context.${call} of ${path} was called outside of the actor's turn; ` +
      `use context.pipeToSelf to bring the result of asynchronous work back to the actor`,
  )
}
