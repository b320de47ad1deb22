import { type Codec, oneOf, record, string, uint } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'

/**
 * Watching across nodes. These messages must not be lost while both incarnations live, so each has a
 * number, is kept until the other node has acknowledged it, and is handed over once and in order.
 * They travel on the stream on which the watcher is told everything else: the end of an actor must
 * not overtake what it said.
 */
export interface WatchMessage {
  /** From 1, per incarnation of the two nodes. */
  readonly number: number
  readonly kind: 'Watch' | 'Unwatch' | 'DeathNotice'
  /** The actor this is for, on the receiving node. */
  readonly targetPath: string
  readonly targetUid: number
  /** The actor this is about, on the sending node: the watcher, or the one that has stopped. */
  readonly subjectPath: string
  readonly subjectUid: number
}

/**
 * What the sender keeps until it is acknowledged. At most `WINDOW` messages are in flight, so that a burst
 * leaves room for other messages in the link's queue, and its acknowledgements in that of the peer.
 */
export class SystemOutbox {
  /** By number. */
  readonly #kept = new Map<number, Kept>()
  #acknowledged = 0
  #sent = 0

  get size(): number {
    return this.#kept.size
  }

  /** When the oldest unacknowledged message was added; undefined when there is none. */
  get oldestAt(): number | undefined {
    return this.#kept.get(this.#acknowledged + 1)?.at
  }

  /** Gives the message its number and keeps it; undefined when the peer is too far behind. */
  add(message: Omit<WatchMessage, 'number'>, now: number): WatchMessage | undefined {
    const isSlow = now - (this.oldestAt ?? now) > BURST_MS
    if (this.size >= (isSlow ? UNACKNOWLEDGED_MAX : BURST_MAX)) return undefined
    const numbered = { number: this.#acknowledged + this.size + 1, ...message }
    this.#kept.set(numbered.number, { message: numbered, at: now })
    return numbered
  }

  /** The messages that have not been sent, as far as the window has room. They count as sent from now on. */
  takeSendable(): readonly WatchMessage[] {
    const before = this.#sent
    this.#sent = this.#acknowledged + Math.min(this.size, WINDOW)
    return this.#between(before, this.#sent)
  }

  /** An acknowledgement of more than was sent is not believed. */
  acknowledged(upTo: number): void {
    if (upTo > this.#sent) return
    while (this.#acknowledged < upTo) this.#kept.delete(++this.#acknowledged)
  }

  /** Everything before number `before` that has to be sent again, in order. */
  unacknowledged(before: number = Infinity): readonly WatchMessage[] {
    return this.#between(this.#acknowledged, Math.min(this.#sent, before - 1))
  }

  #between(after: number, upTo: number): readonly WatchMessage[] {
    const messages: WatchMessage[] = []
    for (let n = after + 1; n <= upTo; n++) messages.push((this.#kept.get(n) as Kept).message)
    return messages
  }
}

interface Kept {
  readonly message: WatchMessage
  readonly at: number
}

/** What the receiver has seen: each message once, in order, without gaps. */
export class SystemInbox {
  #expected = 1

  /** The number up to which everything has arrived. */
  get received(): number {
    return this.#expected - 1
  }

  /** True for the one message that is next; a duplicate or one after a gap is not handed over. */
  accept(message: WatchMessage): boolean {
    if (message.number !== this.#expected) return false
    this.#expected++
    return true
  }
}

const path = string({ maxBytes: 8_192 })

const watchMessageCodec: Codec<WatchMessage> = record<WatchMessage>({
  number: uint(),
  kind: oneOf(['Watch', 'Unwatch', 'DeathNotice']),
  targetPath: path,
  targetUid: uint(),
  subjectPath: path,
  subjectUid: uint(),
})

export const watchProtocol: Protocol<WatchMessage> = {
  name: 'watch',
  stream: 'ordinary',
  codec: () => watchMessageCodec,
  isRepeated: true,
}

/**
 * For ends of actors whose watcher gets large messages: numbered apart, on the stream on which the
 * watcher was told everything else.
 */
export const watchLargeProtocol: Protocol<WatchMessage> = {
  ...watchProtocol,
  name: 'watch-large',
  stream: 'large',
}

/** Acknowledges all watch messages up to a number. */
export const acknowledgeProtocol: Protocol<{ readonly upTo: number }> = {
  name: 'watch-ack',
  stream: 'control',
  codec: () => record<{ readonly upTo: number }>({ upTo: uint() }),
  isRepeated: true,
}

/** The same for those on the stream of large messages. */
export const acknowledgeLargeProtocol: Protocol<{ readonly upTo: number }> = {
  ...acknowledgeProtocol,
  name: 'watch-large-ack',
}

/** Watch messages in flight to one node. Below half of the default `linkQueueMax`. */
export const WINDOW = 4_000
/** Watch messages that a node may leave unacknowledged before it is quarantined. */
export const UNACKNOWLEDGED_MAX = 20_000
/** The bound instead while the oldest of them has waited for at most `BURST_MS`. */
export const BURST_MAX = 1_000_000
export const BURST_MS = 60_000
