import { isTold, OwnResult } from './special.ts'
import type { SpawnOptions } from '../behavior.ts'
import type { MailboxQueue } from './ring.ts'

/**
 * Holds no more than so many messages, and hands those that do not fit to `drop`. What the runtime
 * puts among them always fits: an actor that did not hear of a termination would wait for ever.
 *
 * A queue of its own, so that mailboxes without a bound need not ask whether they have one.
 */
export class BoundedQueue implements MailboxQueue {
  readonly #queue: MailboxQueue
  #capacity: number
  readonly #overflow: SpawnOptions['overflow']
  readonly #drop: (entry: unknown) => void

  constructor(
    queue: MailboxQueue,
    capacity: number,
    overflow: SpawnOptions['overflow'],
    drop: (entry: unknown) => void,
  ) {
    this.#queue = queue
    this.#capacity = capacity
    this.#overflow = overflow
    this.#drop = drop
  }

  get size(): number {
    return this.#queue.size
  }

  get places(): number {
    return this.#queue.places
  }

  push(entry: unknown): void {
    if (
      this.size < this.#capacity ||
      entry instanceof OwnResult ||
      !isTold(entry) ||
      this.#makeRoom()
    )
      this.#queue.push(entry)
    else this.#drop(entry)
  }

  /** Runs `add` without the bound, for messages that another bounded queue has accepted. */
  unbounded(add: () => void): void {
    const capacity = this.#capacity
    this.#capacity = Infinity
    try {
      add()
    } finally {
      this.#capacity = capacity
    }
  }

  #makeRoom(): boolean {
    if (this.#overflow !== 'DropOldest') return false
    const kept: unknown[] = []
    let oldest = this.#queue.take()
    for (; oldest instanceof OwnResult; oldest = this.#queue.take()) kept.push(oldest)
    // What the runtime needs stays where it was.
    if (!isTold(oldest)) kept.push(oldest)
    while (kept.length > 0) this.#queue.pushFront(kept.pop())
    // With only results queued, the new message is kept, and is the next one to be dropped.
    if (oldest !== undefined && isTold(oldest)) this.#drop(oldest)
    return isTold(oldest)
  }

  pushFront(entry: unknown): void {
    this.#queue.pushFront(entry)
  }

  take(): unknown {
    return this.#queue.take()
  }

  peek(): unknown {
    return this.#queue.peek()
  }

  shrink(): void {
    this.#queue.shrink()
  }
}
