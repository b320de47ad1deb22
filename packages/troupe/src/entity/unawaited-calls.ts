/**
 * The nested calls of one run whose failure nothing would handle: the method has neither awaited them nor attached a
 * rejection handler.
 */
export class UnawaitedCalls {
  readonly #calls = new Set<Promise<unknown>>()

  get isEmpty(): boolean {
    return this.#calls.size === 0
  }

  /** Returns a promise that settles as `call` does, and that counts as unawaited until it gets a handler. */
  track<T>(call: Promise<T>): Promise<T> {
    const tracked = new NestedCall(call, this)
    this.#calls.add(tracked)
    // Keep a failed call, because the method may still await it.
    void Promise.prototype.then.call(
      tracked,
      () => this.forget(tracked),
      () => {},
    )
    return tracked
  }

  forget(call: Promise<unknown>): void {
    this.#calls.delete(call)
  }

  /** Awaits the calls in the method's place, including those that their callbacks make. Rejects at the first failure. */
  async settled(): Promise<void> {
    while (!this.isEmpty) await Promise.all(Array.from(this.#calls))
  }
}

/** The promise of a `self.call`. It is a subclass, because `await` does not call the `then` of a plain promise. */
class NestedCall<T> extends Promise<T> {
  static override readonly [Symbol.species]: PromiseConstructor = Promise
  readonly #unawaited: UnawaitedCalls

  constructor(call: Promise<T>, unawaited: UnawaitedCalls) {
    super((resolve, reject) => void call.then(resolve, reject))
    this.#unawaited = unawaited
  }

  // oxlint-disable-next-line unicorn/no-thenable -- it is a promise
  override then<A = T, B = never>(
    onResult?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#unawaited.forget(this)
    const next = super.then(onResult, onError)
    return typeof onError === 'function' ? next : this.#unawaited.track(next)
  }

  override finally(onSettled?: (() => void) | null): Promise<T> {
    return this.#unawaited.track(super.finally(onSettled))
  }
}
