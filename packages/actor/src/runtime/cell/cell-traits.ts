import type { Failure } from '../../refs/internal-ref.ts'

/** What only a few kinds of actors set. It is apart from `CellExtras`, which every sharded actor has. */
export class CellTraits {
  /** The name from `context.setLoggerName`. */
  loggerName: string | undefined = undefined
  /** Whether the actor may receive `undefined`. A test's probe does, because it stands in for the reply ref of an ask. */
  acceptsUndefined = false
  /** Whether the actor starts a child again after its unsupervised failure, as a shard region does. */
  restartsChildren = false
  /** Set by a pool that fails because no routee is left. Like an actor that cannot start, it cannot resume. */
  isEmptyPool = false
  /** A pool's last error in routing a message. The pool resumes, because a restart would drop its routees' mailboxes. */
  routingFailure: Failure | undefined = undefined
  /** Counts a topic's subscribers, for a test's footprint. */
  countSubscribers: (() => number) | undefined = undefined
}
