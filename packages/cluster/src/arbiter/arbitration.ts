import { isVoting, type Member } from '../membership/member.ts'
import type { UniqueAddress } from '../node-address.ts'
import {
  type Arbiter,
  encodeRoster,
  type Entry,
  partitionLosers,
  type Roster,
  withNode,
  withoutNodes,
} from './roster.ts'

export type ArbiterEffect =
  | { readonly type: 'FormCluster' }
  | { readonly type: 'JoinThrough'; readonly seeds: readonly string[] }
  /** The lease of this member has ended permanently. */
  | { readonly type: 'Evicted'; readonly node: UniqueAddress }
  | { readonly type: 'ShutDown'; readonly reason: string }

/** One read of the roster and at most one write. Both fields are taken before the read is sent. */
export interface Round {
  readonly startedAt: number
  readonly members: readonly Member[]
}

type Store = Pick<Arbiter, 'newSlot' | 'heldSlots' | 'cannotFailOver' | 'isExclusive'>

/** This node's observations of a peer, with times on this node's monotonic clock. */
interface Peer {
  entry: Entry
  /** Whether the peer has written to this store since this node started. Its entry alone may come from a backup. */
  isProven: boolean
  hasHeartbeat: boolean
  lastHeartbeatAt: number
  /** When the peer's heartbeats resumed after its last silence. */
  resumedAt: number
  hadStoreAt: number
  suspectedAt: number
  refutedAt: number
}

/**
 * One node's pure state machine for membership through an arbiter.
 *
 * A member holds a lease for `leaseMs` from the start of each round that leaves it unsuspected in the roster. Any node
 * may mark a silent peer as suspected, and a live peer refutes that in its next round. A suspicion seen unchanged for
 * longer than `leaseMs` proves that the lease has ended, and the entry is removed.
 *
 * A deposed database primary still serves reads. So a lease counts from the latest time after which the store is known
 * to have committed a write, and a member that sees no other writes rewrites the roster unchanged.
 *
 * A copy of the store lists the original's nodes. So a new node suspects every listed node, and registers when each has
 * refuted that in this store or has expired.
 *
 * Invariant: a node outside the roster holds no lease. This relies on compare-and-swap and on clock rates within
 * `DRIFT`. Heartbeats, wall clocks and other timings only affect which node is evicted, and when.
 */
export class Arbitration {
  readonly #self: UniqueAddress
  readonly #leaseMs: number
  readonly #store: Store
  readonly #peers = new Map<string, Peer>()
  readonly #toExpel = new Set<string>()
  /** The occupied and vacant node slots in the last roster read. */
  nodeSlots: readonly string[] = []
  /**
   * While true, this node evicts and expels nobody, so that a developer can hold a partition. Set it on every member
   * before the partition begins. Afterwards, each peer gets its whole time again.
   */
  isEvictionSuspended = false
  #ownEntry: Entry | undefined
  #leaseUntil = -Infinity
  #lastRoundAt = -Infinity
  /** The roster version of the last completed round. */
  #lastRoundVersion = 0
  /** The last roster version seen, even in a round whose write lost a race, and that round's start time. */
  #lastRead = { version: 0, startedAt: -Infinity }
  /** The store has committed a write after this time. */
  #lastKnownCommitAt = -Infinity
  /** Whether a write has been proposed since the last completed round. */
  #hasProposed = false
  #rosterReadAt = -Infinity
  /** Since when rounds have succeeded without a gap or a suspension, neither of which is counted against peers. */
  #judgingSince = 0
  #partitionLosers = { uids: '', since: 0 }
  #lastSeedList = ''
  /** When the roster last listed every member. */
  #allMembersListedAt = 0

  constructor(self: UniqueAddress, leaseMs: number, store: Store = {}) {
    this.#self = self
    this.#leaseMs = leaseMs
    this.#store = store
  }

  /** Entities and singletons may run before this time. */
  get leaseUntil(): number {
    return this.#leaseUntil
  }

  /** This node's entry, once it has registered. */
  get ownEntry(): Entry | undefined {
    return this.#ownEntry
  }

