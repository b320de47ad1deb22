import type { Failure } from '../../record/failure.ts'
import { digest, type Outcome } from '../../record/protocol.ts'
import {
  type FeedRequest,
  LEASE_MS,
  type News,
  type StreamEnd,
  type Subscriber,
  type Tail,
} from '../../record/feed-protocol.ts'
import { RecentEntries } from './recent-entries.ts'

/** The entity's side of a feed. A feed carries all of one node's subscriptions to one entity. Does no I/O. */
export class Feed<Member extends Pick<Subscriber, 'number' | 'kind' | 'name' | 'args'>> {
  readonly id: number
  readonly replyTo: FeedRequest['replyTo']
  readonly members: Map<number, Member> = new Map()
  expiresAt = 0
  #seen = 0
  #sent = 0
  #acked = 0
  /** The sequence number of the last non-empty update. Until it is acknowledged, only empty updates are sent. */
  #awaited = 0
  #owesReply = false
  #ended: [number, Failure][] = []
  #admitted: number[] = []
  /** Watchers whose result may have changed, longest waiting first. */
  readonly #stale = new Set<Member>()
  /** Each watcher's last result, or its hash. */
  readonly #results = new Map<Member, string>()
  readonly #streams = new Map<string, Followed>()

  constructor({ feed, replyTo }: FeedRequest) {
    this.id = feed
    this.replyTo = replyTo
  }

  get streams(): Iterable<string> {
    return this.#streams.keys()
  }

  /**
   * Accepts a request from the subscribing node, and extends the feed's expiry. Returns false if the request is out of
   * sequence.
   */
  receive({ number, ack, wantsReply }: FeedRequest, now: number): boolean {
    if (number !== this.#seen + 1) return false
    this.#seen = number
    this.#acked = ack
    this.#owesReply ||= wantsReply
    this.expiresAt = now + LEASE_MS
    return true
  }

  admit(member: Member): void {
    this.#admitted.push(member.number)
    if (member.kind === 'Watch') return this.invalidate(member)
    const stream: Followed = this.#streams.get(member.name) ?? {
      followers: new Set(),
      recent: new RecentEntries(),
    }
    stream.followers.add(member)
    this.#streams.set(member.name, stream)
  }

  remove(member: Member, failure?: Failure): void {
    this.members.delete(member.number)
    this.#stale.delete(member)
    this.#results.delete(member)
    const followers = this.#streams.get(member.name)?.followers
    if (followers?.delete(member) && followers.size === 0) this.#streams.delete(member.name)
    if (failure !== undefined) this.#ended.push([member.number, failure])
  }

  invalidate(member: Member): void {
    this.#stale.add(member)
  }

  /** Buffers newly durable stream `entries`. `end` is the stream's position after them. */
  appended(name: string, entries: readonly string[], end: StreamEnd): void {
    const stream = this.#streams.get(name) as Followed
    if (stream.recentEnd?.era !== end.era) stream.recent.clear()
    stream.recent.add(entries, end.last)
    stream.recentEnd = end
  }

  /** Builds the next update, if one is due. Without `source`, the update has no query results or stream entries. */
  update(
    source: Source<Member> | undefined,
  ): (Partial<News> & { number: number; seen: number }) | undefined {
    const news = this.#acked >= this.#awaited ? this.#news(source) : undefined
    if (news === undefined && !this.#owesReply) return undefined
    this.#owesReply = false
    const number = ++this.#sent
    if (news !== undefined) this.#awaited = number
    return { ...news, number, seen: this.#seen }
  }

  #news(source: Source<Member> | undefined): Partial<News> | undefined {
    // Report ended subscriptions first. Otherwise the subscribing node would pass new stream entries to followers whose
    // access was revoked.
    if (source !== undefined && this.#ended.length === 0) {
      const admitted = this.#admitted.splice(0, ADMITTED_MAX)
      const room = { bytes: UPDATE_BYTES }
      const results = this.#admitted.length > 0 ? [] : this.#takeResults(source, room)
      // Resend each stream's current end position, so that new followers start there.
      if (admitted.length > 0) for (const stream of this.#streams.values()) stream.sent = undefined
      const tails = this.#takeTails(source, room)
      if (admitted.length + results.length + tails.length > 0) return { admitted, results, tails }
    }
    return this.#ended.length > 0 ? { ended: this.#takeEnded() } : undefined
  }

  #takeEnded(): News['ended'] {
    let [count, bytes] = [0, 0]
    for (const [, { message, details = '', stack = '' }] of this.#ended) {
      bytes += 100 + Buffer.byteLength(message + details + stack)
      if (count > 0 && bytes > UPDATE_BYTES) break
      count++
    }
    return this.#ended.splice(0, count)
  }

  #takeResults(source: Source<Member>, room: Room): News['results'] {
    const results = new Map<Outcome, [string, number[]]>()
    const marks = new Map<Outcome, string>()
    const queries = new Set<string>()
    let [count, isFull] = [0, false]
    for (const member of this.#stale) {
      // Even when the update is full, add watchers whose query result it already contains. Otherwise, the next update
      // would send that result again.
      if (isFull && !queries.has(member.name + member.args)) continue
      const outcome = source.evaluate(member)
      if (outcome === undefined) continue
      const { value } = outcome
      const mark = marks.get(outcome) ?? (value.length > 22 ? `#${digest(value)}` : value)
      marks.set(outcome, mark)
      if (mark !== this.#results.get(member)) {
        const isShared = results.has(outcome)
        const bytes = 8 + (isShared ? 0 : Buffer.byteLength(value))
        // Always include the first result, however large it is.
        if (bytes > room.bytes && count > 0 && !(isShared && count < SHARING_MAX)) {
          if (isFull) break
          isFull = true
          continue
        }
        room.bytes -= bytes
        count++
        if (!isShared) queries.add(member.name + member.args)
        const result = results.get(outcome) ?? [value, []]
        result[1].push(member.number)
        results.set(outcome, result)
        this.#results.set(member, mark)
      }
      this.#stale.delete(member)
    }
    return [...results.values()]
  }

  #takeTails(source: Source<Member>, room: Room): Tail[] {
    const tails: Tail[] = []
    for (const [name, stream] of this.#streams) {
      const end = source.endOf(name)
      if (isSame(stream.sent, end)) continue
      stream.sent = end
      const entries = stream.recent.clear()
      for (const entry of entries) room.bytes -= 8 + Buffer.byteLength(entry)
      tails.push({
        ...end,
        name,
        entries: room.bytes >= 0 && isSame(stream.recentEnd, end) ? entries : [],
      })
    }
    return tails
  }
}

function isSame(one: StreamEnd | undefined, other: StreamEnd): boolean {
  return one?.last === other.last && one.trimmed === other.trimmed && one.era === other.era
}

export interface Source<Member> {
  /**
   * Runs a watcher's query. Watchers with equal results may get the same object. On failure, removes the watcher and
   * returns undefined.
   */
  evaluate(member: Member): (Outcome & { readonly type: 'Result' }) | undefined
  endOf(stream: string): StreamEnd
}

interface Followed {
  readonly followers: Set<object>
  readonly recent: RecentEntries
  recentEnd?: StreamEnd
  sent?: StreamEnd | undefined
}

interface Room {
  bytes: number
}

const UPDATE_BYTES = 512 * 1024
/** The most new subscribers that one update confirms, so that their ids and a 1 MiB result fit in one message. */
const ADMITTED_MAX = 5_000
const SHARING_MAX = 8_000
