import type { StashBuffer } from '@troupe/actor'
import { type ActorCell, FunctionRef } from '@troupe/actor/spi'
import type { Effect } from './effects.ts'

/** Wraps a stash to record `stash` and `clear` calls. `RecordingCell.putBack` records unstashing. */
export function recordingStash(
  stash: StashBuffer<unknown>,
  note: (effect: Effect<unknown>) => void,
): StashBuffer<unknown> {
  return new Proxy(stash, {
    get: (target, name) => {
      const member: unknown = Reflect.get(target, name, target)
      if (typeof member !== 'function') return member
      return (...args: unknown[]): unknown => {
        const result: unknown = Reflect.apply(member, target, args)
        if (name === 'stash') note({ type: 'Stashed', message: args[0] })
        else if (name === 'clear') note({ type: 'StashCleared' })
        return result
      }
    },
  })
}

/** The reply address of one `context.ask`. Replies after the first become dead letters. */
export class ReplyRef extends FunctionRef {
  readonly #asker: ActorCell
  readonly #onError: (error: unknown) => unknown
  #isSettled = false

  constructor(
    asker: ActorCell,
    name: string,
    onReply: (reply: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ) {
    super(asker, name, onReply)
    this.#asker = asker
    this.#onError = onError
  }

  override tell(reply: unknown): void {
    if (this.#isSettled) this.#asker.system.deadLetters.drop(reply, this, 'LateReply')
    else {
      this.#isSettled = true
      super.tell(reply)
    }
  }

  /** Fails the ask. Returns false if it had already settled. */
  fail(error: unknown): boolean {
    if (this.#isSettled) return false
    this.#isSettled = true
    new FunctionRef(this.#asker, '$failed', this.#onError).tell(error)
    return true
  }

  override get isTerminated(): boolean {
    return this.#isSettled || super.isTerminated
  }
}
