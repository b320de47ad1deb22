import { assert } from '@troupe/actor'
import type { Addressed } from './messages.ts'

/** A message with its number. */
export interface Letter<out A> extends Addressed<A> {
  /** From 1, without gaps, over all entities. */
  readonly seqNr: number
}

export type OutboxEffect<A> =
  | {
      readonly type: 'Send'
      readonly letter: Letter<A>
      readonly previousSeqNr: number
    }
  /** The entity is silent: ask whether it has all up to this number, the last one that was sent to it. */
  | { readonly type: 'Remind'; readonly entityId: string; readonly seqNr: number }
  /** To be made durable; `stored` says when it is. */
  | { readonly type: 'Store'; readonly letter: Letter<A> }
  /** The entity has confirmed these. */
  | { readonly type: 'Confirmed'; readonly letters: readonly Letter<A>[] }

export interface OutboxSettings {
  readonly bufferMax: number
  readonly windowMax: number
  readonly resendMinMs: number
  readonly resendMaxMs: number
  readonly forgetAfterMs: number
}

/** Where a durable queue left off. */
export interface Kept<A> {
  /** The last number that was given to a letter; 0: none yet. */
  readonly currentSeqNr: number
  /** In order. */
  readonly unconfirmed: readonly Letter<A>[]
}

/** What an entity says that it has. */
export interface Progress {
  readonly entityId: string
  readonly confirmedSeqNr: number
  readonly resendAfterSeqNr: number | undefined
  readonly isAnswer: boolean
}

/**
 * All letters of one sender that are not confirmed, by entity. Of each entity's letters so many are sent as
 * its window allows; the others wait.
 *
 * The entity need not remember anything: each letter names the one that has to come before it, and none
 * when all before it are confirmed. So whoever knows nothing can begin with the oldest letter, and nowhere
 * else. All waiting is done here: an entity that is silent for a while is asked what it has, which also
 * starts one that has gone.
 *
 * A letter is sent again only when an entity says that it lacks it. A copy too many could come to a successor
 * of the entity that has confirmed it, and be done twice. Hence two rules:
 *
 * - What was sent again is sent once more only when the entity has got on since, or answers a reminder. Who asks
 *   before that has not seen the copy that is on its way. Nor does one that fails with every letter get the
 *   next one at once, for ever.
 * - Who has nothing at all has just begun, perhaps on another node, and what its predecessor has confirmed may
 *   still be on its way from there. It gets its letters a moment later.
 *
 * Invariants: a letter is confirmed once, and never sent afterwards; the first `sent` letters of a stream
 * are on their way or with the entity; every known entity is in exactly one of `open` and `busy`.
 */
export class Outbox<A> {
  /** Entities that would be sent one more at once. */
  readonly open: Set<string> = new Set()
  /** The others that are known, and how many letters wait here for each. */
  readonly busy: Map<string, number> = new Map()
  readonly #settings: OutboxSettings
  readonly #isDurable: boolean
  readonly #streams = new Map<string, Stream<A>>()
  readonly #unstored = new Set<number>()
  #last = 0
  #size = 0
  #waiting = 0

  /** `isDurable`: letters are sent when they are `stored`, not before. */
  constructor(settings: OutboxSettings, isDurable = false) {
    this.#settings = settings
    this.#isDurable = isDurable
  }

  /** Letters that are not confirmed. */
  get size(): number {
    return this.#size
  }

  /** Letters that wait for their entities to confirm others. */
  get waiting(): number {
    return this.#waiting
  }

  /** Entities that are known: because something was sent to them not long ago. */
  get entities(): number {
    return this.#streams.size
  }

