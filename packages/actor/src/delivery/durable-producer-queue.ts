import type { Entry, Restored } from './producer-window.ts'

/**
 * Stores a producer controller's unconfirmed messages, so that its successor can resend them. `DiskProducerQueue`
 * implements it on the platform's disk.
 *
 * A write must be durable when its promise resolves. Calls that reject or time out are retried with the same arguments,
 * so they must be idempotent. An `ActorError` is not retried. A queue belongs to one controller at a time.
 */
export interface DurableProducerQueue<in out A> {
  /** Loads the stored state. Each controller calls this first, when it starts. */
  load(): Promise<Restored<A>>
  /** Throws if `message` can never be stored. The controller then refuses that message, and keeps running. */
  check?(message: A): void
  /** Stores entries with ascending sequence numbers. All chunks of a message are stored together. */
  storeSent(messages: readonly Entry<A>[]): Promise<void>
  /** Marks entries as confirmed, so they can be deleted. */
  storeConfirmed(seqNrs: readonly number[]): Promise<void>
}
