import type { UniqueAddress } from '../node-address.ts'
import type { Protocol, StreamName } from '../links/protocol.ts'
import {
  acknowledgeLargeProtocol,
  acknowledgeProtocol,
  WatchInbox,
  WatchOutbox,
  type WatchMessage,
  watchLargeProtocol,
  watchProtocol,
} from './system-messages.ts'

/**
 * One sequence of watch messages to and from the current incarnation at an address. Each stream of actor messages has
 * its own, so that a death notice cannot overtake the actor's last message.
 */
export class WatchChannel {
  readonly stream: StreamName
  readonly protocol: Protocol<WatchMessage>
  readonly acknowledgeProtocol: Protocol<{ readonly upTo: number }>
  /** Outboxes by peer uid. Several can exist only before the handshake. */
  #outboxes = new Map<string, WatchOutbox>()
  #inbox = new WatchInbox()

  constructor(stream: 'ordinary' | 'large') {
    this.stream = stream
    this.protocol = stream === 'large' ? watchLargeProtocol : watchProtocol
    this.acknowledgeProtocol = stream === 'large' ? acknowledgeLargeProtocol : acknowledgeProtocol
  }

  get unacknowledgedCount(): number {
    let sum = 0
    for (const outbox of this.#outboxes.values()) sum += outbox.size
    return sum
  }

  /** Lists the uids of peers with an unacknowledged message older than `since`. */
  overduePeers(since: number): readonly string[] {
    return [...this.#outboxes].flatMap(([uid, { oldestAddedAt = Infinity }]) =>
      oldestAddedAt < since ? [uid] : [],
    )
  }

  /** Whether no watch message was sent or received. */
  get isUnused(): boolean {
    return this.#outboxes.size === 0 && this.#inbox.receivedUpTo === 0
  }

  /** Resets the inbox for a new peer incarnation, and discards other incarnations' outboxes. */
  onHandshake({ uid }: UniqueAddress): void {
    this.#inbox = new WatchInbox()
    const outbox = this.#outboxes.get(uid)
    this.#outboxes = new Map(outbox === undefined ? [] : [[uid, outbox]])
  }

  /** Numbers and keeps a message. Returns undefined if too many are unacknowledged. */
  add(message: Omit<WatchMessage, 'number'>, uid: string, now: number): WatchMessage | undefined {
    let outbox = this.#outboxes.get(uid)
    if (outbox === undefined) this.#outboxes.set(uid, (outbox = new WatchOutbox()))
    return outbox.add(message, now)
  }

  takeSendable(uid: string): readonly WatchMessage[] {
    return this.#outboxes.get(uid)?.takeSendable() ?? []
  }

  unacknowledgedBy(uid: string, before: number | undefined): readonly WatchMessage[] {
    return this.#outboxes.get(uid)?.unacknowledged(before) ?? []
  }

  onAcknowledged(uid: string, upTo: number): void {
    this.#outboxes.get(uid)?.onAcknowledged(upTo)
  }

  /** Returns whether the message is next in sequence, and the number to acknowledge. */
  accept(message: WatchMessage): { readonly isNext: boolean; readonly upTo: number } {
    const isNext = this.#inbox.accept(message)
    return { isNext, upTo: this.#inbox.receivedUpTo }
  }

  clear(): void {
    this.#outboxes.clear()
  }
}