  /** What is not confirmed, by entity and in order. */
  get unconfirmed(): readonly Letter<A>[] {
    return [...this.#streams.values()].flatMap(({ letters }) => letters)
  }

  /** Goes on with what a durable queue has kept, however much it is. */
  restore({ currentSeqNr, unconfirmed }: Kept<A>, now: number): OutboxEffect<A>[] {
    assert(this.#last === 0, 'stored messages are restored first')
    this.#last = currentSeqNr
    for (const letter of unconfirmed) this.#add(letter, now)
    return [...this.#streams].flatMap(([id, stream]) => this.#pump(id, stream, now, []))
  }

  /** There has to be room: fewer than `bufferMax`. Returns the letter as well, for its number. */
  accept(
    { entityId, message }: Addressed<A>,
    now: number,
  ): { readonly seqNr: number; readonly effects: OutboxEffect<A>[] } {
    assert(this.#size < this.#settings.bufferMax, 'the caller has checked the buffer limit')
    const letter = { entityId, message, seqNr: ++this.#last }
    const stream = this.#add(letter, now)
    const effects: OutboxEffect<A>[] = []
    if (this.#isDurable) {
      this.#unstored.add(letter.seqNr)
      effects.push({ type: 'Store', letter })
    }
    return { seqNr: letter.seqNr, effects: this.#pump(entityId, stream, now, effects) }
  }

  /** The letter is durable now. */
  stored({ entityId, seqNr }: Letter<A>, now: number): OutboxEffect<A>[] {
    this.#unstored.delete(seqNr)
    const stream = this.#streams.get(entityId)
    return stream === undefined ? [] : this.#pump(entityId, stream, now, [])
  }

  /** What an entity has and lacks. What makes no sense is ignored: it came late. */
  heard(progress: Progress, now: number): OutboxEffect<A>[] {
    const { entityId, confirmedSeqNr, resendAfterSeqNr, isAnswer } = progress
    const stream = this.#streams.get(entityId)
    if (stream === undefined) return []
    const effects: OutboxEffect<A>[] = []
    const letters = stream.letters.splice(0, sentUpTo(stream, confirmedSeqNr))
    stream.sent -= letters.length
    if (letters.length > 0) {
      stream.heardAt = now
      this.#size -= letters.length
      stream.usedAt = now
      stream.pauseMs = this.#settings.resendMinMs
      effects.push({ type: 'Confirmed', letters })
    }
    if (isAnswer) stream.resentFrom = undefined
    if (stream.letters.length === 0) stream.begunAt = undefined
    else if (resendAfterSeqNr !== undefined && stream.letters[0]?.seqNr !== stream.resentFrom) {
      if (resendAfterSeqNr === 0) stream.begunAt ??= now
      else takeBack(stream, resendAfterSeqNr, now)
    }
    return this.#pump(entityId, stream, now, effects)
  }

  /** To be called at a steady rate, some times in `resendMinMs`. */
  tick(now: number): OutboxEffect<A>[] {
    const { resendMinMs, resendMaxMs, forgetAfterMs } = this.#settings
    const effects: OutboxEffect<A>[] = []
    for (const [entityId, stream] of this.#streams) {
      const { begunAt } = stream
      if (begunAt !== undefined && now - begunAt >= resendMinMs * MOMENT) {
        takeBack(stream, 0, now)
        this.#pump(entityId, stream, now, effects)
      }
      if (stream.letters.length === 0) {
        if (now - stream.usedAt >= forgetAfterMs) this.#forget(entityId)
      } else if (stream.sent > 0 && now - stream.heardAt >= stream.pauseMs) {
        stream.heardAt = now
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
        begunAt: undefined,
        heardAt: now,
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

  /** Sends what may be sent and was not yet. */
  #pump(
    entityId: string,
    stream: Stream<A>,
    now: number,
    effects: OutboxEffect<A>[],
  ): OutboxEffect<A>[] {
    const { letters } = stream
    const { windowMax } = this.#settings
    // Until now there was nothing to wait for.
    if (stream.sent === 0) stream.heardAt = now
    while (stream.sent < windowMax) {
      const letter = letters[stream.sent]
      if (letter === undefined || this.#unstored.has(letter.seqNr)) break
      const previousSeqNr = letters[stream.sent - 1]?.seqNr ?? 0
      effects.push({ type: 'Send', letter, previousSeqNr })
      stream.sent++
    }
    this.#show(entityId, letters.length - windowMax)
    return effects
  }

  /** `excess`: by how many letters the entity has more than its window allows. */
  #show(entityId: string, excess: number): void {
    this.#waiting -= this.busy.get(entityId) ?? 0
    if (excess < 0) {
      this.busy.delete(entityId)
      this.open.add(entityId)
    } else {
      this.open.delete(entityId)
      this.busy.set(entityId, excess)
      this.#waiting += excess
    }
  }

  #forget(entityId: string): void {
    this.#streams.delete(entityId)
    this.open.delete(entityId)
  }
}

interface Stream<A> {
  /** Not confirmed, oldest first. */
  readonly letters: Letter<A>[]
  /** How many of them are sent. */
  sent: number
  /** The oldest of them when some were sent again for the last time; undefined: not since an answer to a reminder. */
  resentFrom: number | undefined
  /** When an entity has said that it has nothing at all; undefined: it was sent everything since. */
  begunAt: number | undefined
  /** When the entity last confirmed something, was sent something again, or was reminded. */
  heardAt: number
  /** When it was last sent something new, or confirmed something. */
  usedAt: number
  pauseMs: number
}

/** The entity has nothing behind this number: what was sent of that counts as not sent. */
function takeBack(stream: Stream<unknown>, seqNr: number, now: number): void {
  stream.sent = sentUpTo(stream, seqNr)
  stream.resentFrom = stream.letters[0]?.seqNr
  stream.begunAt = undefined
  stream.heardAt = now
}

/** How many of the letters that were sent have this number or a lower one. */
function sentUpTo({ letters, sent }: Stream<unknown>, seqNr: number): number {
  let count = 0
  while (count < sent && (letters[count]?.seqNr ?? Infinity) <= seqNr) count++
  return count
}

/** How much later than its successor an entity may be heard of, as a part of `resendMinMs`. */
const MOMENT = 1 / 8
