import type { Link, LinkHandlers } from '@troupe/actor'
import { runOutsideAsyncContext } from '@troupe/actor/spi'

/**
 * An outbound link that delays frames and close events in both directions, preserving their order. Delayed outgoing
 * frames count in `bufferedBytes`, so backpressure bounds them. Incoming frames need no bound, because only the
 * handshake and acknowledgments arrive.
 */
export class DelayedLink implements Link {
  readonly #link: Link
  readonly #handlers: LinkHandlers
  /** The delayed frames of both directions, oldest first. */
  readonly #held: { readonly since: number; readonly pass: () => void }[] = []
  #heldBytes = 0
  #delayMs = 0
  #timer: NodeJS.Timeout | undefined

  constructor(dial: (handlers: LinkHandlers) => Link, handlers: LinkHandlers) {
    this.#handlers = handlers
    this.#link = dial({
      onOpen: () => handlers.onOpen(),
      onFrame: (frame) => {
        if (this.#isDirect) return handlers.onFrame(frame)
        const copy = Buffer.from(frame)
        this.#hold(() => handlers.onFrame(copy))
      },
      onDrain: () => handlers.onDrain(),
      onClose: (reason) => this.#hold(() => handlers.onClose(reason)),
    })
  }

  get remote(): string {
    return this.#link.remote
  }

  get bufferedBytes(): number {
    return this.#link.bufferedBytes + this.#heldBytes
  }

  get #isDirect(): boolean {
    return this.#delayMs === 0 && this.#held.length === 0
  }

  /** Does nothing: a dialed link already has handlers. */
  attach(): void {}

  send(frame: Uint8Array): void {
    if (this.#isDirect) return this.#link.send(frame)
    this.#heldBytes += frame.length
    this.#hold(() => {
      this.#heldBytes -= frame.length
      this.#link.send(frame)
      this.#handlers.onDrain()
    })
  }

  close(code: number, reason: string): void {
    this.#hold(() => this.#link.close(code, reason))
  }

  /** Closes the link at once, without sending the held frames. */
  abort(code: number, reason: string): void {
    this.#link.close(code, reason)
    this.delay(0)
  }

  /** Sets the delay, also for the frames that are already held. */
  delay(delayMs: number): void {
    this.#delayMs = delayMs
    this.#passDue()
  }

  #hold(pass: () => void): void {
    if (this.#held.push({ since: performance.now(), pass }) === 1) this.#passDue()
  }

  #passDue(): void {
    for (let next = this.#held[0]; next !== undefined; next = this.#held[0]) {
      clearTimeout(this.#timer)
      const leftMs = Math.ceil(next.since + this.#delayMs - performance.now())
      if (leftMs > 0) {
        this.#timer = runOutsideAsyncContext(() =>
          setTimeout(() => this.#passDue(), leftMs).unref(),
        )
        return
      }
      this.#held.shift()
      try {
        next.pass()
      } catch (error) {
        // As on an undelayed link, a handler's exception closes the link instead of crashing the process.
        this.#link.close(INTERNAL_ERROR, `internal error: ${(error as Error).message}`)
      }
    }
  }
}

const INTERNAL_ERROR = 1011
