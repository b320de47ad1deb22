/**
 * The promise of a call that can reject. If nothing awaits it by then, the error goes to `onIgnored`, instead of ending
 * the process as an unhandled rejection. `void data.update(…)` is the usual way to write without waiting.
 */
export class WatchedCall<Reply> extends Promise<Reply> {
  #isAwaited = false

  private constructor(call: Promise<Reply>, onIgnored: (error: unknown) => void) {
    // This passes a rejection on a microtask later, by when `await` has called `then`.
    super((resolve, reject) => void call.then(resolve, reject))
    void super.then(undefined, (error: unknown) => this.#isAwaited || onIgnored(error))
  }

  static of<Reply>(call: Promise<Reply>, onIgnored: (error: unknown) => void): Promise<Reply> {
    return new WatchedCall(call, onIgnored)
  }

  /** Makes `then` return ordinary promises. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  // oxlint-disable-next-line unicorn/no-thenable
  override then<A = Reply, B = never>(
    onReply?: ((reply: Reply) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isAwaited = true
    return super.then(onReply, onError)
  }
}