  get peers(): readonly Entry[] {
    return Array.from(this.#peers.values(), ({ entry }) => entry)
  }

  /** Whether the last roster read lists this peer. */
  isInRoster(uid: string): boolean {
    return this.#peers.has(uid)
  }

  /** Describes the rollback if the given roster is older than one already seen. */
  describeRollback({ version }: Roster): string | undefined {
    if (version >= this.#lastRead.version) return undefined
    return `the roster was at version ${this.#lastRead.version}, and is now at ${version}`
  }

  canReachStore(now: number): boolean {
    return now - this.#lastRoundAt < this.#leaseMs
  }

  /**
   * Whether this node may have been evicted without being able to learn it: a voting member is silent, and the
   * roster cannot be read or has not renewed the lease.
   */
  isCutOff(members: readonly Member[], now: number): boolean {
    const hasLease = this.#ownEntry?.isMember !== true || now < this.#leaseUntil
    if (hasLease && now - this.#rosterReadAt <= SILENT_MS) return false
    return members.some((member) => {
      if (!isVoting(member) || member.node.uid === this.#self.uid) return false
      const peer = this.#peers.get(member.node.uid)
      // A healed link first delivers heartbeats that may predate an eviction. Only a later one proves contact.
      return (
        peer === undefined ||
        now - peer.lastHeartbeatAt > SILENT_MS ||
        peer.lastHeartbeatAt - peer.resumedAt < ROUND_MS
      )
    })
  }

  /** Lists running peers whose links may be dead: they are silent, or report this node as silent. */
  peersToRedial(now: number): readonly Entry[] {
    const silent = this.silentLivePeers(now, this.#leaseMs)
    return this.peers.filter(
      (entry) => silent.includes(entry) || entry.cutFrom.includes(this.#self.uid),
    )
  }

  /** Lists peers that keep refuting suspicions, but whose heartbeats have been missing for `silentMs`. */
  silentLivePeers(now: number, silentMs: number = SILENT_MS): readonly Entry[] {
    return [...this.#peers.values()]
      .filter(
        ({ lastHeartbeatAt, refutedAt }) =>
          now - lastHeartbeatAt > silentMs && now - refutedAt < ALIVE_MS,
      )
      .map(({ entry }) => entry)
  }

  /** Records a heartbeat. Returns true for the peer's first. */
  onHeartbeat({ uid }: UniqueAddress, hasStore: boolean, now: number): boolean {
    const peer = this.#peers.get(uid)
    if (peer === undefined) return false
    const isFirst = !peer.hasHeartbeat
    peer.hasHeartbeat = true
    if (now - peer.lastHeartbeatAt > SILENT_MS) peer.resumedAt = now
    peer.lastHeartbeatAt = now
    if (hasStore) peer.hadStoreAt = now
    return isFirst
  }

  /** Downs a node in the next round. */
  expel({ uid }: UniqueAddress): void {
    this.#toExpel.add(uid)
  }

  /** Returns the roster to write, or `read` itself if no write is needed. */
  proposeRoster(read: Roster, round: Round, now: number): Roster {
    if (round.startedAt - this.#lastRoundAt > GAP_MS || this.isEvictionSuspended)
      this.#judgingSince = now
    this.#lastKnownCommitAt = this.#commitLowerBound(read, round)
    this.#lastRead = { version: read.version, startedAt: round.startedAt }
    this.#updatePeers(read, now)
    this.#rosterReadAt = now
    if (this.#evictionReason(read) !== undefined) return read
    const version = read.version + 1
    const losers = this.#stablePartitionLosers(read, now)
    const alive = withoutNodes(read, (entry) => this.#hasExpired(entry, now))
    const nodes = alive.nodes.map((entry): Entry => {
      const suspected = { ...entry, suspectedIn: entry.suspectedIn || version }
      if (losers.includes(entry.uid) || this.#toExpel.has(entry.uid))
        return { ...suspected, isExpelled: true }
      if (entry.uid === this.#self.uid) return this.#renewEntry(entry, now)
      return this.#isSuspect(entry, now) || this.#mustProveSharedStore(entry) ? suspected : entry
    })
    const next = this.#withSelfAdmitted({ ...alive, nodes, version }, round, now)
    if (encodeRoster(next) === encodeRoster(read) && !this.#needsCommit(read, round)) return read
    this.#hasProposed = true
    return next
  }

  /** Completes a round during which the store held `roster`, the result of `proposeRoster`. */
  onRoundCompleted(
    roster: Roster,
    isWritten: boolean,
    round: Round,
    now: number,
  ): readonly ArbiterEffect[] {
    if (isWritten) this.#lastKnownCommitAt = round.startedAt
    this.#lastRoundVersion = roster.version
    this.#lastRead = { version: roster.version, startedAt: round.startedAt }
    this.#hasProposed = false
    this.#lastRoundAt = now
    this.#updatePeers(roster, now)
    const reason = this.#evictionReason(roster)
    if (reason !== undefined) {
      this.#leaseUntil = -Infinity
      return [{ type: 'ShutDown', reason }]
    }
    const wasMember = this.#ownEntry?.isMember === true
    const own = (this.#ownEntry = this.#ownEntryIn(roster))
    if (own === undefined) return []
    const effects = this.#evictedMembers(round, roster, now).map(({ node }): ArbiterEffect => ({
      type: 'Evicted',
      node,
    }))
    if (own.isMember) {
      this.#leaseUntil = this.#lastKnownCommitAt + this.#leaseMs
      if (!wasMember && roster.founder === own.uid) effects.push({ type: 'FormCluster' })
    } else {
      const seeds = roster.nodes.filter(({ isMember }) => isMember).map(({ address }) => address)
      if (seeds.length > 0 && seeds.join() !== this.#lastSeedList)
        effects.push({ type: 'JoinThrough', seeds })
      this.#lastSeedList = seeds.join()
    }
    return effects
  }

  /**
   * Returns a time after which the store has provably committed. A newer version was written after the previous round
   * started.
   */
  #commitLowerBound({ version }: Roster, { startedAt }: Round): number {
    if (this.#store.cannotFailOver === true) return startedAt
    return version > this.#lastRead.version ? this.#lastRead.startedAt : this.#lastKnownCommitAt
  }

  #needsCommit(read: Roster, round: Round): boolean {
    if (this.#ownEntry?.isMember !== true) return false
    // A slow node may lose every write race, but the winners' commits renew its lease too.
    if (this.#hasProposed && read.version > this.#lastRoundVersion) return false
    // Fewer writes give a slow node the time to refute a suspicion.
    const isRefuting = read.nodes.some(({ suspectedIn }) => suspectedIn !== 0)
    const ageMs = round.startedAt - this.#lastKnownCommitAt
    const relaxedAgeMs = Math.min(this.#leaseMs / 2, this.#leaseMs - RENEWAL_MS)
    return ageMs > (isRefuting ? relaxedAgeMs : COMMIT_AGE_MS)
  }

  /**
   * Whether to suspect a peer, to make it prove that it shares this store. A peer without a store connection gets the
   * usual time to reconnect.
   */
  #mustProveSharedStore({ uid }: Entry): boolean {
    const { isProven, hasHeartbeat, lastHeartbeatAt, hadStoreAt } = this.#peers.get(uid) as Peer
    return !isProven && hasHeartbeat && hadStoreAt === lastHeartbeatAt
  }

  /**
   * Lists the members that were known before the roster was read, but are missing from it. They were evicted, because a
   * node registers before it joins.
   */
  #evictedMembers({ members }: Round, { nodes }: Roster, now: number): readonly Member[] {
    const absent = members.filter(
      ({ node, isReplaced }) => !isReplaced && !nodes.some(({ uid }) => uid === node.uid),
    )
    if (absent.length === 0) this.#allMembersListedAt = now
    // Gossip gets time to finish a graceful leave, which would otherwise be reported as a downing.
    // A node that exits tells only its successors, so the other members may still see it as Leaving.
    if (now - this.#allMembersListedAt > SETTLE_MS) return absent
    return absent.filter(({ status }) => status !== 'Leaving' && status !== 'Exiting')
  }

  #updatePeers({ nodes, vacant }: Roster, now: number): void {
    this.nodeSlots = [...nodes.map(({ slot }) => slot), ...vacant]
    const uids = new Set(nodes.map(({ uid }) => uid))
    for (const known of [this.#peers, this.#toExpel])
      for (const uid of known.keys()) if (!uids.has(uid)) known.delete(uid)
    for (const entry of nodes) {
      if (entry.uid === this.#self.uid) continue
      const peer = this.#peers.get(entry.uid) ?? {
        entry,
        isProven: this.#rosterReadAt > -Infinity || this.#store.isExclusive === true,
        hasHeartbeat: false,
        lastHeartbeatAt: now,
        resumedAt: -Infinity,
        hadStoreAt: now,
        suspectedAt: now,
        refutedAt: -Infinity,
      }
      if (entry.suspectedIn !== peer.entry.suspectedIn) peer.suspectedAt = now
      if (entry.refutations !== peer.entry.refutations) {
        peer.refutedAt = now
        peer.isProven = true
      }
      peer.entry = entry
      this.#peers.set(entry.uid, peer)
    }
  }

  #ownEntryIn({ nodes }: Roster): Entry | undefined {
    return nodes.find(({ uid }) => uid === this.#self.uid)
  }

  #evictionReason(roster: Roster): string | undefined {
    const own = this.#ownEntryIn(roster)
    if (own?.isExpelled) return 'expelled after a network partition or a manual down'
    if (own !== undefined || this.#ownEntry === undefined) return undefined
    return this.#ownEntry.isMember
      ? 'evicted because it did not renew its lease in time'
      : 'evicted before it had joined'
  }

  #isSuspect({ uid }: Entry, now: number): boolean {
    const { lastHeartbeatAt, hadStoreAt } = this.#peers.get(uid) as Peer
    return (
      now - lastHeartbeatAt > SILENT_MS ||
      now - Math.max(hadStoreAt, this.#judgingSince) > RECONNECT_MS
    )
  }

  #hasExpired({ uid, suspectedIn, leaseMs }: Entry, now: number): boolean {
    const peer = this.#peers.get(uid)
    if (peer === undefined || suspectedIn === 0) return false
    return now - Math.max(peer.suspectedAt, this.#judgingSince) >= leaseMs * DRIFT
  }

  #renewEntry(own: Entry, now: number): Entry {
    return {
      ...own,
      suspectedIn: 0,
      refutations: own.refutations + (own.suspectedIn === 0 ? 0 : 1),
      cutFrom: this.silentLivePeers(now, this.#leaseMs).map(({ uid }) => uid),
    }
  }

  /** Lists the uids to expel, once all nodes have had time to report their broken links or to repair them. */
  #stablePartitionLosers(roster: Roster, now: number): readonly string[] {
    const losers = partitionLosers(roster)
    if (losers.join() !== this.#partitionLosers.uids)
      this.#partitionLosers = { uids: losers.join(), since: now }
    return now - Math.max(this.#partitionLosers.since, this.#judgingSince) >= EXPEL_MS ? losers : []
  }

  /**
   * Registers this node once all peers are reachable and proven to share the store. Marks it as a member once it is Up
   * or no member remains.
   */
  #withSelfAdmitted(before: Roster, { members }: Round, now: number): Roster {
    const self = this.#self
    const isLinked = (entry: Entry): boolean => {
      const { hasHeartbeat, isProven } = this.#peers.get(entry.uid) as Peer
      return hasHeartbeat && isProven && !this.#isSuspect(entry, now)
    }
    let roster = before
    if (this.#ownEntryIn(roster) === undefined) {
      if (!roster.nodes.every(isLinked)) return roster
      roster = withNode(roster, self, this.#leaseMs, this.#store)
    }
    const isUp = members.some((member) => member.node.uid === self.uid && isVoting(member))
    if (!roster.nodes.some(({ isMember }) => isMember)) {
      if (!isUp && members.length > 0) return roster
      // The other entries hold no lease, but may have joined the previous cluster.
      roster = { ...withoutNodes(roster, ({ uid }) => uid !== self.uid), founder: self.uid }
    } else if (!isUp) return roster
    const nodes = roster.nodes.map((each) =>
      each.uid === self.uid ? { ...each, isMember: true } : each,
    )
    return { ...roster, nodes }
  }
}

/** The interval of roster rounds and heartbeats. */
export const ROUND_MS = 500
/** The highest ratio between the rates of two nodes' monotonic clocks. */
const DRIFT = 1.1
const SILENT_MS = 2 * ROUND_MS
/** A member rewrites the roster when the last commit is older than this, so it can skip one round. */
const COMMIT_AGE_MS = 1.5 * ROUND_MS
/** The lease time needed for one more round and its write. */
const RENEWAL_MS = 2.5 * ROUND_MS
const GAP_MS = 3 * ROUND_MS
/** How long a peer counts as running after it has refuted a suspicion. */
const ALIVE_MS = 4 * ROUND_MS
const SETTLE_MS = 5 * ROUND_MS
/** How long a reported silence must last before a node is expelled. Both ends dial again meanwhile. */
const EXPEL_MS = 8 * ROUND_MS
/** How much longer than this node a reachable peer may take to reconnect to the store. */
const RECONNECT_MS = 10_000
