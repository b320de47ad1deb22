import { type Codec, oneOf, record, string, uint } from '@troupe/crdt/wire'
import type { Protocol } from '../links/protocol.ts'

/**
 * A death watch message between nodes. It must not be lost while both incarnations run, so it is numbered, kept until
 * acknowledged, and delivered once and in order. It uses the same stream as the watcher's other messages, so that a
 * death notice cannot overtake the actor's last message.
 */
export interface WatchMessage {
  /** The sequence number, from 1 for each pair of incarnations. */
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
 * Keeps watch messages until they are acknowledged. At most `WINDOW` are in flight, so that a burst and its
 * acknowledgements leave room for other messages in both nodes' link queues.
 */
export class WatchOutbox {
  /** Unacknowledged messages, by sequence number. */
  readonly #unacknowledged = new Map<number, Kept>()
  #acknowledgedUpTo = 0
  #sentUpTo = 0

  get size(): number {
    return this.#unacknowledged.size
  }

  /** When the oldest unacknowledged message was added; undefined when there is none. */
  get oldestAddedAt(): number | undefined {
    return this.#unacknowledged.get(this.#acknowledgedUpTo + 1)?.at
  }

  /** Gives the message its number and keeps it; undefined when the peer is too far behind. */
  add(message: Omit<WatchMessage, 'number'>, now: number): WatchMessage | undefined {
    const isSlow = now - (this.oldestAddedAt ?? now) > BURST_MS
    if (this.size >= (isSlow ? UNACKNOWLEDGED_MAX : BURST_MAX)) return undefined
    const numbered = { number: this.#acknowledgedUpTo + this.size + 1, ...message }
    this.#unacknowledged.set(numbered.number, { message: numbered, at: now })
    return numbered
  }

  /** Returns the unsent messages that fit the window, and marks them as sent. */
  takeSendable(): readonly WatchMessage[] {
    const before = this.#sentUpTo
    this.#sentUpTo = this.#acknowledgedUpTo + Math.min(this.size, WINDOW)
    return this.#messagesBetween(before, this.#sentUpTo)
  }

  /** Discards acknowledged messages. Ignores a number that was never sent. */
  onAcknowledged(upTo: number): void {
    if (upTo > this.#sentUpTo) return
    while (this.#acknowledgedUpTo < upTo) this.#unacknowledged.delete(++this.#acknowledgedUpTo)
  }

  /** Lists the sent but unacknowledged messages numbered below `before`, in order. */
  unacknowledged(before: number = Infinity): readonly WatchMessage[] {
    return this.#messagesBetween(this.#acknowledgedUpTo, Math.min(this.#sentUpTo, before - 1))
  }

  #messagesBetween(after: number, upTo: number): readonly WatchMessage[] {
    const messages: WatchMessage[] = []
    for (let n = after + 1; n <= upTo; n++)
      messages.push((this.#unacknowledged.get(n) as Kept).message)
    return messages
  }
}

interface Kept {
  readonly message: WatchMessage
  readonly at: number
}

/** Accepts each watch message once, in order, without gaps. */
export class WatchInbox {
  #nextSeqNr = 1

  /** The number up to which everything has arrived. */
  get receivedUpTo(): number {
    return this.#nextSeqNr - 1
  }

  /** Accepts only the next expected message. Returns false for a duplicate or after a gap. */
  accept(message: WatchMessage): boolean {
    if (message.number !== this.#nextSeqNr) return false
    this.#nextSeqNr++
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
 * Carries death notices to watchers that receive their messages on the large stream. It has its own sequence numbers.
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

/** Acknowledges watch messages of the large stream. */
export const acknowledgeLargeProtocol: Protocol<{ readonly upTo: number }> = {
  ...acknowledgeProtocol,
  name: 'watch-large-ack',
}

/** Watch messages in flight to one node. Fewer than fill the queue for a sender that waits for room. */
export const WINDOW = 4_000
/** Watch messages that a node may leave unacknowledged before it is quarantined. */
export const UNACKNOWLEDGED_MAX = 20_000
/** Replaces `UNACKNOWLEDGED_MAX` while the oldest unacknowledged message is at most `BURST_MS` old. */
export const BURST_MAX = 1_000_000
export const BURST_MS = 60_000
