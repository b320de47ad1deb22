import type { Member, UniqueAddress } from '@troupe/cluster'
import { compareText, isVoting, nodeKey } from '@troupe/cluster/spi'
import {
  neededAnswers,
  type ReadConsistency,
  type WriteConsistency,
} from '../quorum/consistency.ts'

export type MemberViewChange =
  /** Takes part from now on, and needs everything. */
  | { readonly type: 'Joined'; readonly node: UniqueAddress; readonly isNeighbour: boolean }
  /** Gone for good. */
  | { readonly type: 'Removed'; readonly node: string; readonly uid: string }

/**
 * Who takes part in replication, and whether this node has caught up with all who were there before it.
 *
 * - Everybody who was let in, if only weakly, and is not Down gets and sends changes.
 * - Majorities are counted among members from Up to Leaving, unreachable ones included; those who still
 *   join, those who are WeaklyUp and those on their way out do not count. The place of a member that was
 *   restarted does, until it is Up again (`KeptPlaces`).
 * - A node is complete once everybody who was a member when it became one has sent it all it had, and
 *   what its own disk held is here too, as far as it still counts (`Recovery`). Until then it must not
 *   speak for others: a node that lost its memory might have held the only copy, and its silence would make
 *   a majority forget.
 */
export class MemberView {
  readonly #self: string
  readonly #areNeighbours: (a: Member, b: Member) => boolean
  #members: ReadonlyMap<string, Member> = new Map()
  #unreachable: ReadonlySet<string> = new Set()
  readonly #keptPlaces = new KeptPlaces()
  readonly #taking = new Map<string, UniqueAddress>()
  readonly #sentAll = new Set<string>()
  /** Nodes of which this one has refused stamps, when, and whether they were asked again for all they have since. */
  readonly #refused = new Map<string, { readonly at: number; readonly isAskedAgain: boolean }>()
  #isClockBehind = false
  /** Nodes that have refused stamps of this one, and when they did last. */
  readonly #refusedBy = new Map<string, number>()
  /** This node has got all that was there before it, and could take it. */
  #hasCaughtUp = false
  /** What this node's own disk held is here, or is known to be of no use. */
  hasRecovered = true
  /** False with an arbiter: a crashed node is evicted before it restarts, so no successor takes its seat. */
  keepsPlaces = true
  /** The size of a majority before the latest evictions, and until when reads keep it. */
  #beforeEviction = { majority: 0, until: -Infinity }
  /** Undefined until this node is a member itself. */
  #awaited: Set<string> | undefined

  /** `areNeighbours`: see settings; default: all are. */
  constructor(self: UniqueAddress, areNeighbours: (a: Member, b: Member) => boolean = () => true) {
    this.#self = nodeKey(self)
    this.#areNeighbours = areNeighbours
  }

