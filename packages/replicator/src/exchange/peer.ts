import type { UniqueAddress } from '@troupe/cluster'

/** A sent message: the changes of key `name` after `from`, up to `upTo`. A `Complete` message has no name. */
export interface Sent {
  readonly name: string | undefined
  readonly from: number
  readonly upTo: number
  readonly bytes: number
  readonly at: number
}

/** A peer's backlog for one key, in this replica's change numbers. */
interface Lag {
  /** The peer has acknowledged all changes up to this number. */
  from: number
  /** Changes up to this number are acknowledged or in flight. */
  next: number
  /** The last change that the peer needs. */
  until: number
  /** The last change that belongs to the peer's initial sync, or 0. */
  initial: number
  /** Ranges beyond `from` that the peer sent itself, or acknowledged out of order. */
  ahead: readonly Range[]
  /** No unacknowledged change was queued before this time. */
  since: number
  /** The changes after `mark` were queued from `at` on, which becomes `since` when `from` reaches `mark`. */
  mark: number
  at: number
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
 * Tracks the changes that one peer still needs from this node.
 *
 * Each message has a unique number, which the peer acknowledges. If that takes too long, its changes are due again. A
 * key is tracked only while the peer is behind on it, so current peers cost nothing, and a returning one gets exactly
 * what it missed.
 *
 * A responsive peer may have `windowBytes` in flight. An unresponsive one gets a few messages at growing intervals.
 *
 * Invariant of each `Lag`: `from <= next` and `from < until`. It is due if `next < until`.
 */
export class Peer {
  readonly node: UniqueAddress
  /** Whether every change is pushed to this peer. Other peers get the initial sync, quorum writes and repairs. */
  readonly isNeighbour: boolean
  /** When this node first saw the peer as a member, on the monotonic clock. */
  readonly addedAt: number
  readonly #settings: PeerSettings
  readonly #now: () => number
  readonly #lags = new Map<string, Lag>()
  readonly #due = new Set<string>()
  readonly #inFlight = new Map<number, Sent>()
  #bytesInFlight = 0
  #numbers = 0
  #isSilent = false
  #backoff = 1
  #roundTripMs = 0
  #initialLeft = 0
  /** Keys queued for the initial sync, in reverse order. Creating all their `Lag`s at once would be slow. */
  #queued: string[] = []
  #changesOf: (name: string) => number | undefined = () => undefined
  /** When due changes were last flushed to the peer. */
  #toldAt = -Infinity
  #mayWait = false
  #hasBacklog = false
  /**
   * The status of the `Complete` message that ends the peer's initial sync. `Unknown` until the replicas are compared.
   */
  #announcement: 'Unknown' | 'Waiting' | 'Sent' | 'Done' = 'Unknown'

  constructor(node: UniqueAddress, settings: PeerSettings, now: () => number, isNeighbour = true) {
    this.node = node
    this.isNeighbour = isNeighbour
    this.#settings = settings
    this.#now = now
    this.addedAt = now()
  }

  /** The number of keys with unacknowledged changes. */
  get behind(): number {
    return this.#lags.size + this.#queued.length
  }

