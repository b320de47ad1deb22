import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey, sameNode } from '@troupe/cluster/spi'
import type { ShardAllocation, ShardHost } from '../allocation/shard-allocation.ts'
import type {
  CoordinatorEffect,
  CoordinatorMessage,
  Registration,
  ShardHome,
  StopShards,
} from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import { HOMES_PER_MESSAGE } from '../protocol.ts'
import { LostShards } from './lost-shards.ts'
import { Moves } from './moves.ts'
import { type HostsView, Regions } from './regions.ts'
import { ShardHomes } from './shard-homes.ts'
import type { StoredHome } from './stored-homes.ts'

export interface CoordinatorSettings {
  readonly shards: number
  readonly hostsMin: number
  readonly movesMax: number
  readonly handOffTimeoutMs: number
}

/** What a coordinator begins with. */
export interface CoordinatorStart {
  /** Higher than that of any predecessor. */
  readonly term: number
  /** How long to wait at most for regions that do not register. */
  readonly opensAt: number
  readonly allocation: ShardAllocation
  /** Every shard gets a home, also without messages: its entities start by themselves. */
  readonly hostsAll: boolean
  /** A host that registers before this time gets its share of the shards without waiting for `rebalanceMs`. */
  readonly coldStartUntil?: number
}

/**
 * Decides where shards live: the one place that does. Runs on the oldest node.
 *
 * A home is stored on a majority of nodes before anybody is told, so a successor knows it, and two
 * coordinators cannot both succeed. A shard moves in steps: everybody keeps its messages back and
 * tells the old home so, behind the last one that is still on its way; when the home has heard that
 * from all, it stops its entities; only then is there a new home. So nothing is lost and nothing
 * overtakes. A shard whose node was removed stays without a home until that node has certainly stopped.
 *
 * Life of a shard: no home → storing → home → moving (holding back, then stopping) → storing → …; and
 * from a home whose node was removed: lost → no home.
 *
 * A successor is *open*, that is, gives homes to shards without one and moves shards, once all nodes
 * that may host have told it what they host, or their time for that is up.
 *
 * Pure: messages and time in, effects out.
 * Invariant: a lost shard is not among the homes; one that moves has a home.
 */
export class Coordinator {
  readonly #settings: CoordinatorSettings
  readonly #start: CoordinatorStart
  readonly #hostsMin: number
  readonly #regions = new Regions()
  readonly #homes: ShardHomes
  readonly #moves: Moves
  readonly #lost = new LostShards()
  /** Shards without a home that somebody has messages for. */
  readonly #wanted = new Set<ShardId>()
  readonly #isNewCluster: boolean
  #isOpen = false
  /** Rebalance rounds that may still follow each other without a pause. */
  #eagerRounds = 0
  /** By node key: when its region was first seen on standby. */
  #standbySince: ReadonlyMap<string, number> = new Map()
  /** During a cold start, new shards wait briefly for a region on standby. They would otherwise move to it at once. */
  #awaitsStandby = false
  /** Since when leaving regions have had no host to hand their shards to. */
  #hostlessSince: number | undefined

  /** `stored`: what predecessors have stored. */
  constructor(
    stored: ReadonlyMap<ShardId, StoredHome>,
    settings: CoordinatorSettings,
    start: CoordinatorStart,
  ) {
    this.#settings = settings
    this.#start = start
    this.#isNewCluster = stored.size === 0
    this.#moves = new Moves(settings.handOffTimeoutMs)
    this.#homes = new ShardHomes(stored, start.term)
    // A cluster that has run before may go on with fewer nodes than it began with, or with none but leaving ones.
    this.#hostsMin = stored.size === 0 ? settings.hostsMin : 0
  }

  get homes(): ReadonlyMap<ShardId, ShardHome> {
    return this.#homes.settled
  }

  /** Shards whose node was removed, and for how many milliseconds they still wait. */
  waiting(now: number): ReadonlyMap<ShardId, number> {
    return this.#lost.waiting(now)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get isMoving(): boolean {
    return this.#moves.size > 0 || this.#homes.isStoring
  }

  // ---- regions and their nodes ----

  /** The region of `node` has registered. */
  knows(node: UniqueAddress): boolean {
    return this.#regions.has(node)
  }

  /** Its region does not leave, as far as we have heard: its node could be the next coordinator. */
  isStaying(node: UniqueAddress): boolean {
    return this.#regions.has(node) && !this.#regions.isLeaving(node)
  }

