import type { Platform, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import {
  type StandardResult,
  type StandardSchema,
  ValidationPending,
} from '../serialization/message-types.ts'
import type { Deliver, MessageContext } from './batch.ts'

interface Queued {
  readonly deliver: Deliver
  readonly bytes: Uint8Array
  readonly context: MessageContext | undefined
  next: Queued | undefined
}

/**
 * Keeps the messages of one inbound link in order while an asynchronous validator runs. Decoding is synchronous,
 * so it is abandoned when a validator returns a promise, and repeated with the recorded result.
 */
export class ValidationQueue {
  readonly #timers: Platform['timers']
  readonly #dropped: (reason: string, messages: number) => void
  readonly #broken: (error: unknown) => void
  /** The current message's validation results, in call order. */
  #results: (() => StandardResult)[] = []
  #calls = 0
  #timeout: TimerTask | undefined
  #first: Queued | undefined
  #last: Queued | undefined
  #count = 0
  #bytes = 0

  /** `broken` receives errors from delayed deliveries, and must close the link. */
  constructor(
    timers: Platform['timers'],
    dropped: (reason: string, messages: number) => void,
    broken: (error: unknown) => void,
  ) {
    this.#timers = timers
    this.#dropped = dropped
    this.#broken = broken
  }

  /** Throws ValidationPending if the result is not known yet. */
  validate(schema: StandardSchema, message: unknown): StandardResult {
    const recorded = this.#results[this.#calls++]
    if (recorded !== undefined) return recorded()
    const result = schema['~standard'].validate(message)
    if (!('then' in result)) {
      this.#results.push(() => result)
      return result
    }
    const settle = (outcome: () => StandardResult): void => {
      if (this.#timeout !== timeout) return
      this.#stopWaiting()
      this.#results.push(outcome)
      this.#resume()
    }
    const fail = (error: unknown): void =>
      settle(() => {
        throw error
      })
    const timeout = timerTask(() => fail(new Error(`validation timed out after ${TIMEOUT_MS} ms`)))
    this.#timeout = timeout
    this.#timers.start(timeout, TIMEOUT_MS)
    Promise.resolve(result).then((value) => settle(() => value), fail)
    throw PENDING
  }

  /** Wraps `deliver` so that it waits for earlier messages. */
  ordered(deliver: Deliver): Deliver {
    return (frame, start, end, context) => {
      if (this.#first === undefined && this.#attempt(deliver, frame, start, end, context)) return
      if (this.#count >= MESSAGES_MAX || this.#bytes >= BYTES_MAX) {
        this.#dropped('ValidationQueueFull', 1)
        return
      }
      const queued = {
        deliver,
        bytes: frame.slice(start, end),
        context: context instanceof Uint8Array ? context.slice() : context,
        next: undefined,
      }
      if (this.#last === undefined) this.#first = queued
      else this.#last.next = queued
      this.#last = queued
      this.#count++
      this.#bytes += sizeOf(queued)
    }
  }

  /** Drops the queued messages, which must not arrive after those of the next link. */
  close(): void {
    this.#stopWaiting()
    if (this.#count > 0) this.#dropped('LinkClosed', this.#count)
    this.#first = this.#last = undefined
    this.#count = this.#bytes = 0
  }

  #stopWaiting(): void {
    if (this.#timeout !== undefined) this.#timers.cancel(this.#timeout)
    this.#timeout = undefined
  }

  #attempt(deliver: Deliver, ...message: Parameters<Deliver>): boolean {
    this.#calls = 0
    try {
      deliver(...message)
    } catch (error) {
      if (error === PENDING) return false
      throw error
    }
    if (this.#calls > 0) this.#results = []
    return true
  }

  #resume(): void {
    try {
      for (let each = this.#first; each !== undefined; each = this.#first) {
        const isDelivered = this.#attempt(
          each.deliver,
          each.bytes,
          0,
          each.bytes.length,
          each.context,
        )
        if (!isDelivered || this.#first !== each) return
        this.#first = each.next
        this.#count--
        this.#bytes -= sizeOf(each)
      }
      this.#last = undefined
    } catch (error) {
      this.#broken(error)
    }
  }
}

function sizeOf({ bytes, context }: Queued): number {
  return bytes.length + (context instanceof Uint8Array ? context.length : 0)
}

const PENDING = new ValidationPending()
const TIMEOUT_MS = 1_000
const MESSAGES_MAX = 100_000
const BYTES_MAX = 16 * 1_024 * 1_024
