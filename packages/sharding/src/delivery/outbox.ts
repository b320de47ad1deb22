import { assert } from '@troupe/actor/spi'
import type { Addressed } from './messages.ts'

/** A message with its target entity and sequence number. */
export interface Letter<out A> extends Addressed<A> {
  /** The sequence number, counted from 1 without gaps across all entities. */
  readonly seqNr: number
}

export type OutboxEffect<A> =
  | {
      readonly type: 'Send'
      readonly letter: Letter<A>
      readonly previousSeqNr: number
    }
  /** Ask a silent entity whether it has all messages up to `seqNr`, the last one sent to it. */
  | { readonly type: 'Remind'; readonly entityId: string; readonly seqNr: number }
  /** Persist the message, then call `onStored`. */
  | { readonly type: 'Store'; readonly letter: Letter<A> }
  /** The entity has confirmed these messages. */
  | { readonly type: 'Confirmed'; readonly letters: readonly Letter<A>[] }

export interface OutboxSettings {
  readonly bufferMax: number
  readonly windowMax: number
  readonly resendMinMs: number
  readonly resendMaxMs: number
  readonly forgetAfterMs: number
}

/** The state loaded from a durable queue. */
export interface StoredOutbox<A> {
  /** The last assigned sequence number, or 0. */
  readonly currentSeqNr: number
  /** The unconfirmed messages, oldest first. */
  readonly unconfirmed: readonly Letter<A>[]
}

/** An entity's acknowledgement; see `Receipt`. */
export interface Acknowledgement {
  readonly entityId: string
  readonly confirmedSeqNr: number
  readonly resendAfterSeqNr: number | undefined
  readonly isAnswer: boolean
}

/**
 * Holds one producer's unconfirmed messages, by entity. Up to `windowMax` per entity are in flight; the rest wait.
 *
 * Entities need no persistent state: each message names its unconfirmed predecessor, so a new incarnation can only
 * begin with the oldest. The outbox drives all timeouts, by sending a silent entity a reminder, which also restarts it.
 *
 * A message is resent only at the entity's request, since a duplicate could reach a new incarnation and be processed
 * twice. Two rules follow:
 *
 * - A second resend requires progress or a reply to a reminder. An earlier request predates the copy in flight.
 *   This also keeps an entity that always fails from causing a busy loop.
 * - A resend to an entity that has no messages is delayed briefly. It has just started, perhaps on another node, and
 *   its predecessor's confirmations may still be in flight.
 *
 * Invariants: a message is confirmed once, and never sent afterwards. A stream's first `sent` messages are in flight or
 * at the entity. Each tracked entity is in exactly one of `entitiesWithDemand` and `bufferedByEntity`.
 */
export class Outbox<A> {
  /** The entities with room in their send window. */
  readonly entitiesWithDemand: Set<string> = new Set()
  /** The number of buffered messages for each entity whose window is full. */
  readonly bufferedByEntity: Map<string, number> = new Map()
  readonly #settings: OutboxSettings
  readonly #isDurable: boolean
  readonly #streams = new Map<string, Stream<A>>()
  readonly #unstoredSeqNrs = new Set<number>()
  #lastSeqNr = 0
  #size = 0
  #bufferedCount = 0

  /** If `isDurable`, a message is sent only after `onStored` is called for it. */
  constructor(settings: OutboxSettings, isDurable = false) {
    this.#settings = settings
    this.#isDurable = isDurable
  }

  /** The number of unconfirmed messages. */
  get size(): number {
    return this.#size
  }

  /** The number of messages waiting for room in their entity's window. */
  get bufferedCount(): number {
    return this.#bufferedCount
  }

  /** The number of entities with recent or unconfirmed messages. */
  get entityCount(): number {
    return this.#streams.size
  }

