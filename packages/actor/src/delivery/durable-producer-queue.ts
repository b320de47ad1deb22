import type { Entry, Restored } from './producer-window.ts'

/**
 * Where a producer's controller keeps what is not confirmed, so that its next life can go on. A port:
 * `DiskProducerQueue` is one over the disk of the platform, others may keep it elsewhere.
 *
 * A promise that resolves means that it is durable. One that rejects, or takes too long, is asked
 * for again with the same values; doing so twice must be as good as once. An `ActorError` is final. A
 * queue belongs to one controller at a time.
 */
export interface DurableProducerQueue<in out A> {
  /** Everything stored before. Called first, once in each life of the controller. */
  load(): Promise<DurableState<A>>
  /** Throws if `message` can never be stored. The controller then refuses that message, and keeps running. */
  check?(message: A): void
  /** Messages with numbers that rise; their parts, when they have some, are stored together. */
  storeSent(messages: readonly Entry<A>[]): Promise<void>
  /** These need not be kept any longer. */
  storeConfirmed(seqNrs: readonly number[]): Promise<void>
}

/** What a queue has kept. */
export type DurableState<A> = Restored<A>
