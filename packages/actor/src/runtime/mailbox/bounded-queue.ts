import { isUserMessage, PipedResult } from '../../refs/runtime-entry.ts'
import type { SpawnOptions } from '../../api/behavior.ts'
import type { MailboxQueue } from '../../base/ring.ts'

/**
 * A mailbox queue that passes messages beyond its capacity to `drop`. Runtime entries always fit, because an actor that
 * missed a termination could wait forever.
 *
 * A separate class spares unbounded mailboxes the capacity check.
 */
export class BoundedQueue<Owner = unknown> implements MailboxQueue {
  readonly #queue: MailboxQueue
  #capacity: number
  readonly #overflowStrategy: SpawnOptions['overflow']
  protected readonly owner: Owner
  readonly #drop: (owner: Owner, entry: unknown) => void

  constructor(
    queue: MailboxQueue,
    capacity: number,
    overflow: SpawnOptions['overflow'],
    owner: Owner,
    drop: (owner: Owner, entry: unknown) => void,
  ) {
    this.#queue = queue
    this.#capacity = capacity
    this.#overflowStrategy = overflow
    this.owner = owner
    this.#drop = drop
  }

  get size(): number {
    return this.#queue.size
  }

  get slotCount(): number {
    return this.#queue.slotCount
  }

  /** False during `runUnbounded`. */
  protected get isBounded(): boolean {
    return this.#capacity !== Infinity
  }

  /** Returns whether the entry fits. If so, it is added next. */
  protected hasRoom(_entry: unknown): boolean {
    return this.size < this.#capacity
  }

  push(entry: unknown): void {
    if (
      this.hasRoom(entry) ||
      entry instanceof PipedResult ||
      !isUserMessage(entry) ||
      this.#makeRoom()
    )
      this.#queue.push(entry)
    else this.#drop(this.owner, entry)
  }

  /** Runs `add` without the bound, for messages that another bounded queue has accepted. */
  runUnbounded(add: () => void): void {
    const capacity = this.#capacity
    this.#capacity = Infinity
    try {
      add()
    } finally {
      this.#capacity = capacity
    }
  }

  #makeRoom(): boolean {
    if (this.#overflowStrategy !== 'DropOldest') return false
    const kept: unknown[] = []
    let oldest = this.#queue.take()
    for (; oldest instanceof PipedResult; oldest = this.#queue.take()) kept.push(oldest)
    // Runtime entries are never dropped or reordered.
    if (!isUserMessage(oldest)) kept.push(oldest)
    while (kept.length > 0) this.#queue.pushFront(kept.pop())
    // If only `PipedResult` entries are queued, the new message is accepted, and is the next to be dropped.
    if (oldest !== undefined && isUserMessage(oldest)) this.#drop(this.owner, oldest)
    return isUserMessage(oldest)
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

  peekFromBack(age: number): unknown {
    return this.#queue.peekFromBack?.(age)
  }

  shrink(): void {
    this.#queue.shrink()
  }
}