  /** The unconfirmed messages, grouped by entity and in order. */
  get unconfirmed(): readonly Letter<A>[] {
    return [...this.#streams.values()].flatMap(({ letters }) => letters)
  }

  /** Resumes with a durable queue's messages, even beyond `bufferMax`. */
  restore({ currentSeqNr, unconfirmed }: StoredOutbox<A>, now: number): OutboxEffect<A>[] {
    assert(this.#lastSeqNr === 0, 'stored messages are restored first')
    this.#lastSeqNr = currentSeqNr
    for (const letter of unconfirmed) this.#add(letter, now)
    return [...this.#streams].flatMap(([id, stream]) => this.#sendWithinWindow(id, stream, now, []))
  }

  /** Queues a message, and returns its sequence number and effects. Requires `size` < `bufferMax`. */
  accept(
    { entityId, message }: Addressed<A>,
    now: number,
  ): { readonly seqNr: number; readonly effects: OutboxEffect<A>[] } {
    assert(this.#size < this.#settings.bufferMax, 'the caller has checked the buffer limit')
    const letter = { entityId, message, seqNr: ++this.#lastSeqNr }
    const stream = this.#add(letter, now)
    const effects: OutboxEffect<A>[] = []
    if (this.#isDurable) {
      this.#unstoredSeqNrs.add(letter.seqNr)
      effects.push({ type: 'Store', letter })
    }
    return { seqNr: letter.seqNr, effects: this.#sendWithinWindow(entityId, stream, now, effects) }
  }

  /** Marks a message as persisted, so that it can be sent. */
  onStored({ entityId, seqNr }: Letter<A>, now: number): OutboxEffect<A>[] {
    this.#unstoredSeqNrs.delete(seqNr)
    const stream = this.#streams.get(entityId)
    return stream === undefined ? [] : this.#sendWithinWindow(entityId, stream, now, [])
  }

  /** Applies an entity's confirmations and resend request. Outdated ones are ignored. */
  onAcknowledgement(progress: Acknowledgement, now: number): OutboxEffect<A>[] {
    const { entityId, confirmedSeqNr, resendAfterSeqNr, isAnswer } = progress
    const stream = this.#streams.get(entityId)
    if (stream === undefined) return []
    const effects: OutboxEffect<A>[] = []
    const letters = stream.letters.splice(0, countSentUpTo(stream, confirmedSeqNr))
    stream.sent -= letters.length
    if (letters.length > 0) {
      stream.silentSince = now
      this.#size -= letters.length
      stream.usedAt = now
      stream.pauseMs = this.#settings.resendMinMs
      effects.push({ type: 'Confirmed', letters })
    }
    if (isAnswer) stream.resentFrom = undefined
    if (stream.letters.length === 0) stream.emptyReportedAt = undefined
    else if (resendAfterSeqNr !== undefined && stream.letters[0]?.seqNr !== stream.resentFrom) {
      if (resendAfterSeqNr === 0) stream.emptyReportedAt ??= now
      else rewindForResend(stream, resendAfterSeqNr, now)
    }
    return this.#sendWithinWindow(entityId, stream, now, effects)
  }

  /** Sends due reminders and resends. Call regularly, several times per `resendMinMs`. */
  tick(now: number): OutboxEffect<A>[] {
    const { resendMinMs, resendMaxMs, forgetAfterMs } = this.#settings
    const effects: OutboxEffect<A>[] = []
    for (const [entityId, stream] of this.#streams) {
      const { emptyReportedAt } = stream
      if (emptyReportedAt !== undefined && now - emptyReportedAt >= resendMinMs * GRACE_SHARE) {
        rewindForResend(stream, 0, now)
        this.#sendWithinWindow(entityId, stream, now, effects)
      }
      if (stream.letters.length === 0) {
        if (now - stream.usedAt >= forgetAfterMs) this.#forgetEntity(entityId)
      } else if (stream.sent > 0 && now - stream.silentSince >= stream.pauseMs) {
        stream.silentSince = now
        stream.pauseMs = Math.min(2 * stream.pauseMs, resendMaxMs)
        const seqNr = stream.letters[stream.sent - 1]?.seqNr ?? 0
        effects.push({ type: 'Remind', entityId, seqNr })
      }
    }
    return effects
  }

  #add(letter: Letter<A>, now: number): Stream<A> {
    let stream = this.#streams.get(letter.entityId)
    if (stream === undefined) {
      stream = {
        letters: [],
        sent: 0,
        resentFrom: undefined,
        emptyReportedAt: undefined,
        silentSince: now,
        usedAt: now,
        pauseMs: this.#settings.resendMinMs,
      }
      this.#streams.set(letter.entityId, stream)
    }
    stream.letters.push(letter)
    stream.usedAt = now
    this.#size++
    return stream
  }

  /** Sends unsent messages as far as the window allows. */
  #sendWithinWindow(
    entityId: string,
    stream: Stream<A>,
    now: number,
    effects: OutboxEffect<A>[],
  ): OutboxEffect<A>[] {
    const { letters } = stream
    const { windowMax } = this.#settings
    // The reminder timeout starts with the first message in flight.
    if (stream.sent === 0) stream.silentSince = now
    while (stream.sent < windowMax) {
      const letter = letters[stream.sent]
      if (letter === undefined || this.#unstoredSeqNrs.has(letter.seqNr)) break
      const previousSeqNr = letters[stream.sent - 1]?.seqNr ?? 0
      effects.push({ type: 'Send', letter, previousSeqNr })
      stream.sent++
    }
    this.#updateDemand(entityId, letters.length - windowMax)
    return effects
  }

  /** Updates `entitiesWithDemand` and `bufferedByEntity`. `excess` is the entity's message count minus `windowMax`. */
  #updateDemand(entityId: string, excess: number): void {
    this.#bufferedCount -= this.bufferedByEntity.get(entityId) ?? 0
    if (excess < 0) {
      this.bufferedByEntity.delete(entityId)
      this.entitiesWithDemand.add(entityId)
    } else {
      this.entitiesWithDemand.delete(entityId)
      this.bufferedByEntity.set(entityId, excess)
      this.#bufferedCount += excess
    }
  }

  #forgetEntity(entityId: string): void {
    this.#streams.delete(entityId)
    this.entitiesWithDemand.delete(entityId)
  }
}

interface Stream<A> {
  /** The unconfirmed messages, oldest first. */
  readonly letters: Letter<A>[]
  /** How many of `letters` have been sent. */
  sent: number
  /** The oldest unconfirmed `seqNr` at the last resend. A reply to a reminder clears it. */
  resentFrom: number | undefined
  /** When the entity reported having no messages. The next resend clears it. */
  emptyReportedAt: number | undefined
  /** When the reminder timeout last restarted: at the first send, a confirmation, a resend or a reminder. */
  silentSince: number
  /** The time of the last new message or confirmation. */
  usedAt: number
  pauseMs: number
}

/** Marks the messages after `seqNr` as unsent, so that they are resent. */
function rewindForResend(stream: Stream<unknown>, seqNr: number, now: number): void {
  stream.sent = countSentUpTo(stream, seqNr)
  stream.resentFrom = stream.letters[0]?.seqNr
  stream.emptyReportedAt = undefined
  stream.silentSince = now
}

/** Counts the sent messages numbered up to `seqNr`. */
function countSentUpTo({ letters, sent }: Stream<unknown>, seqNr: number): number {
  let count = 0
  while (count < sent && (letters[count]?.seqNr ?? Infinity) <= seqNr) count++
  return count
}

/** How long to wait for a previous incarnation's late confirmations, as a fraction of `resendMinMs`. */
const GRACE_SHARE = 1 / 8
