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
  readonly #onDropped: (reason: string, messages: number) => void
  readonly #onError: (error: unknown) => void
  /** The current message's validation results, in call order. */
  #results: (() => StandardResult)[] = []
  #validateCalls = 0
  #timeout: TimerTask | undefined
  #first: Queued | undefined
  #last: Queued | undefined
  #count = 0
  #bytes = 0

  /** `onError` receives errors from delayed deliveries, and must close the link. */
  constructor(
    timers: Platform['timers'],
    onDropped: (reason: string, messages: number) => void,
    onError: (error: unknown) => void,
  ) {
    this.#timers = timers
    this.#onDropped = onDropped
    this.#onError = onError
  }

  /** Throws ValidationPending if the result is not known yet. */
  validate(schema: StandardSchema, message: unknown): StandardResult {
    const recorded = this.#results[this.#validateCalls++]
    if (recorded !== undefined) return recorded()
    const result = schema['~standard'].validate(message)
    if (!('then' in result)) {
      this.#results.push(() => result)
      return result
    }
    const settle = (outcome: () => StandardResult): void => {
      if (this.#timeout !== timeout) return
      this.#cancelTimeout()
      this.#results.push(outcome)
      this.#deliverQueued()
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
  keepInOrder(deliver: Deliver): Deliver {
    return (frame, start, end, context) => {
      if (this.#first === undefined && this.#tryDeliver(deliver, frame, start, end, context)) return
      if (this.#count >= MESSAGES_MAX || this.#bytes >= BYTES_MAX) {
        this.#onDropped('ValidationQueueFull', 1)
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
    this.#cancelTimeout()
    if (this.#count > 0) this.#onDropped('LinkClosed', this.#count)
    this.#first = this.#last = undefined
    this.#count = this.#bytes = 0
  }

  #cancelTimeout(): void {
    if (this.#timeout !== undefined) this.#timers.cancel(this.#timeout)
    this.#timeout = undefined
  }

  #tryDeliver(deliver: Deliver, ...message: Parameters<Deliver>): boolean {
    this.#validateCalls = 0
    try {
      deliver(...message)
    } catch (error) {
      if (error === PENDING) return false
      throw error
    }
    if (this.#validateCalls > 0) this.#results = []
    return true
  }

  #deliverQueued(): void {
    try {
      for (let each = this.#first; each !== undefined; each = this.#first) {
        const isDelivered = this.#tryDeliver(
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
      this.#onError(error)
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
