import type { UniqueAddress } from '@troupe/cluster'

/** A sent message: the changes of key `name` after `from`, up to `upTo`. A `Complete` message has no name. */
export interface SentMessage {
  readonly name: string | undefined
  readonly from: number
  readonly upTo: number
  readonly bytes: number
  readonly at: number
}

/** A peer's backlog for one key, in this replica's change numbers. */
interface KeyBacklog {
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
 * Invariant of each `KeyBacklog`: `from <= next` and `from < until`. It is due if `next < until`.
 */
export class Peer {
  readonly node: UniqueAddress
  /** Whether every change is pushed to this peer. Other peers get the initial sync, quorum writes and repairs. */
  readonly isNeighbour: boolean
  /** When this node first saw the peer as a member, on the monotonic clock. */
  readonly addedAt: number
  readonly #settings: PeerSettings
  readonly #now: () => number
  readonly #backlogs = new Map<string, KeyBacklog>()
  /** For each key whose backlog could not be encoded, the change number after which the peer may lack changes. */
  readonly #skippedFrom = new Map<string, number>()
  readonly #keysToSend = new Set<string>()
  readonly #inFlight = new Map<number, SentMessage>()
  #bytesInFlight = 0
  #lastMessageNumber = 0
  #isUnresponsive = false
  #backoffFactor = 1
  #roundTripMs = 0
  #initialSyncKeysLeft = 0
  /** Keys queued for the initial sync, in reverse order. Creating all their `KeyBacklog`s at once would be slow. */
  #initialSyncQueue: string[] = []
  #changeNumberOf: (name: string) => number | undefined = () => undefined
  /** When due changes were last flushed to the peer. */
  #lastFlushAt = -Infinity
  #mayDelaySend = false
  #hadUnsentAfterFlush = false
  /**
   * The status of the `Complete` message that ends the peer's initial sync. `Unknown` until the replicas are compared.
   */
  #syncStatus: 'Unknown' | 'Waiting' | 'Sent' | 'Done' = 'Unknown'

  constructor(node: UniqueAddress, settings: PeerSettings, now: () => number, isNeighbour = true) {
    this.node = node
    this.isNeighbour = isNeighbour
    this.#settings = settings
    this.#now = now
    this.addedAt = now()
  }

  /** The number of keys with unacknowledged changes. */
  get keysBehind(): number {
    return this.#backlogs.size + this.#initialSyncQueue.length
  }