  /** The cluster has changed; returns what that means for replication. `now`: on the monotonic clock. */
  update(
    members: readonly Member[],
    unreachable: readonly Member[],
    now: number,
  ): readonly MemberViewChange[] {
    if (this.keepsPlaces) this.#keptPlaces.update(members, now)
    const before = this.#members
    this.#members = new Map(members.map((member) => [nodeKey(member.node), member]))
    if (!this.keepsPlaces) this.#noteEvictions(before, now)
    this.#unreachable = new Set(unreachable.map(({ node }) => nodeKey(node)))
    const changes: MemberViewChange[] = []
    for (const [key, { uid }] of this.#taking) {
      if (takesPart(this.#members.get(key))) continue
      this.#taking.delete(key)
      this.#sentAll.delete(key)
      this.#awaited?.delete(key)
      this.#refused.delete(key)
      this.#refusedBy.delete(key)
      changes.push({ type: 'Removed', node: key, uid })
    }
    for (const [key, member] of this.#members) {
      if (key === this.#self || this.#taking.has(key) || !takesPart(member)) continue
      this.#taking.set(key, member.node)
      const own = this.#members.get(this.#self)
      const isNeighbour = own === undefined || this.#areNeighbours(own, member)
      changes.push({ type: 'Joined', node: member.node, isNeighbour })
    }
    if (this.#awaited === undefined && this.isMember) {
      const isAwaited = (key: string): boolean =>
        !this.#sentAll.has(key) && this.#members.get(key)?.status !== 'WeaklyUp'
      this.#awaited = new Set([...this.#taking.keys()].filter(isAwaited))
    }
    this.#judgeClock()
    return changes
  }

  #noteEvictions(before: ReadonlyMap<string, Member>, now: number): void {
    const voters = [...before].filter(([, member]) => isVoting(member))
    const isEvicted = ([key, { status }]: [string, Member]): boolean =>
      status !== 'Leaving' && (this.#members.get(key)?.status ?? 'Down') === 'Down'
    if (!voters.some(isEvicted)) return
    const majority = Math.max(Math.floor(voters.length / 2) + 1, this.#formerMajority(now))
    this.#beforeEviction = { majority, until: now + REPAIR_MS }
  }

  #formerMajority(now: number): number {
    return now < this.#beforeEviction.until ? this.#beforeEviction.majority : 0
  }

  /** Whether messages of `node` are taken: of all members that are not Down, joining ones included. */
  accepts(node: string): boolean {
    const status = this.#members.get(node)?.status
    return status !== undefined && status !== 'Down' && status !== 'Removed'
  }

  /** `node` has sent all it had. */
  gotAllFrom(node: string): void {
    this.#sentAll.add(node)
    this.#awaited?.delete(node)
    if (this.#refused.get(node)?.isAskedAgain === true) this.#refused.delete(node)
    this.#judgeClock()
  }

  /** Something of `node` was refused: it was stamped too far ahead of this node's clock. */
  refusedStampOf(node: string, now: number): void {
    this.#refused.delete(node)
    this.#refused.set(node, { at: now, isAskedAgain: false })
    if (this.#hasCaughtUp && !this.#isClockBehind) {
      // Clocks that were ahead one after the other, days apart, say nothing about this one.
      for (const [other, { at }] of this.#refused) {
        if (now - at > TOGETHER_MS) this.#refused.delete(other)
      }
    }
    this.#judgeClock()
  }

  /** `node` has refused something of this one: it was stamped too far ahead of that node's clock. */
  stampRefusedBy(node: string, now: number): void {
    if (this.#taking.has(node)) this.#refusedBy.set(node, now)
  }

  /**
   * Most others refuse what this node writes, because of its clock. Of two nodes none can know whose is wrong.
   * What is refused is offered again every few seconds, so who has said nothing for a while takes it by now.
   */
  isClockAhead(now: number): boolean {
    const refusing = [...this.#refusedBy.values()].filter((at) => now - at <= STILL_REFUSED_MS)
    return refusing.length * 2 > this.#taking.size + 1
  }

  #judgeClock(): void {
    if (!this.hasAllOfOthers) return
    // If it is a few whose stamps are refused, their clocks are wrong. Of two nodes the new one has to be sure.
    const all = this.#hasCaughtUp ? this.#taking.size + 1 : this.#sentAll.size
    if (this.#refused.size === 0) this.#isClockBehind = false
    else if (this.#refused.size * 2 > all) this.#isClockBehind = true
    if (!this.#isClockBehind) this.#hasCaughtUp = true
  }

  /**
   * This node refuses some of what most others have, because of its clock: that is missing here. It still speaks
   * for others, or two wrong clocks would end all majorities.
   */
  get isClockBehind(): boolean {
    return this.#isClockBehind
  }

  /** This node has been without all that was there before it since it became a member, because of its clock. */
  get wasClockBehind(): boolean {
    return this.#isClockBehind && !this.#hasCaughtUp
  }

  /** Whom to ask again for all it has, as the clock may be right by now; undefined: nobody. */
  nextToAskAgain(now: number): string | undefined {
    const [node] = this.isClockBehind ? this.#refused.keys() : []
    if (node === undefined) return undefined
    this.#refused.delete(node)
    this.#refused.set(node, { at: now, isAskedAgain: true })
    return node
  }

  /** `node` has sent all it had: what it sends now is news. */
  hasAllOf(node: string): boolean {
    return this.#sentAll.has(node)
  }

  /** Somebody has sent all it had. */
  get hasSomeState(): boolean {
    return this.#sentAll.size > 0
  }

  get isComplete(): boolean {
    return this.hasAllOfOthers && this.hasRecovered
  }

  /** Everybody has sent all it had. */
  get hasAllOfOthers(): boolean {
    return this.#awaited?.size === 0
  }

  /** Nodes whose state this one still waits for. */
  get awaited(): readonly string[] {
    return [...(this.#awaited ?? [])]
  }

  /** This node counts for majorities. */
  get isMember(): boolean {
    return counts(this.#members.get(this.#self))
  }

  /** This node's own status. */
  get status(): Member['status'] | undefined {
    return this.#members.get(this.#self)?.status
  }

  /** It has the lowest address of all members, so it is the one that does what one has to do for all. */
  get isFirst(): boolean {
    return this.isMember && this.counted.every((other) => compareText(this.#self, other) < 0)
  }

  /** How many replicas count for majorities, this one included; 0 until this node is a member itself. */
  get count(): number {
    return this.isMember ? this.counted.length + 1 : 0
  }

  /** The other nodes that count for majorities, by node key. */
  get counted(): readonly string[] {
    const others: string[] = []
    for (const [key, member] of this.#members) {
      if (key !== this.#self && counts(member)) others.push(key)
    }
    return others
  }

  /**
   * Whom to ask, and how many of them have to answer. A write is here already, and goes to all others in any
   * case. What is here of a read counts only once this node is complete, and some others are asked: who can
   * be reached comes first; else chance decides. Kept places come last: nobody answers for them, but with
   * them it is a matter of time, not impossible.
   */
  quorumFor(
    consistency: WriteConsistency | ReadConsistency,
    below: (bound: number) => number,
    now: number,
  ): { readonly others: readonly string[]; readonly needed: number } {
    const isWrite = consistency.type.startsWith('Write')
    const others = isWrite ? this.counted : this.#bestFirst(below)
    const { isMember } = this
    const hasOwnAnswer =
      consistency.type === 'WriteTo' || (isMember && (isWrite || this.isComplete))
    const kept = 'minCap' in consistency ? this.#keptPlaces.at(now) : []
    const replicas = { others: others.length, isMember, hasOwnAnswer, kept: kept.length }
    const needed = Math.max(neededAnswers(consistency, replicas), 0)
    return { others: kept.length === 0 ? others : [...others, ...kept], needed }
  }

  /**
   * How many other nodes a majority read should hear from after evictions; 0 at other times.
   *
   * Of five members, three have a write and two of those are evicted. A majority of the remaining three may lack the
   * write until repair has spread it. So for that time a read asks as many replicas as before.
   */
  repliesAfterEviction(now: number): number {
    const majority = this.#formerMajority(now)
    if (majority === 0) return 0
    return Math.min(majority - Number(this.isMember && this.isComplete), this.counted.length)
  }

  #bestFirst(below: (bound: number) => number): readonly string[] {
    const others = [...this.counted]
    for (let left = others.length; left > 1; left--) {
      const [drawn = ''] = others.splice(below(left), 1)
      others.push(drawn)
    }
    const isUnreachable = (node: string): number => (this.#unreachable.has(node) ? 1 : 0)
    return others.sort((a, b) => isUnreachable(a) - isUnreachable(b))
  }

  /** Nodes that take part, this one excluded. */
  get others(): readonly UniqueAddress[] {
    return [...this.#taking.values()]
  }

  addressOf(node: string): UniqueAddress | undefined {
    return this.#taking.get(node)
  }
}

function counts(member: Member | undefined): boolean {
  return member !== undefined && isVoting(member)
}

function takesPart(member: Member | undefined): boolean {
  return counts(member) || member?.status === 'WeaklyUp' || member?.status === 'Exiting'
}

/** Five rounds of repair at the default interval. */
const REPAIR_MS = 10_000
/** Refusals this close to each other are about the same clock. */
const TOGETHER_MS = 60_000
const STILL_REFUSED_MS = 30_000

/**
 * Places in the count of a majority that nobody fills at the moment, because a member was replaced by a
 * new process at its address and that one is not Up yet.
 *
 * Were such a place left out, the majority would shrink with every restart: of five members that have
 * agreed on something by three, two restart, and two of the other three make a majority without the third.
 * So the number of places stays the same, and any two majorities have a member in common whose memory
 * goes back far enough. A place is given up when its member, or the successor, leaves in order or is
 * downed without another one; and when no successor has asked to be let in for `SUCCESSOR_MS`.
 */
export class KeptPlaces {
  /** Addresses of members that count. */
  #filled: ReadonlySet<string> = new Set()
  #leaving: readonly string[] = []
  /** Since when there has been no sign of a successor; Infinity while there is one. */
  readonly #emptySince = new Map<string, number>()

  /** The cluster has changed. */
  update(members: readonly Member[], now: number): void {
    const filled = new Set<string>()
    const awaited = new Set<string>()
    // A graceful leave can end before this node has seen the member as Exiting.
    const ended = new Set(this.#leaving)
    this.#leaving = members.flatMap(({ status, node }) =>
      status === 'Leaving' ? node.address : [],
    )
    for (const member of members) {
      const { address } = member.node
      if (isVoting(member)) filled.add(address)
      else if (isFollowed(member)) awaited.add(address)
      else ended.add(address)
    }
    for (const address of this.#filled) this.#emptySince.set(address, Infinity)
    for (const [address, since] of this.#emptySince) {
      if (filled.has(address)) this.#emptySince.delete(address)
      else if (awaited.has(address)) this.#emptySince.set(address, Infinity)
      else if (ended.has(address)) this.#emptySince.delete(address)
      else this.#emptySince.set(address, Math.min(since, now))
    }
    this.#filled = filled
  }

  /** The addresses whose places are kept. */
  at(now: number): readonly string[] {
    if (this.#emptySince.size === 0) return NONE
    return [...this.#emptySince].flatMap(([address, since]) =>
      now - since < SUCCESSOR_MS ? [address] : [],
    )
  }
}

const NONE: readonly string[] = []

/** Somebody at its address will count, or is about to ask for it. */
function isFollowed({ status, isReplaced }: Member): boolean {
  return isReplaced || status === 'Joining' || status === 'WeaklyUp'
}

/** A process that has replaced another one asks to be let in every second or so; later it has ended, too. */
const SUCCESSOR_MS = 20_000
