import type { UniqueAddress } from '@troupe/cluster'

/** What one message carried: the changes of `name` after `from`, up to `upTo`. Without a name: an announcement. */
export interface Sent {
  readonly name: string | undefined
  readonly from: number
  readonly upTo: number
  readonly bytes: number
  readonly at: number
}

/** How far one node is behind with one key. All numbers are change numbers of this replica. */
interface Lag {
  /** It has acknowledged everything up to here. */
  from: number
  /** Everything up to here is acknowledged or on its way. */
  next: number
  /** It needs everything up to here. */
  until: number
  /** Everything up to here is part of what the node lacked when it became known; 0: nothing. */
  initial: number
  /** Further on it has these, too: it has brought them, or its acknowledgement has overtaken another. */
  ahead: readonly Range[]
}

/** Changes after `from`, up to `upTo`. */
interface Range {
  readonly from: number
  readonly upTo: number
}

export interface PeerSettings {
  readonly windowBytes: number
  readonly resendMs: number
}

/**
 * What one other node still needs to hear from this one.
 *
 * Intuition: a parcel service with receipts. Each message has a number that is used once; its
 * acknowledgement says which changes of which key have arrived. A key is remembered only while the
 * node is behind with it, so nodes that keep up cost nothing, and one that was away gets exactly what
 * it missed. A message that is not acknowledged in time counts as lost, and its changes are due again.
 *
 * A node that answers gets up to a window of bytes at once. One that does not answer gets a few
 * messages at growing intervals, until it answers.
 *
 * Invariant: `from <= next` and `from < until`; a lag with `next < until` is due.
 */
export class Peer {
  readonly node: UniqueAddress
  /** It is told of all changes; others only of what it lacks as far as somebody waits for it. */
  readonly isNeighbour: boolean
  readonly #settings: PeerSettings
  readonly #lags = new Map<string, Lag>()
  readonly #due = new Set<string>()
  readonly #inFlight = new Map<number, Sent>()
  #bytesInFlight = 0
  #numbers = 0
  #isSilent = false
  #backoff = 1
  /** How long acknowledgements take, smoothed, in milliseconds. */
  #roundTripMs = 0
  #behindSince: number | undefined
  #initialLeft = 0
  /** Keys that it lacks and that have no lag yet, last first. A lag for each at once would be slow. */
  #queued: string[] = []
  #changesOf: (name: string) => number | undefined = () => undefined
  /** When it was last told of all there was. */
  #toldAt = -Infinity
  #mayWait = false
  #hasBacklog = false
  /** Whether it has been told that it has got all that was here: not before it is known what it lacks. */
  #announcement: 'Unknown' | 'Waiting' | 'Sent' | 'Done' = 'Unknown'

  constructor(node: UniqueAddress, settings: PeerSettings, isNeighbour: boolean = true) {
    this.node = node
    this.isNeighbour = isNeighbour
    this.#settings = settings
  }

  /** Keys it is behind with. */
  get behind(): number {
    return this.#lags.size + this.#queued.length
  }

  /** When the oldest change was first sent that it has not acknowledged, about; undefined: there is none. */
  get behindSince(): number | undefined {
    return this.#behindSince
  }

  /** How long it takes until it has a change and says so, smoothed, in milliseconds. */
  get roundTripMs(): number {
    return this.#roundTripMs
  }

  get inFlight(): number {
    return this.#inFlight.size
  }

  /** It has got all that was here when it became known, and knows that. */
  get isUpToDate(): boolean {
    return this.#announcement === 'Done'
  }

  /** Nobody knows yet what it lacks. */
  get isNew(): boolean {
    return this.#announcement === 'Unknown'
  }

  /** What it lacked is known, and has not all been acknowledged. */
  get isCatchingUp(): boolean {
    return !this.isNew && !this.isUpToDate
  }

  /** Everything it lacks is known, and is part of what it needs. */
  wasCompared(): void {
    if (this.isNew) this.#announcement = 'Waiting'
  }

  /** It asks again for everything it lacks. */
  startOver(): void {
    if (this.isUpToDate) this.#announcement = 'Unknown'
  }

  // ---- what it needs ----

  /** A write here moved the key's change number from `from` to `until`. */
  needs(name: string, from: number, until: number): void {
    const lag = this.#lags.get(name)
    if (lag === undefined)
      this.#lags.set(name, { from, next: from, until, initial: 0, ahead: NONE })
    else if (until > lag.until) lag.until = until
    else return
    this.#due.add(name)
  }

  /** The changes of the key from `from` to `until` are its own: they are not sent back to it. */
  brought(name: string, from: number, until: number): void {
    const lag = this.#lags.get(name)
    if (lag === undefined) return
    lag.until = until
    // What was not sent before it goes with it.
    if (lag.next < from) {
      this.#due.add(name)
      return
    }
    lag.next = until
    lag.ahead = [...lag.ahead, { from, upTo: until }]
  }

