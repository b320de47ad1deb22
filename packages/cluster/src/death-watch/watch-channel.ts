import type { UniqueAddress } from '../node-address.ts'
import type { Protocol, StreamName } from '../links/protocol.ts'
import {
  acknowledgeLargeProtocol,
  acknowledgeProtocol,
  SystemInbox,
  SystemOutbox,
  type WatchMessage,
  watchLargeProtocol,
  watchProtocol,
} from './system-messages.ts'

/**
 * One sequence of watch messages to and from the current incarnation at an address. There is one for
 * each stream on which actors talk, because the end of an actor must not overtake what it said there.
 */
export class WatchChannel {
  readonly stream: StreamName
  readonly protocol: Protocol<WatchMessage>
  readonly acknowledgeProtocol: Protocol<{ readonly upTo: number }>
  /** By incarnation; more than one only until we have met. */
  #outboxes = new Map<string, SystemOutbox>()
  #inbox = new SystemInbox()

  constructor(stream: 'ordinary' | 'large') {
    this.stream = stream
    this.protocol = stream === 'large' ? watchLargeProtocol : watchProtocol
    this.acknowledgeProtocol = stream === 'large' ? acknowledgeLargeProtocol : acknowledgeProtocol
  }

  /** Messages that were not acknowledged yet. */
  get unacknowledged(): number {
    let sum = 0
    for (const outbox of this.#outboxes.values()) sum += outbox.size
    return sum
  }

  /** The incarnations that have left a message of before `since` unacknowledged, by uid. */
  overdue(since: number): readonly string[] {
    return [...this.#outboxes].flatMap(([uid, { oldestAt = Infinity }]) =>
      oldestAt < since ? [uid] : [],
    )
  }

  /** Nothing was numbered yet, in either direction. */
  get isUnused(): boolean {
    return this.#outboxes.size === 0 && this.#inbox.received === 0
  }

  /** Another incarnation answers: what is numbered begins again. */
  met({ uid }: UniqueAddress): void {
    this.#inbox = new SystemInbox()
    const outbox = this.#outboxes.get(uid)
    this.#outboxes = new Map(outbox === undefined ? [] : [[uid, outbox]])
  }

  /** The message with its number; undefined when too many are unacknowledged. */
  add(message: Omit<WatchMessage, 'number'>, uid: string, now: number): WatchMessage | undefined {
    let outbox = this.#outboxes.get(uid)
    if (outbox === undefined) this.#outboxes.set(uid, (outbox = new SystemOutbox()))
    return outbox.add(message, now)
  }

  takeSendable(uid: string): readonly WatchMessage[] {
    return this.#outboxes.get(uid)?.takeSendable() ?? []
  }

  unacknowledgedBy(uid: string, before: number | undefined): readonly WatchMessage[] {
    return this.#outboxes.get(uid)?.unacknowledged(before) ?? []
  }

  acknowledged(uid: string, upTo: number): void {
    this.#outboxes.get(uid)?.acknowledged(upTo)
  }

  /** Whether the message is the next one, and up to which number to acknowledge in any case. */
  accept(message: WatchMessage): { readonly isNext: boolean; readonly upTo: number } {
    const isNext = this.#inbox.accept(message)
    return { isNext, upTo: this.#inbox.received }
  }

  clear(): void {
    this.#outboxes.clear()
  }
}
