import type { ActorContext } from '../actor-context.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { Special } from './special.ts'

/**
 * Hands the behavior `signal` once everything that came before it is handled. A message would first go
 * through whatever is around the behavior, which knows nothing of it and may make a command of it.
 */
export function signalSelf(context: ActorContext<never>, signal: { readonly type: string }): void {
  ;(context as unknown as ActorCell).tellSpecial(new Special('Signal', undefined, signal))
}

/**
 * Delivers `signal` when the stop of `stopAfterMailbox` reaches the head of the mailbox. If the signal
 * handler returns a promise, the actor stops once that has resolved.
 */
export function signalBeforeStop(
  context: ActorContext<never>,
  signal: { readonly type: string },
): void {
  ;(context as unknown as ActorCell).extra().beforeStop = signal
}
