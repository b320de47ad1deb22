import type { ActorRef } from '../actor-ref.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { internal } from '../refs/internal-ref.ts'
import { type Gate, Special } from './special.ts'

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
