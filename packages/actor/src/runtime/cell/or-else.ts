import type { Behavior } from '../../api/behavior.ts'
import { Behaviors } from '../../api/behaviors.ts'
import { ActorError } from '../../base/errors.ts'
import type { ActorRef } from '../../refs/actor-ref.ts'
import {
  asBehavior,
  isUnknownMessage,
  type Kind,
  kindOf,
  type ReceiveKind,
  type StartedKind,
} from '../../api/behavior-kind.ts'

/**
 * Combines two behaviors: `second` receives whatever `first` leaves unhandled. Each changes independently, and the pair
 * stops when either stops.
 */
export function orElse(
  cell: ActorRef<never>,
  first: StartedKind,
  second: StartedKind,
  start: (kind: Kind) => StartedKind,
): StartedKind {
  if (first.tag === 'stopped') return first
  if (second.tag === 'stopped') return second
  const one = requireReceive(cell, first)
  const other = requireReceive(cell, second)

  /** Returns the pair's next behavior, after one side has returned `next` for the message or signal `given`. */
  const after = (
    next: unknown,
    given: unknown,
    rebuild: (next: StartedKind) => StartedKind,
  ): unknown => {
    if (isUnknownMessage(next, given)) return Behaviors.unhandled
    if (next === Behaviors.same || next === Behaviors.unhandled) return next
    if (next instanceof Promise) return next.then((late: unknown) => after(late, given, rebuild))
    return asBehavior(rebuild(start(kindOf(next))))
  }
  const firstBecame = (next: StartedKind): StartedKind => orElse(cell, next, other, start)
  const secondBecame = (next: StartedKind): StartedKind => orElse(cell, one, next, start)

  return {
    tag: 'receive',
    onMessage: (message, context) => {
      const isLeft = (next: unknown): boolean =>
        next === Behaviors.unhandled || isUnknownMessage(next, message)
      const next = one.onMessage(message, context)
      const toSecond = (): unknown =>
        after(other.onMessage(message, context), message, secondBecame)
      if (isLeft(next)) return toSecond()
      if (!(next instanceof Promise)) return after(next, message, firstBecame)
      return next.then((late: unknown) =>
        isLeft(late) ? toSecond() : after(late, message, firstBecame),
      )
    },
    onSignal: (signal, context) => {
      const next = one.onSignal?.(signal, context) ?? Behaviors.unhandled
      if (next !== Behaviors.unhandled) return after(next, signal, firstBecame) as Behavior<unknown>
      return after(
        other.onSignal?.(signal, context) ?? Behaviors.unhandled,
        signal,
        secondBecame,
      ) as Behavior<unknown>
    },
  }
}

function requireReceive(cell: ActorRef<never>, kind: StartedKind): ReceiveKind {
  if (kind.tag === 'receive') return kind
  throw new ActorError(
    'INVALID_BEHAVIOR',
    `${cell.path}: Behaviors.orElse needs two behaviors, got Behaviors.${kind.tag}`,
  )
}