  /** Approximately when the oldest unacknowledged change was queued, or Infinity. Scans the whole backlog. */
  get behindSince(): number {
    let oldest = Infinity
    for (const { since } of this.#backlogs.values()) oldest = Math.min(oldest, since)
    return oldest
  }

  /** The smoothed time from sending a message to its acknowledgement. */
  get roundTripMs(): number {
    return this.#roundTripMs
  }

  get inFlightCount(): number {
    return this.#inFlight.size
  }

  /** Whether the peer has acknowledged the end of its initial sync. */
  get hasFinishedSync(): boolean {
    return this.#syncStatus === 'Done'
  }

  /** Whether the first comparison with the peer has yet to finish. */
  get awaitsFirstComparison(): boolean {
    return this.#syncStatus === 'Unknown'
  }

  /** Whether the peer's initial sync is queued, but not fully acknowledged. */
  get isSyncing(): boolean {
    return !this.awaitsFirstComparison && !this.hasFinishedSync
  }

  /** Records that everything the peer lacks has been queued. */
  comparisonFinished(): void {
    if (this.awaitsFirstComparison) this.#syncStatus = 'Waiting'
  }

  /** Restarts a finished initial sync, at the peer's request. */
  restartInitialSync(): void {
    if (this.hasFinishedSync) this.#syncStatus = 'Unknown'
  }

  // ---- backlog ----

  /** Queues the key's new changes after `from`, up to `until`. */
  queueChanges(name: string, from: number, until: number): void {
    const lag = this.#backlogs.get(name)
    if (lag === undefined) this.#createBacklog(name, from, until)
    else if (until > lag.until) lag.until = until
    else return
    this.#keysToSend.add(name)
  }

  /** Records that these changes came from the peer, to avoid sending them back. */
  skipEcho(name: string, from: number, until: number): void {
    const lag = this.#backlogs.get(name)
    if (lag === undefined) return
    lag.until = until
    // The peer gets these changes back anyway, because the delta for earlier, unsent changes will include them.
    if (lag.next < from) {
      this.#keysToSend.add(name)
      return
    }
    lag.next = until
    lag.ahead = [...lag.ahead, { from, upTo: until }]
  }

  /** Extends the key's backlog, if any, to `until`, because a repair may have given its pending changes new numbers. */
  extendBacklog(name: string, until: number): void {
    if (this.#backlogs.has(name)) this.queueChanges(name, until, until)
  }

  /** Queues the changes after `from`, even if already acknowledged. A `from` of 0 queues the whole value. */
  requeueChanges(
    name: string,
    from: number,
    until: number,
    isInitial: boolean = this.awaitsFirstComparison,
  ): void {
    let lag = this.#backlogs.get(name)
    if (lag === undefined) lag = this.#createBacklog(name, from, until)
    else {
      lag.from = Math.min(lag.from, from)
      lag.next = Math.min(lag.next, from)
      lag.until = Math.max(lag.until, until)
      lag.ahead = NONE
    }
    this.#keysToSend.add(name)
    if (from <= (this.#skippedFrom.get(name) ?? -1)) this.#skippedFrom.delete(name)
    if (!isInitial) return
    if (lag.initial === 0) this.#initialSyncKeysLeft++
    lag.initial = lag.until
  }

  /** Queues these keys in full, for a new peer without data. */
  queueAllKeys(names: readonly string[], changesOf: (name: string) => number | undefined): void {
    this.#initialSyncQueue = names.toReversed()
    this.#changeNumberOf = changesOf
  }

  /** Drops the backlog of a key that was refused by the peer, or dropped locally. */
  dropBacklog(name: string): void {
    const lag = this.#backlogs.get(name)
    if (lag !== undefined) this.#removeBacklog(name, lag)
    this.#skippedFrom.delete(name)
  }

  /** Drops the backlog of a key that cannot be encoded. The key counts as unacknowledged until it is queued again. */
  skipBacklog(name: string): void {
    const from = Math.min(this.acknowledgedUpTo(name), this.#skippedFrom.get(name) ?? Infinity)
    this.dropBacklog(name)
    this.#skippedFrom.set(name, from)
  }

  /**
   * Whether the peer has acknowledged the key's changes up to `upTo`. If nothing is queued for the key, that is assumed
   * only for a neighbour that has finished its initial sync.
   */
  hasAcknowledged(name: string, upTo: number): boolean {
    if (this.#skippedFrom.size > 0 && this.#skippedFrom.has(name)) return false
    const lag = this.#backlogs.get(name)
    return lag === undefined ? this.isNeighbour && this.hasFinishedSync : lag.from >= upTo
  }

  /** Returns the change number where the key's backlog starts, or 0. */
  acknowledgedUpTo(name: string): number {
    return this.#backlogs.get(name)?.from ?? 0
  }

  /** Whether the key's changes up to `upTo` are acknowledged or in flight. */
  isAckedOrInFlight(name: string, upTo: number): boolean {
    const lag = this.#backlogs.get(name)
    return lag === undefined
      ? this.isNeighbour && this.#initialSyncQueue.length === 0
      : lag.next >= upTo
  }

  /** The round-trip time in milliseconds, or `Number.MAX_VALUE` for an unresponsive peer. */
  get expectedLatencyMs(): number {
    return this.#isUnresponsive ? Number.MAX_VALUE : this.#roundTripMs
  }

  // ---- sending ----

  /** Allows delaying the next send, because the write's quorum does not need this peer. */
  allowSendDelay(): void {
    this.#mayDelaySend = true
  }

  /**
   * Whether to delay sending in order to batch changes: `allowSendDelay` was called, and the last send was within `REST_MS`.
   */
  isSendDelayed(now: number): boolean {
    return this.#mayDelaySend && now - this.#lastFlushAt < REST_MS
  }

  /** Records the start of a flush to this peer. */
  flushStarted(now: number): void {
    this.#lastFlushAt = now
    this.#mayDelaySend = false
  }

  /** Records whether the flush has left changes unsent. */
  flushFinished(): void {
    this.#hadUnsentAfterFlush = this.hasKeysToSend
  }

  /** Whether the peer has finished its initial sync, and the last flush left nothing unsent. */
  get isSyncedAndFlushed(): boolean {
    return this.hasFinishedSync && !this.#hadUnsentAfterFlush
  }

  /** The keys with unsent changes, oldest first. Stop iterating when `hasWindowSpace` is false. */
  get keysToSend(): Iterable<string> {
    while (this.#initialSyncQueue.length > 0 && this.#keysToSend.size < MESSAGES_MAX) {
      const name = this.#initialSyncQueue.pop() as string
      const changes = this.#changeNumberOf(name)
      if (changes !== undefined) this.requeueChanges(name, 0, changes, true)
    }
    return this.#keysToSend
  }

  get hasKeysToSend(): boolean {
    return this.#keysToSend.size + this.#initialSyncQueue.length > 0
  }

  get hasWindowSpace(): boolean {
    if (this.#isUnresponsive) return this.#inFlight.size < PROBES
    return this.#bytesInFlight < this.#settings.windowBytes && this.#inFlight.size < MESSAGES_MAX
  }

  /** Returns the change number to resume sending from, or undefined if the key is fully sent. */
  nextChangeToSend(name: string): number | undefined {
    const lag = this.#backlogs.get(name)
    if (lag !== undefined && lag.next < lag.until) return lag.next
    this.#keysToSend.delete(name)
    return undefined
  }

  /** Whether the peer has acknowledged all initial data, so `Complete` is due. */
  get shouldSendSyncComplete(): boolean {
    return (
      this.#syncStatus === 'Waiting' &&
      this.#initialSyncKeysLeft + this.#initialSyncQueue.length === 0
    )
  }

  /** Records a sent message, and returns its number. */
  deltaSent(name: string, from: number, upTo: number, bytes: number, now: number): number {
    const lag = this.#backlogs.get(name)
    if (lag !== undefined && from <= lag.next && upTo > lag.next) {
      lag.next = upTo
      if (lag.next >= lag.until) this.#keysToSend.delete(name)
    }
    return this.#trackInFlight({ name, from, upTo, bytes, at: now })
  }

  syncCompleteSent(now: number): number {
    this.#syncStatus = 'Sent'
    return this.#trackInFlight({ name: undefined, from: 0, upTo: 0, bytes: 0, at: now })
  }

  #trackInFlight(sent: SentMessage): number {
    this.#inFlight.set(++this.#lastMessageNumber, sent)
    this.#bytesInFlight += sent.bytes
    return this.#lastMessageNumber
  }

  // ---- acknowledgements and timeouts ----

  /** Applies an acknowledgement. Returns the message, or undefined if it was not in flight. */
  ackReceived(number: number, now: number): SentMessage | undefined {
    const sent = this.#takeInFlight(number)
    if (sent === undefined) return undefined
    this.#roundTripMs += (now - sent.at - this.#roundTripMs) / 8
    if (sent.name === undefined) {
      this.#syncStatus = 'Done'
      return sent
    }
    const lag = this.#backlogs.get(sent.name)
    if (lag !== undefined && sent.upTo > lag.from) {
      if (sent.from <= lag.from) lag.from = sent.upTo
      else lag.ahead = [...lag.ahead, sent]
      if (lag.ahead.length > 0) this.#skipAckedRanges(lag)
      if (lag.next < lag.from) lag.next = lag.from
      if (lag.from >= lag.initial) this.#initialSyncKeyDone(lag)
      if (lag.from >= lag.until) this.#removeBacklog(sent.name, lag)
      else if (lag.from >= lag.mark) [lag.since, lag.mark, lag.at] = [lag.at, lag.until, now]
    }
    return sent
  }

  /** Returns the in-flight message with this number. */
  inFlightMessage(number: number): SentMessage | undefined {
    return this.#inFlight.get(number)
  }

  /** Drops the backlog of a refused message's key, since resending would not help. */
  refusalReceived(number: number): SentMessage | undefined {
    const sent = this.#takeInFlight(number)
    if (sent?.name !== undefined) this.dropBacklog(sent.name)
    return sent
  }

  /** Marks overdue messages as lost. Returns whether there were any. */
  requeueOverdue(now: number): boolean {
    // Wait longer for a busy peer, since resending would slow it further.
    const retryAfterMs = Math.max(this.#settings.resendMs, this.#roundTripMs * 4)
    const latest = now - retryAfterMs * this.#backoffFactor
    let isAny = false
    for (const [number, sent] of this.#inFlight) {
      if (sent.at > latest) break
      isAny = true
      this.#inFlight.delete(number)
      this.#bytesInFlight -= sent.bytes
      this.#requeueLost(sent)
    }
    if (isAny) {
      this.#isUnresponsive = true
      this.#backoffFactor = Math.min(this.#backoffFactor * 2, BACKOFF_MAX)
    }
    return isAny
  }

  /** Ends the backoff of a peer that is reachable again, and requeues its unacknowledged changes. */
  becameReachable(): void {
    if (!this.#isUnresponsive) return
    this.#backoffFactor = 1
    this.#isUnresponsive = false
    for (const sent of this.#inFlight.values()) this.#requeueLost(sent)
    this.#inFlight.clear()
    this.#bytesInFlight = 0
  }

  #requeueLost(sent: SentMessage): void {
    if (sent.name === undefined) {
      this.#syncStatus = 'Waiting'
      return
    }
    const lag = this.#backlogs.get(sent.name)
    if (lag === undefined) return
    lag.next = lag.from
    this.#keysToSend.add(sent.name)
  }

  #takeInFlight(number: number): SentMessage | undefined {
    const sent = this.#inFlight.get(number)
    if (sent === undefined) return undefined
    this.#inFlight.delete(number)
    this.#bytesInFlight -= sent.bytes
    this.#isUnresponsive = false
    this.#backoffFactor = 1
    return sent
  }

  /** Advances `lag.from` over the contiguous ranges in `lag.ahead`. */
  #skipAckedRanges(lag: KeyBacklog): void {
    for (
      let range = nextContiguousRange(lag);
      range !== undefined;
      range = nextContiguousRange(lag)
    )
      lag.from = range.upTo
    lag.ahead = lag.ahead.filter(({ upTo }) => upTo > lag.from)
  }

  #createBacklog(name: string, from: number, until: number): KeyBacklog {
    const since = this.#now()
    const lag = { from, next: from, until, initial: 0, ahead: NONE, since, mark: until, at: since }
    this.#backlogs.set(name, lag)
    return lag
  }

  #removeBacklog(name: string, lag: KeyBacklog): void {
    this.#backlogs.delete(name)
    this.#keysToSend.delete(name)
    this.#initialSyncKeyDone(lag)
  }

  #initialSyncKeyDone(lag: KeyBacklog): void {
    if (lag.initial === 0) return
    lag.initial = 0
    this.#initialSyncKeysLeft--
  }
}

function nextContiguousRange({ from, ahead }: KeyBacklog): Range | undefined {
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
