import type { ActorError } from '../../base/errors.ts'
import type { InternalRef } from '../../refs/internal-ref.ts'
import type { Undelivered } from '../../refs/undelivered.ts'
import type { Attempt } from './attempts.ts'

/** Extra state for asks that are remote, watched, abortable, retried, expiring, or lost after forwarding. */
export class AskExtras {
  /** Set once the request is known to be lost. It replaces ASK_TIMED_OUT, which `retryTimeouts: false` would not retry. */
  lossError: ActorError | undefined
  requestId = ''
  attemptNumber = 1
  retriesTimeouts = true
  attempt: Attempt | undefined = undefined
  /** The ask's number in `PublishedRefs`, or 0. */
  publishedAs = 0
  watchers: Map<unknown, InternalRef> | undefined = undefined
  removeAbortListener: (() => void) | undefined = undefined
  onReply: ((reply: unknown) => void) | undefined = undefined
  /** The notice that a forwarded copy was dropped, for the timeout's error message. */
  undeliveredNotice: Undelivered | undefined = undefined
}
