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

interface Kept {
  readonly envelope: Envelope
  /** The node that forwarded the message, if any. */
  readonly from: UniqueAddress | undefined
}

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
  readonly #ended = new Map<ShardId, number>()
  readonly #kept = new Map<ShardId, Kept[]>()
  /** Shards whose owner was removed, which the coordinator may not know yet. */
  readonly #orphans = new Set<ShardId>()
  /** The old owners of shards that are being handed off. */
  readonly #moving = new Map<ShardId, ShardHome>()
  /**
   * The old owners, possibly this node, that have announced unhandled messages, and the deadlines for their arrival.
   */
  readonly #backlogs = new Map<ShardId, ShardHome & { readonly until: number }>()
  #keptCount = 0
  #keptTotal = 0
  #isLeaving = false
  #getsLeases = true
  #hasMemory = true
  /** While true, the region stays on standby without shards, because no code of the app may run yet. */
  awaitsApp = false
  #standby: 'Hosting' | 'NotHosting' | undefined
  #hosting: 'Open' | 'Paused' | 'Over'

  constructor(settings: RegionSettings) {
    this.#settings = settings
    this.#hosting = settings.isHosting ? 'Open' : 'Over'
  }

  get keptCount(): number {
    return this.#keptCount
  }

  /** The number of messages ever buffered by `keep`. */
  get keptTotal(): number {
    return this.#keptTotal
  }

  /** The shards that are hosted here, have buffered messages, or have a known or just removed owner. */
  get shardsInUse(): ReadonlySet<ShardId> {
    return new Set([
      ...this.#hosted.keys(),
      ...this.#kept.keys(),
      ...this.#homes.keys(),
      ...this.#orphans,
    ])
  }

  /** Whether hosting is suspended until a network partition heals. */
  get isPaused(): boolean {
    return this.#hosting === 'Paused'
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
  keep(envelope: Envelope, from?: UniqueAddress): readonly RegionEffect[] {
    const { shard } = envelope
    this.#homes.delete(shard)
    let kept = this.#kept.get(shard)
    const isFirst = kept === undefined
    if (kept === undefined) this.#kept.set(shard, (kept = []))
    kept.push({ envelope, from })
    this.#keptCount++
    this.#keptTotal++
    const effects = isFirst ? [ask(shard)] : []
    return envelope.ask === 'Awaited' ? [...effects, ...this.#reportAsks(shard)] : effects
  }

  #reportAsks(shard: ShardId): readonly RegionEffect[] {
    const home = this.#moving.get(shard)
    if (home === undefined || sameNode(home.node, this.#settings.self)) return []
    return [{ type: 'TellAsksBuffered', shard, home }]
  }

  /** Whether the shard is being handed off by its owner in `epoch`. */
  isMoving(shard: ShardId, epoch: number | undefined): boolean {
    return epoch !== undefined && this.#moving.get(shard)?.epoch === epoch
  }

  /** Takes the selected messages out of the buffer, with all earlier ones for the same entities. */
  release(
    shard: ShardId,
    isSelected: (envelope: Envelope, from: UniqueAddress | undefined) => boolean,
  ): readonly Envelope[] {
    const kept = this.#kept.get(shard) ?? []
    const last = new Map<string, number>()
    kept.forEach(({ envelope, from }, i) => {
      if (isSelected(envelope, from)) last.set(envelope.entityId, i)
    })
    if (last.size === 0) return []
    const goes = ({ envelope }: Kept, i: number): boolean =>
      i <= (last.get(envelope.entityId) ?? -1)
    const rest = kept.filter((each, i) => !goes(each, i))
    if (rest.length > 0) this.#kept.set(shard, rest)
    else this.#kept.delete(shard)
    this.#keptCount -= kept.length - rest.length
    return kept.filter(goes).map(({ envelope }) => envelope)
  }

  /** Prepends older messages, which were waiting for an entity's next incarnation, to the shard's buffer. */
  keepInFront(shard: ShardId, envelopes: readonly Envelope[]): void {
    if (envelopes.length === 0) return
    const first = envelopes.map((envelope) => ({ envelope, from: undefined }))
    this.#kept.set(shard, [...first, ...(this.#kept.get(shard) ?? [])])
    this.#keptCount += envelopes.length
  }

  #takeKept(shard: ShardId): readonly Kept[] {
    const kept = this.#kept.get(shard) ?? []
    // Keep the entry if the next handoff began while the shard was waiting to open.
    if (!this.isMoving(shard, this.epochOf(shard))) this.#moving.delete(shard)
    this.#kept.delete(shard)
    this.#keptCount -= kept.length
    const oldOwner = this.#backlogs.get(shard)?.node
    if (oldOwner === undefined) return kept
    this.#backlogs.delete(shard)
    const isBacklog = ({ from }: Kept): boolean => from?.uid === oldOwner.uid
    const backlog = kept
      .filter(isBacklog)
      .map((each) => ({ ...each, envelope: { ...each.envelope, isBacklog: true } }))
    return [...backlog, ...kept.filter((each) => !isBacklog(each))]
  }

  /** Records that the old owner will send unhandled messages, unless the handoff has already finished. */
  expectBacklog(shard: ShardId, from: ShardHome, until: number): void {
    if (this.isMoving(shard, from.epoch)) this.#backlogs.set(shard, { ...from, until })
  }

  awaitsBacklog(shard: ShardId): boolean {
    const backlog = this.#backlogs.get(shard)
    return (
      backlog !== undefined && backlog.until > 0 && !sameNode(backlog.node, this.#settings.self)
    )
  }

  /** Stops waiting for the old owner's unhandled messages, which have arrived or timed out. */
  backlogEnded(shard: ShardId, from: ShardHome): readonly RegionEffect[] {
    const backlog = this.#backlogs.get(shard)
    if (backlog?.epoch !== from.epoch || !sameNode(backlog.node, from.node)) return []
    this.#backlogs.set(shard, { ...from, until: 0 })
    const hosted = this.#hosted.get(shard)
    return hosted?.stage === 'WaitingForBacklog' ? this.#open(shard, hosted) : []
  }

  overdueBacklogs(now: number): readonly (readonly [ShardId, ShardHome])[] {
    return [...this.#backlogs].filter(
      ([shard, { until }]) => this.awaitsBacklog(shard) && now >= until,
    )
  }

  /** Forwards the buffered messages to `heir` before this node stops, except those that `stays` selects. */
  relayKept(heir: UniqueAddress, stays: (message: unknown) => boolean): readonly RegionEffect[] {
    return this.takeAllKept().flatMap((envelope): RegionEffect[] => {
      if (!stays(envelope.message)) return [{ type: 'Forward', to: heir, envelope }]
      this.keep(envelope)
      return []
    })
  }

  /** Removes and returns all buffered messages. */
  takeAllKept(): readonly Envelope[] {
    const all = [...this.#kept.values()].flat().map(({ envelope }) => envelope)
    this.#kept.clear()
    this.#keptCount = 0
    return all
  }

  // ---- messages from the coordinator ----

  receive(message: CoordinatorMessage): readonly RegionEffect[] {
    switch (message.type) {
      case 'RegisterAck':
        this.#orphans.clear()
        return this.retry()
      case 'Home':
        return this.#home(message.shard, message.home)
      case 'Homes':
        return [...message.homes].flatMap(([shard, home]) => this.#home(shard, home))
      case 'HostShard':
        return this.#host(message.shard, message.epoch)
      case 'BeginHandOff':
        return this.#beginHandOff(message.shard, message.home)
      case 'HandOff':
        return this.#handOff(message.shard, message.epoch)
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

  #home(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // Treat a `Home` that names this node as `HostShard`, which may have been lost.
    if (sameNode(home.node, this.#settings.self)) return this.#host(shard, home.epoch)
    const known = this.#homes.get(shard)
    if ((known !== undefined && known.epoch > home.epoch) || this.#hosted.has(shard)) return []
    // Request the handoff again: a new coordinator does not know of it, but the old owner may already be stopping.
    // Messages sent there would be forwarded late, and arrive out of order.
    if (this.isMoving(shard, home.epoch)) return [handOffRequest([shard], home.epoch)]
    this.#homes.set(shard, home)
    const backlog = this.#backlogs.get(shard)
    const backlogEnd: RegionEffect[] =
      backlog !== undefined && sameNode(backlog.node, this.#settings.self)
        ? [{ type: 'TellDrained', shard, home: { node: home.node, epoch: backlog.epoch } }]
        : []
    const kept = this.#takeKept(shard)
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

  #host(shard: ShardId, epoch: number): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) {
      // The hosted epoch must stop before a newer one starts.
      return hosted.epoch < epoch ? this.#stop(shard, hosted, false) : []
    }
    if (this.#hosting === 'Paused') return []
    const hasEnded = epoch <= (this.#ended.get(shard) ?? 0)
    if (hasEnded || this.#hosting === 'Over') return [stopped(shard, epoch)]
    this.#homes.delete(shard)
    this.#hosted.set(shard, { epoch, stage: 'WaitingForLease' })
    return this.#settings.needsLeases
      ? [{ type: 'AcquireLease', shard }]
      : this.leaseAcquired(shard)
  }

  /** Opens the shard and delivers its buffered messages, unless the old owner's backlog has yet to arrive. */
  leaseAcquired(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted?.stage !== 'WaitingForLease') return []
    return this.#open(shard, hosted)
  }

  #open(shard: ShardId, hosted: Hosted): readonly RegionEffect[] {
    hosted.stage = this.awaitsBacklog(shard) ? 'WaitingForBacklog' : 'Open'
    if (hosted.stage !== 'Open') return []
    return this.#takeKept(shard).map(({ envelope }) => ({ type: 'Deliver', envelope }))
  }

  /** Sets whether the lease store is reachable. While it is not, this region accepts no new shards. */
  leasesReached(isReached: boolean): void {
    this.#getsLeases = isReached
  }

  /** Sets whether remembered entity ids can be read. Until then, this region accepts no shards. */
  memoryLoaded(isLoaded: boolean): void {
    this.#hasMemory = isLoaded
  }

  /** Stops the shard immediately, since another node may hold its lease. It is reallocated in a new epoch. */
  leaseLost(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    return hosted === undefined ? [] : this.#stop(shard, hosted, true)
  }

  /** Stops the shard hosted in `epoch`, if any, because a store has seen a newer owner. */
  epochRefused(epoch: number): readonly RegionEffect[] {
    const refused = [...this.#hosted].filter(([, hosted]) => hosted.epoch === epoch)
    return refused.flatMap(([shard, hosted]) => this.#stop(shard, hosted, true))
  }

  #beginHandOff(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // After a handoff that this region requested, the shard is reallocated only on demand, so ask for its owner.
    const asks = this.isMoving(shard, home.epoch) && this.#kept.has(shard) ? [ask(shard)] : []
    if ((this.#homes.get(shard)?.epoch ?? 0) <= home.epoch) this.#homes.delete(shard)
    if (!this.#homes.has(shard)) this.#moving.set(shard, home)
    const { self } = this.#settings
    if (sameNode(home.node, self)) return this.drained(self, shard, home.epoch)
    return [{ type: 'TellDrained', shard, home }, ...asks]
  }

  /** Reports to the coordinator that node `by` has no more messages in flight for the shard. */
  drained(by: UniqueAddress, shard: ShardId, epoch: number): readonly RegionEffect[] {
    return [{ type: 'ToCoordinator', message: { type: 'Drained', shard, epoch, by } }]
  }

  #handOff(shard: ShardId, epoch: number): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) return hosted.epoch === epoch ? this.#stop(shard, hosted, false) : []
    // The handoff came before `HostShard`, so keep this epoch from starting later.
    this.#end(shard, epoch)
    return [stopped(shard, epoch)]
  }

  #stop(shard: ShardId, hosted: Hosted, isHard: boolean): readonly RegionEffect[] {
    if (hosted.stage === 'Stopping' && !isHard) return []
    hosted.stage = 'Stopping'
    return [{ type: 'StopEntities', shard, isHard }]
  }

  /** Reports the shard as stopped, once all its entities have terminated. */
  shardStopped(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted === undefined) return []
    this.#hosted.delete(shard)
    this.#end(shard, hosted.epoch)
    return [
      ...(this.#settings.needsLeases ? [{ type: 'ReleaseLease', shard } as const] : []),
      stopped(shard, hosted.epoch),
      ...(this.#kept.has(shard) ? [ask(shard)] : []),
    ]
  }

  #end(shard: ShardId, epoch: number): void {
    this.#ended.set(shard, Math.max(epoch, this.#ended.get(shard) ?? 0))
  }

  // ---- other regions ----

  /** Forgets the cached owner after `node` reports that it does not host the shard. */
  notHere(node: UniqueAddress, shard: ShardId): void {
    const home = this.#homes.get(shard)
    if (home !== undefined && sameNode(home.node, node)) this.#homes.delete(shard)
  }

  /** Forgets a removed node's shard allocations. */
  nodeRemoved(node: UniqueAddress): void {
    for (const [shard, home] of this.#moving)
      if (sameNode(home.node, node)) this.#moving.delete(shard)
    for (const [shard, home] of this.#homes) {
      if (!sameNode(home.node, node)) continue
      this.#homes.delete(shard)
      this.#orphans.add(shard)
    }
  }

  // ---- standby, pausing and leaving ----

  /** Puts the region on standby, where it accepts shards only if `isHosting`; see `Standby`. */
  standBy(isHosting: boolean): void {
    this.#standby = isHosting ? 'Hosting' : 'NotHosting'
  }

  get isOnStandby(): boolean {
    return this.#standby !== undefined
  }

  endStandby(): void {
    this.#standby = undefined
  }

  /** Whether this region is a regular host, so that standby regions need not take shards. */
  get isReadyHost(): boolean {
    const isStaying = this.#hosting === 'Open' && !this.#isLeaving
    return isStaying && this.#standby === undefined && this.#takesShards
  }

  get #takesShards(): boolean {
    const canHost = this.#settings.isHosting && this.#getsLeases && this.#hasMemory
    return canHost && this.#standby !== 'NotHosting'
  }

  /** Whether this region knows the owner of any shard. */
  get knowsOwner(): boolean {
    return this.#hosted.size > 0 || this.#homes.size > 0
  }

  /** Requests a handoff of this standby region's shards, once another host is ready. The caller must retry. */
  giveBackShards(): readonly RegionEffect[] {
    if (this.#standby !== 'NotHosting' || this.#hosted.size === 0) return []
    const epoch = Math.max(...Array.from(this.#hosted.values(), (hosted) => hosted.epoch))
    return [handOffRequest(this.hostedShards, epoch)]
  }

  /** Marks the region as leaving in its registrations, so that the coordinator moves its shards. */
  leave(): void {
    this.#isLeaving = true
  }

  /**
   * Stops all entities immediately, and hosts nothing until `resumeHosting`, because other nodes may be about to start
   * them.
   */
  pauseHosting(): readonly RegionEffect[] {
    if (this.#hosting === 'Open') this.#hosting = 'Paused'
    return this.#stopAll()
  }

  resumeHosting(): void {
    if (this.#hosting === 'Paused') this.#hosting = 'Open'
  }

  /** Stops hosting permanently. If `isHard`, entities stop immediately. Routing to other nodes continues. */
  endHosting(isHard = true): readonly RegionEffect[] {
    this.#hosting = 'Over'
    return this.#stopAll(isHard)
  }

  #stopAll(isHard = true): readonly RegionEffect[] {
    return [...this.#hosted].flatMap(([shard, hosted]) => this.#stop(shard, hosted, isHard))
  }

  // ---- periodic messages ----

  /** Builds the registration message. `term` is the highest coordinator term seen. */
  register(term: number): { readonly type: 'Register' } & Registration {
    const hosted = new Map<ShardId, number>()
    for (const [shard, { epoch }] of this.#hosted) hosted.set(shard, epoch)
    const { shards } = this.#settings
    const isHosting = this.#takesShards
    return { type: 'Register', shards, hosted, isHosting, isLeaving: this.#isLeaving, term }
  }

  /** Repeats the owner request for each shard that has buffered messages and is not hosted here. */
  retry(): readonly RegionEffect[] {
    return [...this.#kept].flatMap(([shard, kept]) => {
      if (this.#hosted.has(shard)) return []
      const hasAsks = kept.some(({ envelope }) => envelope.ask !== undefined)
      return [ask(shard), ...(hasAsks ? this.#reportAsks(shard) : [])]
    })
  }
}

function ask(shard: ShardId): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'AskHome', shard } }
}

/** Asks the coordinator to hand off those of `shards` allocated in `epoch` or earlier. The reply is ignored. */
function handOffRequest(shards: readonly ShardId[], epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'StopShards', request: 0, shards, epoch } }
}

function stopped(shard: ShardId, epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'ShardStopped', shard, epoch } }
}
