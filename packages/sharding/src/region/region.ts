import type { UniqueAddress } from '@troupe/cluster'
import { sameNode } from '@troupe/cluster/spi'
import type {
  CoordinatorMessage,
  Envelope,
  RegionEffect,
  Registration,
  ShardHome,
} from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

export interface RegionSettings {
  readonly self: UniqueAddress
  readonly shards: number
  /** False if this node only sends to entities. */
  readonly isHosting: boolean
  /** Whether a shard must acquire its lease before its entities start. */
  readonly needsLeases: boolean
}

interface Buffered {
  readonly envelope: Envelope
  /** The node that forwarded the message, if any. */
  readonly from: UniqueAddress | undefined
}

export type BufferFilter = (envelope: Envelope, from: UniqueAddress | undefined) => boolean

interface Hosted {
  readonly epoch: number
  stage: 'WaitingForLease' | 'WaitingForBacklog' | 'Open' | 'Stopping'
}

/**
 * Holds one node's routing table for an entity type, and buffers the messages that it cannot route yet.
 *
 * A message goes to its shard's owner, or *home*. While the owner is unknown or the shard is moving, messages are
 * buffered in arrival order. Entities run only in shards that the coordinator has allocated to this node.
 *
 * A hosted shard waits for its lease, if any, is then open, and finally stops. A stopped epoch never restarts: a late
 * or uninformed `HostShard` for it gets the reply `ShardStopped`.
 *
 * An old owner with unhandled work announces that *backlog* to all hosts before it reports the shard as stopped. The
 * new owner opens the shard only when the backlog has arrived, and delivers it first.
 *
 * Does no I/O. Invariant: a shard with buffered messages has no usable owner.
 */
export class Region {
  readonly #settings: RegionSettings
  /** The known owners of remote shards. */
  readonly #homes = new Map<ShardId, ShardHome>()
  readonly #hosted = new Map<ShardId, Hosted>()
  /** Each shard's highest epoch that has stopped on this node. */
  readonly #stoppedEpochs = new Map<ShardId, number>()
  readonly #buffers = new Map<ShardId, Buffered[]>()
  /** Shards whose owner was removed, which the coordinator may not know yet. */
  readonly #orphanedShards = new Set<ShardId>()
  /** The old owners of shards that are being handed off. */
  readonly #oldOwners = new Map<ShardId, ShardHome>()
  /**
   * The old owners, possibly this node, that have announced unhandled messages, and the deadlines for their arrival.
   */
  readonly #expectedBacklogs = new Map<ShardId, ShardHome & { readonly until: number }>()
  #bufferedCount = 0
  #bufferedTotal = 0
  #isLeaving = false
  #isLeaseStoreUp = true
  #hasRememberedIds = true
  /** While true, the region isKept on standby without shards, because no code of the app may run yet. */
  awaitsAppStart = false
  #standbyState: 'Hosting' | 'NotHosting' | undefined
  #hostingState: 'Open' | 'Paused' | 'Over'

  constructor(settings: RegionSettings) {
    this.#settings = settings
    this.#hostingState = settings.isHosting ? 'Open' : 'Over'
  }

  get bufferedCount(): number {
    return this.#bufferedCount
  }

  /** The number of messages ever buffered by `buffer`. */
  get bufferedTotal(): number {
    return this.#bufferedTotal
  }

  /** The shards that are hosted here, have buffered messages, or have a known or just removed owner. */
  get shardsInUse(): ReadonlySet<ShardId> {
    return new Set([
      ...this.#hosted.keys(),
      ...this.#buffers.keys(),
      ...this.#homes.keys(),
      ...this.#orphanedShards,
    ])
  }

  /** Whether hosting is suspended until a network partition heals. */
  get isPaused(): boolean {
    return this.#hostingState === 'Paused'
  }

  get hostedShards(): readonly ShardId[] {
    return [...this.#hosted.keys()]
  }

  epochOf(shard: ShardId): number | undefined {
    return this.#hosted.get(shard)?.epoch
  }

  /** Whether this node hosts the shard, and is neither waiting to start it nor stopping it. */
  isOpen(shard: ShardId): boolean {
    return this.#hosted.get(shard)?.stage === 'Open'
  }

  isStopping(shard: ShardId): boolean {
    return this.#hosted.get(shard)?.stage === 'Stopping'
  }

  /** Returns where to send a message for `shard`; `Keep` means buffer it. This hot path allocates no memory. */
  destination(shard: ShardId): 'Here' | 'Keep' | UniqueAddress {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) return hosted.stage === 'Open' ? 'Here' : 'Keep'
    return this.#homes.get(shard)?.node ?? 'Keep'
  }

