import { topLevelNameOf, type Mistake, type TracedMessage } from '@troupe/actor/spi'

/** Finds the mistakes that only the flow of messages shows, for `strict: 'warnings'`. */
export class MessageChecks {
  readonly #report: (mistake: Mistake) => void
  /** For each recent message at the virtual time `#at`, the length of its chain of causes. */
  readonly #lengths = new Map<string | undefined, number>()
  #at = 0
  /** The kinds of actor that have handled a string. */
  readonly #takeStrings = new Set<string>()

  constructor(report: (mistake: Mistake) => void) {
    this.#report = report
  }

  /**
   * Checks a message, and returns whether it is in an endless loop. `isCalm` means no node shutdown could explain a
   * stopped recipient.
   */
  received(traced: TracedMessage, now: number, isCalm: boolean): boolean {
    const { id, to, sender, problem } = traced
    if (now !== this.#at) this.#lengths.clear()
    this.#at = now
    const length = (this.#lengths.get(sender?.cause) ?? 0) + 1
    if (this.#lengths.size >= ENTRIES_MAX) this.#lengths.delete(this.#lengths.keys().next().value)
    this.#lengths.set(id, length)
    if (length === LOOP_LENGTH) this.#warn(traced, LOOP)
    // In a correct program, a child, a sharded actor, or an actor that has started work can get a late message.
    const mayBeLate = to.includes('/') || traced.isReply === true || sender?.name === to
    if (isCalm && problem === 'ActorStopped' && !mayBeLate) this.#warn(traced, STOPPED, true)
    return length === LOOP_LENGTH
  }

  handled(traced: TracedMessage): void {
    if (typeof traced.message !== 'string' || this.#takeStrings.size >= ENTRIES_MAX) return
    if (traced.outcome !== 'Unhandled') this.#takeStrings.add(topLevelNameOf(traced.to))
    else if (!this.#takeStrings.has(topLevelNameOf(traced.to))) this.#warn(traced, STRING)
  }

  #warn({ sender, to, type }: TracedMessage, phrase: string, mayFollowFault = false): void {
    const fields: object = { from: sender?.name, to, message: type }
    this.#report({ fields, subject: topLevelNameOf(to), phrase, mayFollowFault })
  }
}

const LOOP_LENGTH = 100_000
const ENTRIES_MAX = 1_000
const LOOP = `${LOOP_LENGTH} messages caused each other in a loop while no time passed, so the test drops the next. End the loop, stash the message until it can be handled, or repeat it with a timer`
const STOPPED =
  'message was sent to an actor that has stopped, so it is lost. Return an idle behavior instead of Behaviors.stopped, or watch the actor and stop sending'
const STRING =
  "message is a string, and was unhandled. Send an object with the name as its type, as in { type: 'Work' }"
