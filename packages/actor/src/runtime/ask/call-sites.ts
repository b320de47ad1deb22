import type { Clock } from '../../platform/platform.ts'

/**
 * Records where asks are made, for callers that an async stack trace omits because they do not `await`.
 * A capture costs about ten local asks, so a system makes at most `CAPTURES_PER_SECOND`.
 */
export class CallSites {
  /** Captures left; below zero, it counts the asks since the last one. */
  #capturesLeft = CAPTURES_PER_SECOND
  #refilledAt = -Infinity

  capture(clock: Clock): Error | undefined {
    if (this.#capturesLeft-- > 0) return new Error()
    if ((this.#capturesLeft + 1) % ASKS_PER_CLOCK_READ !== 0) return undefined
    const now = clock.monotonicMs()
    if (now - this.#refilledAt < 1_000) return undefined
    this.#refilledAt = now
    this.#capturesLeft = CAPTURES_PER_SECOND - 1
    return new Error()
  }
}

/** Appends the frames of `site` that the stack of `error` lacks. */
export function addCallSite(error: Error, site: Error | undefined): void {
  // `Error.prepareStackTrace` may return any value.
  if (typeof site?.stack !== 'string' || typeof error.stack !== 'string') return
  const known = new Set(error.stack.split('\n'))
  // The first two lines are the header and `capture`.
  const frames = site.stack.split('\n').slice(2)
  error.stack = [error.stack, ...frames.filter((frame) => !known.has(frame))].join('\n')
}

const CAPTURES_PER_SECOND = 1_000
const ASKS_PER_CLOCK_READ = 16