  // ---- buffering ----

  /**
   * Buffers a message until its shard has an owner. `from` is the forwarding node, if any. The caller enforces the
   * buffer limit.
   */
  buffer(envelope: Envelope, from?: UniqueAddress): readonly RegionEffect[] {
    const { shard } = envelope
    this.#homes.delete(shard)
    let kept = this.#buffers.get(shard)
    const isFirst = kept === undefined
    if (kept === undefined) this.#buffers.set(shard, (kept = []))
    kept.push({ envelope, from })
    this.#bufferedCount++
    this.#bufferedTotal++
    const effects = isFirst ? [homeRequest(shard)] : []
    return envelope.ask === 'Awaited' ? [...effects, ...this.#reportBufferedAsks(shard)] : effects
  }

  #reportBufferedAsks(shard: ShardId): readonly RegionEffect[] {
    const home = this.#oldOwners.get(shard)
    if (home === undefined || sameNode(home.node, this.#settings.self)) return []
    return [{ type: 'TellAsksBuffered', shard, home }]
  }

  /** Whether the shard is being handed off by its owner in `epoch`. */
  isMoving(shard: ShardId, epoch: number | undefined): boolean {
    return epoch !== undefined && this.#oldOwners.get(shard)?.epoch === epoch
  }

  /** Takes the selected messages out of the buffer, with all earlier ones for the same entities. */
  takeFromBuffer(shard: ShardId, isSelected: BufferFilter): readonly Envelope[] {
    const kept = this.#buffers.get(shard) ?? []
    const last = new Map<string, number>()
    kept.forEach(({ envelope, from }, i) => {
      if (isSelected(envelope, from)) last.set(envelope.entityId, i)
    })
    if (last.size === 0) return []
    const goes = ({ envelope }: Buffered, i: number): boolean =>
      i <= (last.get(envelope.entityId) ?? -1)
    const rest = kept.filter((each, i) => !goes(each, i))
    if (rest.length > 0) this.#buffers.set(shard, rest)
    else this.#buffers.delete(shard)
    this.#bufferedCount -= kept.length - rest.length
    return kept.filter(goes).map(({ envelope }) => envelope)
  }

  /** Prepends older messages, which were waiting for an entity's next incarnation, to the shard's buffer. */
  prependToBuffer(shard: ShardId, envelopes: readonly Envelope[]): void {
    if (envelopes.length === 0) return
    const first = envelopes.map((envelope) => ({ envelope, from: undefined }))
    this.#buffers.set(shard, [...first, ...(this.#buffers.get(shard) ?? [])])
    this.#bufferedCount += envelopes.length
  }

  #takeBuffer(shard: ShardId): readonly Buffered[] {
    const kept = this.#buffers.get(shard) ?? []
    // Keep the entry if the next handoff began while the shard was waiting to open.
    if (!this.isMoving(shard, this.epochOf(shard))) this.#oldOwners.delete(shard)
    this.#buffers.delete(shard)
    this.#bufferedCount -= kept.length
    const oldOwner = this.#expectedBacklogs.get(shard)?.node
    if (oldOwner === undefined) return kept
    this.#expectedBacklogs.delete(shard)
    const isBacklog = ({ from }: Buffered): boolean => from?.uid === oldOwner.uid
    const backlog = kept
      .filter(isBacklog)
      .map((each) => ({ ...each, envelope: { ...each.envelope, isBacklog: true } }))
    return [...backlog, ...kept.filter((each) => !isBacklog(each))]
  }

  /** Records that the old owner will send unhandled messages, unless the handoff has already finished. */
  expectBacklog(shard: ShardId, from: ShardHome, until: number): void {
    if (this.isMoving(shard, from.epoch)) this.#expectedBacklogs.set(shard, { ...from, until })
  }

  awaitsBacklog(shard: ShardId): boolean {
    const backlog = this.#expectedBacklogs.get(shard)
    return (
      backlog !== undefined && backlog.until > 0 && !sameNode(backlog.node, this.#settings.self)
    )
  }

  /** Stops waiting for the old owner's unhandled messages, which have arrived or timed out. */
  stopAwaitingBacklog(shard: ShardId, from: ShardHome): readonly RegionEffect[] {
    const backlog = this.#expectedBacklogs.get(shard)
    if (backlog?.epoch !== from.epoch || !sameNode(backlog.node, from.node)) return []
    this.#expectedBacklogs.set(shard, { ...from, until: 0 })
    const hosted = this.#hosted.get(shard)
    return hosted?.stage === 'WaitingForBacklog' ? this.#openShard(shard, hosted) : []
  }

  overdueBacklogs(now: number): readonly (readonly [ShardId, ShardHome])[] {
    return [...this.#expectedBacklogs].filter(
      ([shard, { until }]) => this.awaitsBacklog(shard) && now >= until,
    )
  }

  /** Forwards the buffered messages to `to` before this node stops, except those that `isKept` selects. */
  forwardBuffered(
    to: UniqueAddress,
    isKept: (message: unknown) => boolean,
  ): readonly RegionEffect[] {
    return this.takeAllBuffered().flatMap((envelope): RegionEffect[] => {
      if (!isKept(envelope.message)) return [{ type: 'Forward', to: to, envelope }]
      this.buffer(envelope)
      return []
    })
  }

  /** Removes and returns all buffered messages. */
  takeAllBuffered(): readonly Envelope[] {
    const all = [...this.#buffers.values()].flat().map(({ envelope }) => envelope)
    this.#buffers.clear()
    this.#bufferedCount = 0
    return all
  }

  // ---- messages from the coordinator ----

  receive(message: CoordinatorMessage): readonly RegionEffect[] {
    switch (message.type) {
      case 'RegisterAck':
        this.#orphanedShards.clear()
        return this.retryHomeRequests()
      case 'Home':
        return this.#onShardHome(message.shard, message.home)
      case 'Homes':
        return [...message.homes].flatMap(([shard, home]) => this.#onShardHome(shard, home))
      case 'HostShard':
        return this.#onHostShard(message.shard, message.epoch)
      case 'BeginHandOff':
        return this.#onBeginHandOff(message.shard, message.home)
      case 'HandOff':
        return this.#onHandOff(message.shard, message.epoch)
      case 'Coordinating':
      case 'NotYet':
      case 'Refused':
      case 'LeavingAck':
      case 'NobodyTakesOver':
      case 'StoppingShards':
        // The region actor handles these messages.
        return []
      default:
        return message satisfies never
    }
  }

  #onShardHome(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // Treat a `Home` that names this node as `HostShard`, which may have been lost.
    if (sameNode(home.node, this.#settings.self)) return this.#onHostShard(shard, home.epoch)
    const known = this.#homes.get(shard)
    if ((known !== undefined && known.epoch > home.epoch) || this.#hosted.has(shard)) return []
    // Request the handoff again: a new coordinator does not know of it, but the old owner may already be stopping.
    // Messages sent there would be forwarded late, and arrive out of order.
    if (this.isMoving(shard, home.epoch)) return [handOffRequest([shard], home.epoch)]
    this.#homes.set(shard, home)
    const backlog = this.#expectedBacklogs.get(shard)
    const backlogEnd: RegionEffect[] =
      backlog !== undefined && sameNode(backlog.node, this.#settings.self)
        ? [{ type: 'TellDrained', shard, home: { node: home.node, epoch: backlog.epoch } }]
        : []
    const kept = this.#takeBuffer(shard)
    // Send `NotHere` only now that the owner is known. Earlier, this node's `HostShard` might just have been late.
    const astray = new Map(kept.map(({ from }) => [from?.uid, from]))
    return [
      ...[...astray.values()]
        .filter((to) => to !== undefined)
        .map((to): RegionEffect => ({ type: 'TellNotHere', to, shard })),
      ...kept.map(({ envelope }): RegionEffect => ({ type: 'Forward', to: home.node, envelope })),
      ...backlogEnd,
    ]
  }

  #onHostShard(shard: ShardId, epoch: number): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) {
      // The hosted epoch must stop before a newer one starts.
      return hosted.epoch < epoch ? this.#stopShard(shard, hosted, false) : []
    }
    if (this.#hostingState === 'Paused') return []
    const hasEnded = epoch <= (this.#stoppedEpochs.get(shard) ?? 0)
    if (hasEnded || this.#hostingState === 'Over') return [stoppedReport(shard, epoch)]
    this.#homes.delete(shard)
    this.#hosted.set(shard, { epoch, stage: 'WaitingForLease' })
    return this.#settings.needsLeases
      ? [{ type: 'AcquireLease', shard }]
      : this.onLeaseAcquired(shard)
  }

  /** Opens the shard and delivers its buffered messages, unless the old owner's backlog has yet to arrive. */
  onLeaseAcquired(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted?.stage !== 'WaitingForLease') return []
    return this.#openShard(shard, hosted)
  }

  #openShard(shard: ShardId, hosted: Hosted): readonly RegionEffect[] {
    hosted.stage = this.awaitsBacklog(shard) ? 'WaitingForBacklog' : 'Open'
    if (hosted.stage !== 'Open') return []
    return this.#takeBuffer(shard).map(({ envelope }) => ({ type: 'Deliver', envelope }))
  }

  /** Sets whether the lease store is reachable. While it is not, this region accepts no new shards. */
  setLeaseStoreReachable(isReached: boolean): void {
    this.#isLeaseStoreUp = isReached
  }

  /** Sets whether remembered entity ids can be read. Until then, this region accepts no shards. */
  setRememberedIdsLoaded(isLoaded: boolean): void {
    this.#hasRememberedIds = isLoaded
  }

  /** Stops the shard immediately, since another node may hold its lease. It is reallocated in a new epoch. */
  onLeaseLost(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    return hosted === undefined ? [] : this.#stopShard(shard, hosted, true)
  }

  /** Stops the shard hosted in `epoch`, if any, because a store has seen a newer owner. */
  onEpochRefused(epoch: number): readonly RegionEffect[] {
    const refused = [...this.#hosted].filter(([, hosted]) => hosted.epoch === epoch)
    return refused.flatMap(([shard, hosted]) => this.#stopShard(shard, hosted, true))
  }

  #onBeginHandOff(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // After a handoff that this region requested, the shard is reallocated only on demand, so ask for its owner.
    const asks =
      this.isMoving(shard, home.epoch) && this.#buffers.has(shard) ? [homeRequest(shard)] : []
    if ((this.#homes.get(shard)?.epoch ?? 0) <= home.epoch) this.#homes.delete(shard)
    if (!this.#homes.has(shard)) this.#oldOwners.set(shard, home)
    const { self } = this.#settings
    if (sameNode(home.node, self)) return this.reportDrained(self, shard, home.epoch)
    return [{ type: 'TellDrained', shard, home }, ...asks]
  }

  /** Reports to the coordinator that node `by` has no more messages in flight for the shard. */
  reportDrained(by: UniqueAddress, shard: ShardId, epoch: number): readonly RegionEffect[] {
    return [{ type: 'ToCoordinator', message: { type: 'Drained', shard, epoch, by } }]
  }

  #onHandOff(shard: ShardId, epoch: number): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined)
      return hosted.epoch === epoch ? this.#stopShard(shard, hosted, false) : []
    // The handoff came before `HostShard`, so keep this epoch from starting later.
    this.#recordStoppedEpoch(shard, epoch)
    return [stoppedReport(shard, epoch)]
  }

  #stopShard(shard: ShardId, hosted: Hosted, isHard: boolean): readonly RegionEffect[] {
    if (hosted.stage === 'Stopping' && !isHard) return []
    hosted.stage = 'Stopping'
    return [{ type: 'StopEntities', shard, isHard }]
  }

  /** Reports the shard as stopped, once all its entities have terminated. */
  onShardStopped(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted === undefined) return []
    this.#hosted.delete(shard)
    this.#recordStoppedEpoch(shard, hosted.epoch)
    return [
      ...(this.#settings.needsLeases ? [{ type: 'ReleaseLease', shard } as const] : []),
      stoppedReport(shard, hosted.epoch),
      ...(this.#buffers.has(shard) ? [homeRequest(shard)] : []),
    ]
  }

  #recordStoppedEpoch(shard: ShardId, epoch: number): void {
    this.#stoppedEpochs.set(shard, Math.max(epoch, this.#stoppedEpochs.get(shard) ?? 0))
  }

  // ---- other regions ----

  /** Forgets the cached owner after `node` reports that it does not host the shard. */
  forgetStaleHome(node: UniqueAddress, shard: ShardId): void {
    const home = this.#homes.get(shard)
    if (home !== undefined && sameNode(home.node, node)) this.#homes.delete(shard)
  }

  /** Forgets a removed node's shard allocations. */
  onNodeRemoved(node: UniqueAddress): void {
    for (const [shard, home] of this.#oldOwners)
      if (sameNode(home.node, node)) this.#oldOwners.delete(shard)
    for (const [shard, home] of this.#homes) {
      if (!sameNode(home.node, node)) continue
      this.#homes.delete(shard)
      this.#orphanedShards.add(shard)
    }
  }

  // ---- standby, pausing and leaving ----

  /** Puts the region on standby, where it accepts shards only if `isHosting`; see `Standby`. */
  enterStandby(isHosting: boolean): void {
    this.#standbyState = isHosting ? 'Hosting' : 'NotHosting'
  }

  get isOnStandby(): boolean {
    return this.#standbyState !== undefined
  }

  endStandby(): void {
    this.#standbyState = undefined
  }

  /** Whether this region is a regular host, so that standby regions need not take shards. */
  get isReadyHost(): boolean {
    const isStaying = this.#hostingState === 'Open' && !this.#isLeaving
    return isStaying && this.#standbyState === undefined && this.#acceptsShards
  }

  get #acceptsShards(): boolean {
    const canHost = this.#settings.isHosting && this.#isLeaseStoreUp && this.#hasRememberedIds
    return canHost && this.#standbyState !== 'NotHosting'
  }

  /** Whether this region knows the owner of any shard. */
  get knowsAnyShardOwner(): boolean {
    return this.#hosted.size > 0 || this.#homes.size > 0
  }

  /** Requests a handoff of this standby region's shards, once another host is ready. The caller must retry. */
  giveBackShards(): readonly RegionEffect[] {
    if (this.#standbyState !== 'NotHosting' || this.#hosted.size === 0) return []
    const epoch = Math.max(...Array.from(this.#hosted.values(), (hosted) => hosted.epoch))
    return [handOffRequest(this.hostedShards, epoch)]
  }

  /** Marks the region as leaving in its registrations, so that the coordinator moves its shards. */
  markLeaving(): void {
    this.#isLeaving = true
  }

  /**
   * Stops all entities immediately, and hosts nothing until `resumeHosting`, because other nodes may be about to start
   * them.
   */
  pauseHosting(): readonly RegionEffect[] {
    if (this.#hostingState === 'Open') this.#hostingState = 'Paused'
    return this.#stopAll()
  }

  resumeHosting(): void {
    if (this.#hostingState === 'Paused') this.#hostingState = 'Open'
  }

  /** Stops hosting permanently. If `isHard`, entities stop immediately. Routing to other nodes continues. */
  endHosting(isHard = true): readonly RegionEffect[] {
    this.#hostingState = 'Over'
    return this.#stopAll(isHard)
  }

  #stopAll(isHard = true): readonly RegionEffect[] {
    return [...this.#hosted].flatMap(([shard, hosted]) => this.#stopShard(shard, hosted, isHard))
  }

  // ---- periodic messages ----

  /** Builds the registration message. `term` is the highest coordinator term seen. */
  registration(term: number): { readonly type: 'Register' } & Registration {
    const hosted = new Map<ShardId, number>()
    for (const [shard, { epoch }] of this.#hosted) hosted.set(shard, epoch)
    const { shards } = this.#settings
    const isHosting = this.#acceptsShards
    return { type: 'Register', shards, hosted, isHosting, isLeaving: this.#isLeaving, term }
  }

  /** Repeats the owner request for each shard that has buffered messages and is not hosted here. */
  retryHomeRequests(): readonly RegionEffect[] {
    return [...this.#buffers].flatMap(([shard, kept]) => {
      if (this.#hosted.has(shard)) return []
      const hasAsks = kept.some(({ envelope }) => envelope.ask !== undefined)
      return [homeRequest(shard), ...(hasAsks ? this.#reportBufferedAsks(shard) : [])]
    })
  }
}

function homeRequest(shard: ShardId): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'AskHome', shard } }
}

/** Asks the coordinator to hand off those of `shards` allocated in `epoch` or earlier. The reply is ignored. */
function handOffRequest(shards: readonly ShardId[], epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'StopShards', request: 0, shards, epoch } }
}

function stoppedReport(shard: ShardId, epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'ShardStopped', shard, epoch } }
}