  /** Approximately when the oldest unacknowledged change was queued, or Infinity. Scans the whole backlog. */
  get behindSince(): number {
    let oldest = Infinity
    for (const { since } of this.#lags.values()) oldest = Math.min(oldest, since)
    return oldest
  }

  /** The smoothed time from sending a message to its acknowledgement. */
  get roundTripMs(): number {
    return this.#roundTripMs
  }

  get inFlight(): number {
    return this.#inFlight.size
  }

  /** Whether the peer has acknowledged the end of its initial sync. */
  get isUpToDate(): boolean {
    return this.#announcement === 'Done'
  }

  /** Whether the first comparison with the peer has yet to finish. */
  get isNew(): boolean {
    return this.#announcement === 'Unknown'
  }

  /** Whether the peer's initial sync is queued, but not fully acknowledged. */
  get isCatchingUp(): boolean {
    return !this.isNew && !this.isUpToDate
  }

  /** Records that everything the peer lacks has been queued. */
  wasCompared(): void {
    if (this.isNew) this.#announcement = 'Waiting'
  }

  /** Restarts a finished initial sync, at the peer's request. */
  startOver(): void {
    if (this.isUpToDate) this.#announcement = 'Unknown'
  }

  // ---- backlog ----

  /** Queues the key's new changes after `from`, up to `until`. */
  needs(name: string, from: number, until: number): void {
    const lag = this.#lags.get(name)
    if (lag === undefined) this.#open(name, from, until)
    else if (until > lag.until) lag.until = until
    else return
    this.#due.add(name)
  }

  /** Records that these changes came from the peer, to avoid sending them back. */
  brought(name: string, from: number, until: number): void {
    const lag = this.#lags.get(name)
    if (lag === undefined) return
    lag.until = until
    // The peer gets these changes back anyway, because the delta for earlier, unsent changes will include them.
    if (lag.next < from) {
      this.#due.add(name)
      return
    }
    lag.next = until
    lag.ahead = [...lag.ahead, { from, upTo: until }]
  }

  /** Extends the key's backlog, if any, to `until`, because a repair may have given its pending changes new numbers. */
  hasMoved(name: string, until: number): void {
    if (this.#lags.has(name)) this.needs(name, until, until)
  }

  /** Queues the changes after `from`, even if already acknowledged. A `from` of 0 queues the whole value. */
  lacks(name: string, from: number, until: number, isInitial: boolean = this.isNew): void {
    let lag = this.#lags.get(name)
    if (lag === undefined) lag = this.#open(name, from, until)
    else {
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

  /** Queues these keys in full, for a new peer without data. */
  lacksAll(names: readonly string[], changesOf: (name: string) => number | undefined): void {
    this.#queued = names.toReversed()
    this.#changesOf = changesOf
  }

  /** Drops the backlog of a key that was refused by the peer, dropped locally, or cannot be encoded. */
  forget(name: string): void {
    const lag = this.#lags.get(name)
    if (lag !== undefined) this.#close(name, lag)
  }

  /**
   * Whether the peer has acknowledged the key's changes up to `upTo`. If nothing is queued for the key, that is assumed
   * only for a neighbour that has finished its initial sync.
   */
  has(name: string, upTo: number): boolean {
    const lag = this.#lags.get(name)
    return lag === undefined ? this.isNeighbour && this.isUpToDate : lag.from >= upTo
  }

  /** Returns the change number where the key's backlog starts, or 0. */
  hasUpTo(name: string): number {
    return this.#lags.get(name)?.from ?? 0
  }

  /** Whether the key's changes up to `upTo` are acknowledged or in flight. */
  isOnItsWay(name: string, upTo: number): boolean {
    const lag = this.#lags.get(name)
    return lag === undefined ? this.isNeighbour && this.#queued.length === 0 : lag.next >= upTo
  }

  /** The round-trip time in milliseconds, or `Number.MAX_VALUE` for an unresponsive peer. */
  get slowness(): number {
    return this.#isSilent ? Number.MAX_VALUE : this.#roundTripMs
  }

  // ---- sending ----

  /** Allows delaying the next send, because the write's quorum does not need this peer. */
  mayWait(): void {
    this.#mayWait = true
  }

  /**
   * Whether to delay sending in order to batch changes: `mayWait` was called, and the last send was within `REST_MS`.
   */
  isResting(now: number): boolean {
    return this.#mayWait && now - this.#toldAt < REST_MS
  }

  /** Records the start of a flush to this peer. */
  told(now: number): void {
    this.#toldAt = now
    this.#mayWait = false
  }

  /** Records whether the flush has left changes unsent. */
  flushed(): void {
    this.#hasBacklog = this.hasDue
  }

  /** Whether the peer has finished its initial sync, and the last flush left nothing unsent. */
  get keepsUp(): boolean {
    return this.isUpToDate && !this.#hasBacklog
  }

  /** The keys with unsent changes, oldest first. Stop iterating when `hasRoom` is false. */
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

  /** Returns the change number to resume sending from, or undefined if the key is fully sent. */
  nextOf(name: string): number | undefined {
    const lag = this.#lags.get(name)
    if (lag !== undefined && lag.next < lag.until) return lag.next
    this.#due.delete(name)
    return undefined
  }

  /** Whether the peer has acknowledged all initial data, so `Complete` is due. */
  get wantsAnnouncement(): boolean {
    return this.#announcement === 'Waiting' && this.#initialLeft + this.#queued.length === 0
  }

  /** Records a sent message, and returns its number. */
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
    this.#inFlight.set(++this.#numbers, sent)
    this.#bytesInFlight += sent.bytes
    return this.#numbers
  }

  // ---- acknowledgements and timeouts ----

  /** Applies an acknowledgement. Returns the message, or undefined if it was not in flight. */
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
      else if (lag.from >= lag.mark) [lag.since, lag.mark, lag.at] = [lag.at, lag.until, now]
    }
    return sent
  }

  /** Returns the in-flight message with this number. */
  sentAs(number: number): Sent | undefined {
    return this.#inFlight.get(number)
  }

  /** Drops the backlog of a refused message's key, since resending would not help. */
  refused(number: number): Sent | undefined {
    const sent = this.#answered(number)
    if (sent?.name !== undefined) this.forget(sent.name)
    return sent
  }

  /** Marks overdue messages as lost. Returns whether there were any. */
  overdue(now: number): boolean {
    // Wait longer for a busy peer, since resending would slow it further.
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

  /** Ends the backoff of a peer that is reachable again, and requeues its unacknowledged changes. */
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

  /** Advances `lag.from` over the contiguous ranges in `lag.ahead`. */
  #catchUp(lag: Lag): void {
    for (let range = nextOf(lag); range !== undefined; range = nextOf(lag)) lag.from = range.upTo
    lag.ahead = lag.ahead.filter(({ upTo }) => upTo > lag.from)
  }

  #open(name: string, from: number, until: number): Lag {
    const since = this.#now()
    const lag = { from, next: from, until, initial: 0, ahead: NONE, since, mark: until, at: since }
    this.#lags.set(name, lag)
    return lag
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
/** The maximum number of messages in flight to an unresponsive peer. */
const PROBES = 8
const MESSAGES_MAX = 4_096
/** The pause between sends to a peer that no quorum needs, so that one delta carries several writes. */
export const REST_MS = 5
/** The largest multiplier of the resend interval. */
const BACKOFF_MAX = 8

/** How well a peer keeps up with this node's writes. */
export interface PeerMetrics {
  /** The peer's address. */
  readonly address: string
  /** The number of keys with unacknowledged changes. */
  readonly keysBehind: number
  /** The age of the oldest unacknowledged change in milliseconds, or 0. */
  readonly oldestMs: number
  /** The smoothed time from sending a change to its acknowledgement, in milliseconds. */
  readonly acknowledgedInMs: number
}