  /** A region has said that it exists, and which shards it hosts in which epoch. */
  registered(node: UniqueAddress, region: Registration, now: number): readonly CoordinatorEffect[] {
    const { shards } = this.#settings
    if (region.shards !== shards) return [send(node, { type: 'Refused', shards })]
    const isKnown = this.#regions.has(node)
    const hostsBefore = this.#regions.hostCount
    this.#regions.add(node, region)
    if (this.#regions.hostCount > hostsBefore && now < (this.#start.coldStartUntil ?? -Infinity)) {
      this.#eagerRounds = Math.ceil(shards / this.#settings.movesMax)
    }
    const effects: CoordinatorEffect[] = [
      send(node, { type: 'RegisterAck', term: this.#start.term }),
      ...(isKnown ? [] : this.#tellHomes(node)),
    ]
    for (const [shard, epoch] of region.hosted) effects.push(...this.#reported(node, shard, epoch))
    for (const [shard, home] of this.homes) {
      const isMissing = sameNode(home.node, node) && !region.hosted.has(shard)
      if (isMissing) effects.push(send(node, { type: 'HostShard', shard, epoch: home.epoch }))
    }
    return [...effects, ...this.#moves.registered(node), ...this.tick(now)]
  }

  /**
   * Where all others are, but those that move. So a region finds every shard also while there is no coordinator.
   */
  #tellHomes(node: UniqueAddress): readonly CoordinatorEffect[] {
    const settled = [...this.homes].filter(
      ([shard, home]) => !this.#moves.has(shard) && !sameNode(home.node, node),
    )
    const effects: CoordinatorEffect[] = []
    for (let i = 0; i < settled.length; i += HOMES_PER_MESSAGE) {
      const homes = new Map(settled.slice(i, i + HOMES_PER_MESSAGE))
      effects.push(send(node, { type: 'Homes', homes }))
    }
    return effects
  }

  /** A region hosts `shard`. That is what we think, or it knows more than what was stored, or it is overruled. */
  #reported(node: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const home = this.#homes.nextOf(shard)
    if (home !== undefined && sameNode(home.node, node) && home.epoch === epoch) return []
    if (epoch <= this.#homes.epochOf(shard)) return [send(node, { type: 'HandOff', shard, epoch })]
    this.#moves.end(shard)
    this.#homes.leave(shard)
    this.#lost.delete(shard)
    return this.#homes.store(shard, { home: { node, epoch }, isRunning: true })
  }

  /** The region hands over all its shards before its node leaves. */
  leaving(node: UniqueAddress, now: number): readonly CoordinatorEffect[] {
    if (!this.#regions.has(node)) return []
    this.#regions.leaves(node)
    return [send(node, { type: 'LeavingAck' }), ...this.#moveFromLeaving(now)]
  }

  /** Members have come, gone or become (un)reachable. */
  hostsChanged(hosts: HostsView, now: number): readonly CoordinatorEffect[] {
    this.#regions.hostsChanged(hosts)
    return this.tick(now)
  }

  /**
   * The node of a region is gone for good. `stoppedAt`: from when on its entities have certainly
   * stopped; now for one that left or was replaced, later for one that was downed.
   */
  removed(node: UniqueAddress, stoppedAt: number, now: number): readonly CoordinatorEffect[] {
    this.#regions.remove(node)
    const lost = this.#homes.removed(node)
    for (const shard of lost) {
      this.#moves.end(shard)
      this.#lost.add(shard, node, stoppedAt)
    }
    const effects = [...this.#moves.removed(node), ...this.tick(now)]
    if (lost.length === 0 || stoppedAt <= now) return effects
    const fields = { node: node.address, shards: lost.length }
    return [{ type: 'Log', phrase: WAITING, fields, until: stoppedAt }, ...effects]
  }

  /** A new process runs at its address: whatever ran there before has ended. */
  replaced(by: UniqueAddress, now: number): readonly CoordinatorEffect[] {
    this.#lost.replaced(by, now)
    return this.tick(now)
  }

  /** Homes on nodes that are no members: removed before this coordinator began. */
  homesWithout(isMember: (node: UniqueAddress) => boolean): readonly UniqueAddress[] {
    const gone = new Map<string, UniqueAddress>()
    for (const { node } of this.homes.values()) if (!isMember(node)) gone.set(nodeKey(node), node)
    return [...gone.values()]
  }

  // ---- questions ----

  asked(by: UniqueAddress, shard: ShardId): readonly CoordinatorEffect[] {
    // Who has not registered (any more) asks again when it has.
    if (!this.#regions.has(by)) return []
    const home = this.homes.get(shard)
    if (home !== undefined && !this.#moves.has(shard)) {
      return [send(by, { type: 'Home', shard, home })]
    }
    this.#wanted.add(shard)
    return this.#allocate(shard)
  }

  /** Gives a shard without a home one, if that is possible now. */
  #allocate(shard: ShardId): readonly CoordinatorEffect[] {
    const isBusy = this.#homes.isTaken(shard) || this.#lost.has(shard)
    const home = isBusy || this.#awaitsStandby ? undefined : this.#nextHome(shard)
    return home === undefined ? [] : this.#homes.store(shard, { home, isRunning: false })
  }

  /** The best home for one more shard, in an epoch of its own. */
  #nextHome(shard: ShardId): ShardHome | undefined {
    const hosts = this.#isOpen ? this.#choice() : []
    const host = hosts.length === 0 ? undefined : this.#start.allocation.allocate(shard, hosts)
    return host && this.#homes.on(host.node)
  }

  /** A home is stored. Now, not earlier, the world may know. */
  persisted(
    shard: ShardId,
    home: ShardHome | undefined,
    now: number,
  ): readonly CoordinatorEffect[] {
    const storing = this.#homes.stored(shard, home)
    if (storing === undefined) return []
    if (home === undefined) return this.#wanted.has(shard) ? this.#allocate(shard) : []
    const isLeaving = this.#regions.isLeaving(home.node)
    // It has been promised that no more shards come, and nobody has been told of this one.
    if (isLeaving && !storing.isRunning) return this.#allocate(shard)
    this.#homes.settle(shard, home)
    this.#wanted.delete(shard)
    const others = this.#regions.nodes.filter((node) => !sameNode(node, home.node))
    return [
      send(home.node, { type: 'HostShard', shard, epoch: home.epoch }),
      ...others.map((node) => send(node, { type: 'Home', shard, home })),
      ...this.#moveFromLeaving(now),
      ...this.#spread(now),
    ]
  }

  // ---- time ----

  /** Time has passed: lost homes may have stopped, moves may need a reminder or have taken too long. */
  tick(now: number): readonly CoordinatorEffect[] {
    this.#openIfReady(now)
    this.#reviewStandby(now)
    const ended = this.#lost.tick(now)
    const effects: CoordinatorEffect[] = []
    // Shards that nobody asks for get a home when somebody does.
    for (const shard of this.#wanted) effects.push(...this.#allocate(shard))
    // The first node of a new cluster would otherwise take every shard.
    const isEarly = this.#isNewCluster && this.#regions.isForming && now < this.#start.opensAt
    if (this.#start.hostsAll && !isEarly) effects.push(...this.#allocateAll())
    // A successor that has not seen their node go would wait for it again.
    for (const shard of ended) {
      if (this.#homes.isTaken(shard)) continue
      effects.push(...this.#homes.store(shard, { home: undefined, isRunning: false }))
    }
    return [
      ...effects,
      ...this.#moves.tick(now),
      ...this.#moveFromLeaving(now),
      ...this.#spread(now),
    ]
  }

  /** Homes for all shards without one; a few at a time, as each has to weigh all others. */
  #allocateAll(): readonly CoordinatorEffect[] {
    const effects: CoordinatorEffect[] = []
    for (let shard = 0; shard < this.#settings.shards && effects.length < BATCH; shard++) {
      effects.push(...this.#allocate(shard))
    }
    return effects
  }

  #reviewStandby(now: number): void {
    const before = this.#standbySince
    const keys = now < (this.#start.coldStartUntil ?? -Infinity) ? this.#regions.onStandby : []
    this.#standbySince = new Map(keys.map((key) => [key, before.get(key) ?? now]))
    this.#awaitsStandby = now - Math.max(...this.#standbySince.values()) < COLD_STANDBY_MS
  }

  #openIfReady(now: number): void {
    if (this.#isOpen) return
    const isTime = this.#regions.isComplete || now >= this.#start.opensAt
    this.#isOpen = this.#choice().length >= this.#hostsMin && isTime
  }

  // ---- moving ----

  /** Starts moves that even out the load. Not while anything else is under way. */
  rebalance(now: number): readonly CoordinatorEffect[] {
    if (!this.#isOpen || !this.#isCalm) return []
    const effects: CoordinatorEffect[] = []
    const shards = this.#start.allocation.rebalance(this.#choice())
    for (const shard of shards.slice(0, this.#settings.movesMax)) {
      const home = this.homes.get(shard)
      if (home !== undefined) effects.push(...this.#move(shard, home, now))
    }
    return effects
  }

  get #isCalm(): boolean {
    return this.#regions.isSettled && !this.isMoving && this.#lost.size === 0
  }

  /** During a cold start, begins the next rebalance round as soon as the previous one is complete. */
  #spread(now: number): readonly CoordinatorEffect[] {
    if (this.#eagerRounds === 0 || !this.#isCalm || this.#regions.leaving.length > 0) return []
    const effects = this.homes.size === 0 ? [] : this.rebalance(now)
    this.#eagerRounds = effects.length === 0 ? 0 : this.#eagerRounds - 1
    return effects
  }

  #moveFromLeaving(now: number): readonly CoordinatorEffect[] {
    const { leaving } = this.#regions
    const isHostless = this.#isOpen && leaving.length > 0 && this.#choice().length === 0
    this.#hostlessSince = isHostless ? (this.#hostlessSince ?? now) : undefined
    if (!this.#isOpen || leaving.length === 0) return []
    if (this.#hostlessSince !== undefined) {
      // A region on standby takes shards as soon as it notices that no host is ready.
      if (this.#regions.onStandby.length > 0 && now - this.#hostlessSince < TAKEOVER_MS) return []
      return leaving.map((node) => send(node, { type: 'NobodyTakesOver' }))
    }
    const effects: CoordinatorEffect[] = []
    for (const [shard, home] of this.homes) {
      if (this.#regions.isLeaving(home.node) && !this.#moves.has(shard))
        effects.push(...this.#move(shard, home, now))
    }
    return effects
  }

  #move(shard: ShardId, home: ShardHome, now: number): readonly CoordinatorEffect[] {
    return this.#moves.begin(shard, home, this.#regions.nodes, now)
  }

  /**
   * Ends the entities of shards, as if they were to move, and says which still have some that began in
   * `epoch` or before. Afterwards a shard gets a home when somebody asks for it.
   */
  stopShards(
    by: UniqueAddress,
    { request, shards, epoch }: StopShards,
    now: number,
  ): readonly CoordinatorEffect[] {
    // Who has not heard of all regions does not know what runs.
    if (!this.#isOpen) return []
    const latest = epoch === 0 ? this.#homes.latestEpoch : epoch
    const running = shards.filter(
      (shard) => this.#isRunning(shard) && this.#homes.epochOf(shard) <= latest,
    )
    const effects: CoordinatorEffect[] = []
    for (const shard of running) {
      const home = this.homes.get(shard)
      if (home !== undefined && !this.#moves.has(shard)) {
        effects.push(...this.#move(shard, home, now))
      }
      this.#moves.rests(shard)
    }
    const answer = { type: 'StoppingShards', request, shards: running, epoch: latest } as const
    return [...effects, send(by, answer)]
  }

  /** There may be entities of it, or soon. */
  #isRunning(shard: ShardId): boolean {
    return this.#homes.nextOf(shard) !== undefined || this.#lost.has(shard)
  }

  /** The old home, of that epoch, has got the last message of node `by`. */
  drained(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    return this.#moves.drained(by, shard, epoch)
  }

  /** The home has stopped all entities of the shard, asked to or not: it has no home, and gets a new one. */
  stopped(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const home = this.homes.get(shard)
    if (home === undefined || !sameNode(home.node, by) || home.epoch !== epoch) return []
    const mayRest = this.#moves.end(shard)
    this.#homes.leave(shard)
    // Also when it cannot have one yet: others believe that it is still there.
    if (!mayRest) this.#wanted.add(shard)
    const next = this.#wanted.has(shard) ? this.#nextHome(shard) : undefined
    return this.#homes.store(shard, { home: next, isRunning: false })
  }

  // ---- the picture ----

  #choice(): readonly ShardHost[] {
    return this.#regions.choice(this.#homes.all)
  }
}

function send(to: UniqueAddress, message: CoordinatorMessage): CoordinatorEffect {
  return { type: 'Send', to, message }
}

const WAITING =
  'shards of a removed node are reallocated after the removal margin; their messages are buffered until then'
/** Homes found in one turn for shards that nobody has asked for. */
const BATCH = 200
const COLD_STANDBY_MS = 500
const TAKEOVER_MS = 3_000
