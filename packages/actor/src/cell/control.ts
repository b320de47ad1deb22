import type { ActorContext } from '../actor-context.ts'
import type { ActorRef } from '../actor-ref.ts'
import { boundMailbox } from '../mailbox/mailbox.ts'
import { type Gate, Special } from '../mailbox/special.ts'
import { internal } from '../refs/internal-ref.ts'
import type { ActorCell } from './actor-cell.ts'
import type { Persistent } from './cell-extras.ts'
import { limitWait } from './lifecycle.ts'

// Control over a running actor for sharding, singletons and persistence, through `spi.ts`.

/** Most messages that wait, for behaviors that know better than whoever spawns them. A bound given there wins. */
export function limitMailbox(context: ActorContext<never>, capacity: number): void {
  boundMailbox(context as unknown as ActorCell, capacity)
}

/**
 * How long a handler may keep its promise open from the next one on; undefined: as the system's settings
 * say. Returns what held before.
 */
export function limitHandlers(
  context: ActorContext<never>,
  timeoutMs: number | undefined,
): number | undefined {
  const extras = (context as unknown as ActorCell).extra()
  const before = extras.handlerTimeoutMs
  extras.handlerTimeoutMs = timeoutMs
  return before
}

/** Begins the time anew that the present handler may keep its promise open: something else starts in it. */
export function renewHandlerLimit(context: ActorContext<never>): void {
  limitWait(context as unknown as ActorCell)
}

/**
 * Hands the behavior `signal` once everything that came before it is handled. A message would first go
 * through whatever is around the behavior, which knows nothing of it and may make a command of it.
 */
export function signalSelf(context: ActorContext<never>, signal: { readonly type: string }): void {
  ;(context as unknown as ActorCell).tellSpecial(new Special('Signal', undefined, signal))
}

/** Registers the actor's persistent behavior, in place of an earlier one. */
export function setPersistent(context: ActorContext<never>, persistent: Persistent): void {
  ;(context as unknown as ActorCell).extra().persistent = persistent
}

/** Stops a local actor once it has handled everything it was told before; `stop` would drop that. `gate` can defer the stop. */
export function stopAfterMailbox(ref: ActorRef<never>, gate?: Gate): void {
  ;(internal(ref) as ActorCell).tellSpecial(new Special('Stop', gate))
}

/** The same for an actor that stops by itself when it is told `message`: a full mailbox takes it, too. */
export function tellLast(ref: ActorRef<never>, message: unknown): Special {
  const last = new Special('Last', undefined, message)
  ;(internal(ref) as ActorCell).tellSpecial(last)
  return last
}