  /** Changes of the key got later numbers, so what it still needs may be among them. */
  hasMoved(name: string, until: number): void {
    if (this.#lags.has(name)) this.needs(name, until, until)
  }

  /** It turned out to lack changes after `from`, whatever it has acknowledged; 0: all of the key. */
  lacks(name: string, from: number, until: number, isInitial: boolean = this.isNew): void {
    let lag = this.#lags.get(name)
    if (lag === undefined) {
      lag = { from, next: from, until, initial: 0, ahead: NONE }
      this.#lags.set(name, lag)
    } else {
      lag.from = Math.min(lag.from, from)
      lag.next = Math.min(lag.next, from)
      lag.until = Math.max(lag.until, until)
      lag.ahead = NONE
    }
    this.#due.add(name)
    if (!isInitial) return
    if (lag.initial === 0) this.#initialLeft++
    lag.initial = lag.until
  }

  /** It is new, and has none of these keys. */
  lacksAll(names: readonly string[], changesOf: (name: string) => number | undefined): void {
    this.#queued = names.toReversed()
    this.#changesOf = changesOf
  }

  /** It will never take this key, or there is nothing to take any more. */
  forget(name: string): void {
    const lag = this.#lags.get(name)
    if (lag !== undefined) this.#close(name, lag)
  }

  /** True when it has got everything of the key up to `upTo`. */
  has(name: string, upTo: number): boolean {
    const lag = this.#lags.get(name)
    return lag === undefined ? this.isNeighbour && this.isUpToDate : lag.from >= upTo
  }

  /** What it still needs of the key comes after this change. */
  hasUpTo(name: string): number {
    return this.#lags.get(name)?.from ?? 0
  }

  /** True when everything up to `upTo` is at least on its way. */
  isOnItsWay(name: string, upTo: number): boolean {
    const lag = this.#lags.get(name)
    return lag === undefined ? this.isNeighbour && this.#queued.length === 0 : lag.next >= upTo
  }

  /** How soon an answer can be expected of it: the smaller the better. */
  get slowness(): number {
    return this.#isSilent ? Number.MAX_VALUE : this.#roundTripMs
  }

  // ---- sending ----

  /** Nobody waits until it has the latest change. */
  mayWait(): void {
    this.#mayWait = true
  }

  /** What is due can go with what comes in the next moment: it was told only just now, and may wait. */
  isResting(now: number): boolean {
    return this.#mayWait && now - this.#toldAt < REST_MS
  }

  /** It is told of all that is due now. */
  told(now: number): void {
    this.#toldAt = now
    this.#mayWait = false
  }

  /** It has been sent as much as it has room for. */
  flushed(): void {
    this.#hasBacklog = this.hasDue
  }

  /** It has caught up, and had room for everything that was due at the last flush. */
  get keepsUp(): boolean {
    return this.isUpToDate && !this.#hasBacklog
  }

  /** Keys to send something of, oldest first; stop when there is no room. */
  get due(): Iterable<string> {
    while (this.#queued.length > 0 && this.#due.size < MESSAGES_MAX) {
      const name = this.#queued.pop() as string
      const changes = this.#changesOf(name)
      if (changes !== undefined) this.lacks(name, 0, changes, true)
    }
    return this.#due
  }

  get hasDue(): boolean {
    return this.#due.size + this.#queued.length > 0
  }

  get hasRoom(): boolean {
    if (this.#isSilent) return this.#inFlight.size < PROBES
    return this.#bytesInFlight < this.#settings.windowBytes && this.#inFlight.size < MESSAGES_MAX
  }

  /** Where to go on with a due key; undefined when everything is on its way. */
  nextOf(name: string): number | undefined {
    const lag = this.#lags.get(name)
    if (lag !== undefined && lag.next < lag.until) return lag.next
    this.#due.delete(name)
    return undefined
  }

  /** Everything it lacked when it became known has arrived, and it has to be told. */
  get wantsAnnouncement(): boolean {
    return this.#announcement === 'Waiting' && this.#initialLeft + this.#queued.length === 0
  }

  /** Notes a message of `bytes` bytes; returns its number. */
  sent(name: string, from: number, upTo: number, bytes: number, now: number): number {
    const lag = this.#lags.get(name)
    if (lag !== undefined && from <= lag.next && upTo > lag.next) {
      lag.next = upTo
      if (lag.next >= lag.until) this.#due.delete(name)
    }
    return this.#number({ name, from, upTo, bytes, at: now })
  }

  announced(now: number): number {
    this.#announcement = 'Sent'
    return this.#number({ name: undefined, from: 0, upTo: 0, bytes: 0, at: now })
  }

  #number(sent: Sent): number {
    this.#behindSince ??= sent.at
    this.#inFlight.set(++this.#numbers, sent)
    this.#bytesInFlight += sent.bytes
    return this.#numbers
  }

  // ---- what comes back ----

  /** Undefined when the number is not (or no longer) waited for. */
  acknowledged(number: number, now: number): Sent | undefined {
    const sent = this.#answered(number)
    if (sent === undefined) return undefined
    this.#roundTripMs += (now - sent.at - this.#roundTripMs) / 8
    if (sent.name === undefined) {
      this.#announcement = 'Done'
      return sent
    }
    const lag = this.#lags.get(sent.name)
    if (lag !== undefined && sent.upTo > lag.from) {
      if (sent.from <= lag.from) lag.from = sent.upTo
      else lag.ahead = [...lag.ahead, sent]
      if (lag.ahead.length > 0) this.#catchUp(lag)
      if (lag.next < lag.from) lag.next = lag.from
      if (lag.from >= lag.initial) this.#initialDone(lag)
      if (lag.from >= lag.until) this.#close(sent.name, lag)
    }
    // What was sent before it has mostly arrived as well.
    const since = Math.max(sent.at, this.#behindSince ?? 0)
    this.#behindSince = this.#lags.size === 0 ? undefined : since
    return sent
  }

  /** What the message with this number carried, while it is waited for. */
  sentAs(number: number): Sent | undefined {
    return this.#inFlight.get(number)
  }

  /** It got the message and cannot use it: sending it again would not help. */
  refused(number: number): Sent | undefined {
    const sent = this.#answered(number)
    if (sent?.name !== undefined) this.forget(sent.name)
    return sent
  }

  /** Gives up on messages that are not acknowledged in time. True when there are any. */
  overdue(now: number): boolean {
    // A node that is busy answers late, and what is sent to it again would make it later still.
    const patienceMs = Math.max(this.#settings.resendMs, this.#roundTripMs * 4)
    const latest = now - patienceMs * this.#backoff
    let isAny = false
    for (const [number, sent] of this.#inFlight) {
      if (sent.at > latest) break
      isAny = true
      this.#inFlight.delete(number)
      this.#bytesInFlight -= sent.bytes
      this.#lost(sent)
    }
    if (isAny) {
      this.#isSilent = true
      this.#backoff = Math.min(this.#backoff * 2, BACKOFF_MAX)
    }
    return isAny
  }

  /** It can be reached again: if it has not answered yet, no need to wait any longer. */
  reachable(): void {
    if (!this.#isSilent) return
    this.#backoff = 1
    this.#isSilent = false
    for (const sent of this.#inFlight.values()) this.#lost(sent)
    this.#inFlight.clear()
    this.#bytesInFlight = 0
  }

  #lost(sent: Sent): void {
    if (sent.name === undefined) {
      this.#announcement = 'Waiting'
      return
    }
    const lag = this.#lags.get(sent.name)
    if (lag === undefined) return
    lag.next = lag.from
    this.#due.add(sent.name)
  }

  #answered(number: number): Sent | undefined {
    const sent = this.#inFlight.get(number)
    if (sent === undefined) return undefined
    this.#inFlight.delete(number)
    this.#bytesInFlight -= sent.bytes
    this.#isSilent = false
    this.#backoff = 1
    return sent
  }

  /** Moves on over everything that follows without a gap. */
  #catchUp(lag: Lag): void {
    for (let range = nextOf(lag); range !== undefined; range = nextOf(lag)) lag.from = range.upTo
    lag.ahead = lag.ahead.filter(({ upTo }) => upTo > lag.from)
  }

  #close(name: string, lag: Lag): void {
    this.#lags.delete(name)
    this.#due.delete(name)
    this.#initialDone(lag)
  }

  #initialDone(lag: Lag): void {
    if (lag.initial === 0) return
    lag.initial = 0
    this.#initialLeft--
  }
}

function nextOf({ from, ahead }: Lag): Range | undefined {
  return ahead.find((range) => range.from <= from && range.upTo > from)
}

const NONE: readonly Range[] = []
/** Messages to a node that does not answer, per interval. */
const PROBES = 8
const MESSAGES_MAX = 4_096
/** Between two messages to a node for which nobody waits: some twenty writes long. */
export const REST_MS = 5
/** At most this many times the usual interval between two attempts. */
const BACKOFF_MAX = 8

/** How well another node keeps up with what is written here. */
export interface PeerMetrics {
  /** Where it is. */
  readonly address: string
  /** Keys with changes that it has not acknowledged. */
  readonly keysBehind: number
  /** How long the oldest of these changes has waited, in milliseconds; 0 when there is none. */
  readonly oldestMs: number
  /** How long it takes until it has a change and says so, smoothed, in milliseconds. */
  readonly acknowledgedInMs: number
}
