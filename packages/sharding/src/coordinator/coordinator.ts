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
import { ShardMoves } from './shard-moves.ts'
import { type HostsView, RegisteredRegions } from './registered-regions.ts'
import { ShardHomes } from './shard-homes.ts'
import type { StoredHome } from './stored-homes.ts'

export interface CoordinatorSettings {
  readonly shards: number
  readonly hostsMin: number
  readonly movesMax: number
  readonly handOffTimeoutMs: number
}

export interface CoordinatorStart {
  /** This coordinator's term, higher than any predecessor's. */
  readonly term: number
  /** The monotonic time at which to stop waiting for unregistered regions. */
  readonly opensAt: number
  readonly allocation: ShardAllocation
  /** Whether to allocate shards that have no messages too, so that remembered entities start. */
  readonly hostsAll: boolean
  /** A host that registers before this time gets its share of the shards without waiting for `rebalanceMs`. */
  readonly coldStartUntil?: number
}

/**
 * Allocates one entity type's shards to nodes, usually from the oldest node. A shard's *home* is its owner and epoch.
 *
 * A home is stored on a majority before it is announced, so a successor knows it, and two coordinators cannot both
 * succeed. In a handoff, each region buffers the shard's messages and sends the old owner a final `Drained` marker,
 * which preserves message order. After all markers or a timeout, the owner stops its entities, and only then is the
 * shard reallocated. A removed node's shards stay unallocated until that node has certainly stopped.
 *
 * Shard states: unallocated → storing → allocated → moving (draining, then stopping) → storing → …. If the owner is
 * removed: lost → unallocated.
 *
 * A new coordinator becomes *open*, and starts allocating and moving shards, once all possible hosts have registered or
 * `opensAt` has passed. A new cluster also needs `hostsMin` hosts.
 *
 * Does no I/O: methods return effects. Invariant: a lost shard has no home, and a moving shard has one.
 */
export class Coordinator {
  readonly #settings: CoordinatorSettings
  readonly #options: CoordinatorStart
  readonly #hostsMin: number
  readonly #regions = new RegisteredRegions()
  readonly #homes: ShardHomes
  readonly #moves: ShardMoves
  readonly #lostShards = new LostShards()
  /** Shards that need an owner, because a region requested them or their owner stopped them. */
  readonly #shardsToAllocate = new Set<ShardId>()
  readonly #isNewCluster: boolean
  #isAllocating = false
  /** The number of remaining cold-start rebalance rounds, which do not wait for `rebalanceMs`. */
  #eagerRebalancesLeft = 0
  /** When each region was first seen on standby, by node key. */
  #standbySince: ReadonlyMap<string, number> = new Map()
  /**
   * Whether allocation briefly waits for a standby region during a cold start, to avoid moving shards to it right
   * afterwards.
   */
  #awaitsStandby = false
  /** Since when leaving regions have had no host to hand their shards to. */
  #noHostSince: number | undefined

  /** `stored` holds the earlier coordinators' allocations. */
  constructor(
    stored: ReadonlyMap<ShardId, StoredHome>,
    settings: CoordinatorSettings,
    start: CoordinatorStart,
  ) {
    this.#settings = settings
    this.#options = start
    this.#isNewCluster = stored.size === 0
    this.#moves = new ShardMoves(settings.handOffTimeoutMs)
    this.#homes = new ShardHomes(stored, start.term)
    // `hostsMin` applies only to a new cluster. An existing one may have shrunk, even to only leaving nodes.
    this.#hostsMin = stored.size === 0 ? settings.hostsMin : 0
  }

  get homes(): ReadonlyMap<ShardId, ShardHome> {
    return this.#homes.storedHomes
  }

  /** Returns the milliseconds until each shard of a removed node can be reallocated. */
  reallocationDelays(now: number): ReadonlyMap<ShardId, number> {
    return this.#lostShards.reallocationDelays(now)
  }

  get isAllocating(): boolean {
    return this.#isAllocating
  }

  get hasMovingShards(): boolean {
    return this.#moves.size > 0 || this.#homes.hasPendingWrites
  }

  // ---- regions and their nodes ----

  /** Whether the region on `node` has registered. */
  isRegistered(node: UniqueAddress): boolean {
    return this.#regions.has(node)
  }

  /** Whether `node` is registered and not leaving, and so could be the next coordinator. */
  isStaying(node: UniqueAddress): boolean {
    return this.#regions.has(node) && !this.#regions.isLeaving(node)
  }

  /** Registers a region, and reconciles the shards and epochs that it reports. */
  onRegister(node: UniqueAddress, region: Registration, now: number): readonly CoordinatorEffect[] {
    const { shards } = this.#settings
    if (region.shards !== shards) return [send(node, { type: 'Refused', shards })]
    const isKnown = this.#regions.has(node)
    const hostsBefore = this.#regions.hostCount
    this.#regions.add(node, region)
    const isColdStart = now < (this.#options.coldStartUntil ?? -Infinity)
    if (this.#regions.hostCount > hostsBefore && isColdStart)
      this.#eagerRebalancesLeft = Math.ceil(shards / this.#settings.movesMax)
    const effects: CoordinatorEffect[] = [
      send(node, { type: 'RegisterAck', term: this.#options.term }),
      ...(isKnown ? [] : this.#sendHomes(node)),
    ]
    for (const [shard, epoch] of region.hosted) effects.push(...this.#reconcile(node, shard, epoch))
    for (const [shard, home] of this.homes) {
      const isMissing = sameNode(home.node, node) && !region.hosted.has(shard)
      if (isMissing) effects.push(send(node, { type: 'HostShard', shard, epoch: home.epoch }))
    }
    return [...effects, ...this.#moves.onRegionRegistered(node), ...this.tick(now)]
  }

  /**
   * Sends a region the owners of other nodes' shards, except moving ones, so that it can route during a coordinator
   * outage.
   */
  #sendHomes(node: UniqueAddress): readonly CoordinatorEffect[] {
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

  /** Reconciles a shard that a region reports: adopts a newer epoch than the known one, and stops an outdated owner. */
  #reconcile(node: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const home = this.#homes.latestHomeOf(shard)
    if (home !== undefined && sameNode(home.node, node) && home.epoch === epoch) return []
    if (epoch <= this.#homes.epochOf(shard)) return [send(node, { type: 'HandOff', shard, epoch })]
    this.#moves.end(shard)
    this.#homes.deallocate(shard)
    this.#lostShards.delete(shard)
    return this.#homes.beginWrite(shard, { home: { node, epoch }, isRunning: true })
  }

  /** Marks a region as leaving, and starts handing off all its shards. */
  onRegionLeaving(node: UniqueAddress, now: number): readonly CoordinatorEffect[] {
    if (!this.#regions.has(node)) return []
    this.#regions.markLeaving(node)
    return [send(node, { type: 'LeavingAck' }), ...this.#moveOffLeavingNodes(now)]
  }

  /** Applies a change of membership or reachability. */
  onHostsChanged(hosts: HostsView, now: number): readonly CoordinatorEffect[] {
    this.#regions.onHostsChanged(hosts)
    return this.tick(now)
  }

  /**
   * Handles a node's removal. Its shards can be reallocated from `stoppedAt`, when its entities have certainly stopped:
   * now if it was replaced, otherwise after the removal margin.
   */
  onNodeRemoved(node: UniqueAddress, stoppedAt: number, now: number): readonly CoordinatorEffect[] {
    this.#regions.remove(node)
    const lost = this.#homes.removeHomesOn(node)
    for (const shard of lost) {
      this.#moves.end(shard)
      this.#lostShards.add(shard, node, stoppedAt)
    }
    const effects = [...this.#moves.onNodeRemoved(node), ...this.tick(now)]
    if (lost.length === 0 || stoppedAt <= now) return effects
    const fields = { node: node.address, shards: lost.length }
    return [{ type: 'Log', phrase: WAITING, fields, until: stoppedAt }, ...effects]
  }

  /** Releases a removed node's shards early, because a new process at its address proves that it has stopped. */
  onNodeReplaced(by: UniqueAddress, now: number): readonly CoordinatorEffect[] {
    this.shortenMargin(by, now)
    return this.tick(now)
  }

  /** Lets the shards of a removed node at this address be reallocated from `at` on, or sooner if they are due. */
  shortenMargin(node: UniqueAddress, at: number): void {
    this.#lostShards.onNodeReplaced(node, at)
  }

  /** Returns the stored owners that were removed before this coordinator started. */
  removedOwners(isMember: (node: UniqueAddress) => boolean): readonly UniqueAddress[] {
    const gone = new Map<string, UniqueAddress>()
    for (const { node } of this.homes.values()) if (!isMember(node)) gone.set(nodeKey(node), node)
    return [...gone.values()]
  }

  // ---- allocation ----

  onHomeRequest(by: UniqueAddress, shard: ShardId): readonly CoordinatorEffect[] {
    // An unregistered region repeats its request after registering.
    if (!this.#regions.has(by)) return []
    const home = this.homes.get(shard)
    if (home !== undefined && !this.#moves.has(shard)) {
      return [send(by, { type: 'Home', shard, home })]
    }
    this.#shardsToAllocate.add(shard)
    return this.#allocate(shard)
  }

  /** Allocates a shard that has no owner, if that is possible now. */
  #allocate(shard: ShardId): readonly CoordinatorEffect[] {
    const isBusy = this.#homes.hasHomeOrPendingWrite(shard) || this.#lostShards.has(shard)
    const home = isBusy || this.#awaitsStandby ? undefined : this.#chooseHome(shard)
    return home === undefined ? [] : this.#homes.beginWrite(shard, { home, isRunning: false })
  }

  /** Chooses the shard's next owner, with a new epoch. */
  #chooseHome(shard: ShardId): ShardHome | undefined {
    const hosts = this.#isAllocating ? this.#eligibleHosts() : []
    const host = hosts.length === 0 ? undefined : this.#options.allocation.allocate(shard, hosts)
    return host && this.#homes.newHomeOn(host.node)
  }

  /** Announces an allocation, now that a majority has stored it. */
  onHomeStored(
    shard: ShardId,
    home: ShardHome | undefined,
    now: number,
  ): readonly CoordinatorEffect[] {
    const storing = this.#homes.completeWrite(shard, home)
    if (storing === undefined) return []
    if (home === undefined) return this.#shardsToAllocate.has(shard) ? this.#allocate(shard) : []
    const isLeaving = this.#regions.isLeaving(home.node)
    // A leaving region was promised no more shards. This allocation is still unannounced, so choose again.
    if (isLeaving && !storing.isRunning) return this.#allocate(shard)
    this.#homes.setHome(shard, home)
    this.#shardsToAllocate.delete(shard)
    const others = this.#regions.nodes.filter((node) => !sameNode(node, home.node))
    return [
      send(home.node, { type: 'HostShard', shard, epoch: home.epoch }),
      ...others.map((node) => send(node, { type: 'Home', shard, home })),
      ...this.#moveOffLeavingNodes(now),
      ...this.#rebalanceEagerly(now),
    ]
  }

  // ---- time ----

  /** Releases the shards of stopped nodes, retries allocations, and resends or times out handoff steps. */
  tick(now: number): readonly CoordinatorEffect[] {
    this.#startAllocatingIfReady(now)
    this.#updateStandbyWait(now)
    const ended = this.#lostShards.takeReallocatable(now)
    const effects: CoordinatorEffect[] = []
    // Without `hostsAll`, allocation is lazy: other shards wait until a region requests them.
    for (const shard of this.#shardsToAllocate) effects.push(...this.#allocate(shard))
    // Delay allocating all shards while a new cluster forms, or its first node would get every one.
    const isEarly = this.#isNewCluster && this.#regions.expectsMore && now < this.#options.opensAt
    if (this.#options.hostsAll && !isEarly) effects.push(...this.#allocateAll())
    // Store that the stopped nodes' shards have no owner. Otherwise a later coordinator that missed those nodes'
    // removal would wait again for their entities to stop.
    for (const shard of ended) {
      if (this.#homes.hasHomeOrPendingWrite(shard)) continue
      effects.push(...this.#homes.beginWrite(shard, { home: undefined, isRunning: false }))
    }
    return [
      ...effects,
      ...this.#moves.tick(now),
      ...this.#moveOffLeavingNodes(now),
      ...this.#rebalanceEagerly(now),
    ]
  }

  /** Allocates the shards without an owner, in batches, because each allocation scans all shards. */
  #allocateAll(): readonly CoordinatorEffect[] {
    const effects: CoordinatorEffect[] = []
    for (let shard = 0; shard < this.#settings.shards && effects.length < BATCH; shard++) {
      effects.push(...this.#allocate(shard))
    }
    return effects
  }

  #updateStandbyWait(now: number): void {
    const before = this.#standbySince
    const keys = now < (this.#options.coldStartUntil ?? -Infinity) ? this.#regions.standbyKeys : []
    this.#standbySince = new Map(keys.map((key) => [key, before.get(key) ?? now]))
    this.#awaitsStandby = now - Math.max(...this.#standbySince.values()) < COLD_STANDBY_MS
  }

  #startAllocatingIfReady(now: number): void {
    if (this.#isAllocating) return
    const isTime = this.#regions.haveAllRegistered || now >= this.#options.opensAt
    this.#isAllocating = this.#eligibleHosts().length >= this.#hostsMin && isTime
  }

  // ---- moving ----

  /** Starts up to `movesMax` handoffs that the strategy proposes, unless shards or members are in transition. */
  rebalance(now: number): readonly CoordinatorEffect[] {
    if (!this.#isAllocating || !this.#isStable) return []
    const effects: CoordinatorEffect[] = []
    const shards = this.#options.allocation.rebalance(this.#eligibleHosts())
    for (const shard of shards.slice(0, this.#settings.movesMax)) {
      const home = this.homes.get(shard)
      if (home !== undefined) effects.push(...this.#beginHandOff(shard, home, now))
    }
    return effects
  }

  get #isStable(): boolean {
    return this.#regions.isMembershipStable && !this.hasMovingShards && this.#lostShards.size === 0
  }

  /** During a cold start, begins the next rebalance round as soon as the previous one is complete. */
  #rebalanceEagerly(now: number): readonly CoordinatorEffect[] {
    if (this.#eagerRebalancesLeft === 0 || !this.#isStable || this.#regions.leavingNodes.length > 0)
      return []
    const effects = this.homes.size === 0 ? [] : this.rebalance(now)
    this.#eagerRebalancesLeft = effects.length === 0 ? 0 : this.#eagerRebalancesLeft - 1
    return effects
  }

  #moveOffLeavingNodes(now: number): readonly CoordinatorEffect[] {
    const leaving = this.#regions.leavingNodes
    const isHostless =
      this.#isAllocating && leaving.length > 0 && this.#eligibleHosts().length === 0
    this.#noHostSince = isHostless ? (this.#noHostSince ?? now) : undefined
    if (!this.#isAllocating || leaving.length === 0) return []
    if (this.#noHostSince !== undefined) {
      // Wait briefly, because a standby region accepts shards once it notices that no other host is ready.
      if (this.#regions.standbyKeys.length > 0 && now - this.#noHostSince < TAKEOVER_MS) return []
      return leaving.map((node) => send(node, { type: 'NobodyTakesOver' }))
    }
    const effects: CoordinatorEffect[] = []
    for (const [shard, home] of this.homes) {
      if (this.#regions.isLeaving(home.node) && !this.#moves.has(shard))
        effects.push(...this.#beginHandOff(shard, home, now))
    }
    return effects
  }

  #beginHandOff(shard: ShardId, home: ShardHome, now: number): readonly CoordinatorEffect[] {
    return this.#moves.begin(shard, home, this.#regions.nodes, now)
  }

  /**
   * Stops shards as in a handoff, and replies with those still running in `epoch` or an earlier one. A stopped shard is
   * reallocated when a region requests it.
   */
  stopShards(
    by: UniqueAddress,
    { request, shards, epoch }: StopShards,
    now: number,
  ): readonly CoordinatorEffect[] {
    // Until the regions have registered, the running shards are not all known.
    if (!this.#isAllocating) return []
    const latest = epoch === 0 ? this.#homes.latestEpoch : epoch
    const running = shards.filter(
      (shard) => this.#mayBeRunning(shard) && this.#homes.epochOf(shard) <= latest,
    )
    const effects: CoordinatorEffect[] = []
    for (const shard of running) {
      const home = this.homes.get(shard)
      if (home !== undefined && !this.#moves.has(shard)) {
        effects.push(...this.#beginHandOff(shard, home, now))
      }
      this.#moves.skipReallocation(shard)
    }
    const reply = { type: 'StoppingShards', request, shards: running, epoch: latest } as const
    return [...effects, send(by, reply)]
  }

  /** Whether the shard's entities may be running, or about to start. */
  #mayBeRunning(shard: ShardId): boolean {
    return this.#homes.latestHomeOf(shard) !== undefined || this.#lostShards.has(shard)
  }

  /** Records that the shard's owner in `epoch` has received the last message from node `by`. */
  onDrained(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    return this.#moves.onDrained(by, shard, epoch)
  }

  /** Handles an owner's report that a shard has stopped, requested or not, and reallocates the shard if needed. */
  onShardStopped(by: UniqueAddress, shard: ShardId, epoch: number): readonly CoordinatorEffect[] {
    const home = this.homes.get(shard)
    if (home === undefined || !sameNode(home.node, by) || home.epoch !== epoch) return []
    const isPlainStop = this.#moves.end(shard)
    this.#homes.deallocate(shard)
    // Keep the shard wanted even if no host is available yet, because regions may still route to the old owner.
    if (!isPlainStop) this.#shardsToAllocate.add(shard)
    const next = this.#shardsToAllocate.has(shard) ? this.#chooseHome(shard) : undefined
    return this.#homes.beginWrite(shard, { home: next, isRunning: false })
  }

  // ---- available hosts ----

  #eligibleHosts(): readonly ShardHost[] {
    return this.#regions.eligibleHosts(this.#homes.storedAndPending)
  }
}

function send(to: UniqueAddress, message: CoordinatorMessage): CoordinatorEffect {
  return { type: 'Send', to, message }
}

const WAITING =
  'shards of a removed node are reallocated after the removal margin; their messages are buffered until then'
/** The maximum number of unrequested shards allocated per tick. */
const BATCH = 200
const COLD_STANDBY_MS = 500
const TAKEOVER_MS = 3_000
