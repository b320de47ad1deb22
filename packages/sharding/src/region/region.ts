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
  /** False: this node only sends to entities. */
  readonly isHosting: boolean
  /** A shard needs a lease here before its entities may start. */
  readonly needsLeases: boolean
}

interface Kept {
  readonly envelope: Envelope
  /** The node that believed the shard to be here. */
  readonly from: UniqueAddress | undefined
}

interface Hosted {
  readonly epoch: number
  stage: 'WaitingForLease' | 'WaitingForBacklog' | 'Open' | 'Stopping'
}

/**
 * One node's knowledge of where shards live, and the messages that wait for that knowledge.
 *
 * A message goes to the shard's home: here, or on another node. While the home is not known or the
 * shard is moving, messages are kept in the order in which they came. Only shards the coordinator
 * told us to host may have entities here.
 *
 * A shard here: not hosted → waiting for its lease, if it needs one → open → stopping → ended. An epoch
 * that has ended here never begins again: an order to host it that comes late, or from a coordinator
 * that has not heard of the end, is answered with the end.
 *
 * An old owner with unhandled work announces that backlog to all hosts before it reports the shard as stopped.
 * The new owner opens the shard only when the backlog has arrived, and delivers it first.
 *
 * Pure, apart from keeping messages. Invariant: a shard with kept messages has no usable home.
 */
export class Region {
  readonly #settings: RegionSettings
  /** Where shards live that do not live here. */
  readonly #homes = new Map<ShardId, ShardHome>()
  readonly #hosted = new Map<ShardId, Hosted>()
  /** The highest epoch of each shard that has ended here. */
  readonly #ended = new Map<ShardId, number>()
  readonly #kept = new Map<ShardId, Kept[]>()
  /** Shards whose node is gone, which the coordinator may not have heard of yet. */
  readonly #orphans = new Set<ShardId>()
  /** The old owners of shards that are being handed off. */
  readonly #moving = new Map<ShardId, ShardHome>()
  /** Announced backlogs: the old owner, which may be this node, and until when it is waited for. */
  readonly #backlogs = new Map<ShardId, ShardHome & { readonly until: number }>()
  #keptCount = 0
  #keptTotal = 0
  #isLeaving = false
  #getsLeases = true
  #hasMemory = true
  #standby: 'Hosting' | 'NotHosting' | undefined
  #hosting: 'Open' | 'Paused' | 'Over'

  constructor(settings: RegionSettings) {
    this.#settings = settings
    this.#hosting = settings.isHosting ? 'Open' : 'Over'
  }

  get keptCount(): number {
    return this.#keptCount
  }

  /** All that were ever kept. */
  get keptTotal(): number {
    return this.#keptTotal
  }

  /** Shards that have messages, or had: those that live here, or whose home is known, asked for or just lost. */
  get shardsInUse(): ReadonlySet<ShardId> {
    return new Set([
      ...this.#hosted.keys(),
      ...this.#kept.keys(),
      ...this.#homes.keys(),
      ...this.#orphans,
    ])
  }

  /** No entities may run here before the others are back. */
  get isPaused(): boolean {
    return this.#hosting === 'Paused'
  }

  get hostedShards(): readonly ShardId[] {
    return [...this.#hosted.keys()]
  }

  epochOf(shard: ShardId): number | undefined {
    return this.#hosted.get(shard)?.epoch
  }

  /** Its entities may run. */
  isOpen(shard: ShardId): boolean {
    return this.#hosted.get(shard)?.stage === 'Open'
  }

  isStopping(shard: ShardId): boolean {
    return this.#hosted.get(shard)?.stage === 'Stopping'
  }

  /** Where a message for `shard` goes now. The path every message takes: nothing is allocated. */
  destination(shard: ShardId): 'Here' | 'Keep' | UniqueAddress {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) return hosted.stage === 'Open' ? 'Here' : 'Keep'
    return this.#homes.get(shard)?.node ?? 'Keep'
  }

  // ---- keeping ----

  /**
   * Keeps a message until its shard has a home. `from`: the node it came from, if another one. How
   * many there may be is the caller's to decide.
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

  /** The coordinator is moving the shard away from its owner of `epoch`. */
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

  /** Keeps messages that were here before all others: what waited for an entity's next start. */
  keepInFront(shard: ShardId, envelopes: readonly Envelope[]): void {
    if (envelopes.length === 0) return
    const first = envelopes.map((envelope) => ({ envelope, from: undefined }))
    this.#kept.set(shard, [...first, ...(this.#kept.get(shard) ?? [])])
    this.#keptCount += envelopes.length
  }

  #takeKept(shard: ShardId): readonly Kept[] {
    const kept = this.#kept.get(shard) ?? []
    // The next move may have begun while the shard waited to open.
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

  /** Ignores an announcement that arrives after the move. */
  expectBacklog(shard: ShardId, from: ShardHome, until: number): void {
    if (this.isMoving(shard, from.epoch)) this.#backlogs.set(shard, { ...from, until })
  }

  awaitsBacklog(shard: ShardId): boolean {
    const backlog = this.#backlogs.get(shard)
    return (
      backlog !== undefined && backlog.until > 0 && !sameNode(backlog.node, this.#settings.self)
    )
  }

  /** The old owner has sent its whole backlog, or is no longer waited for. */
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

  /** For a node that is about to stop: `heir` keeps the messages whose shards have no owner yet, and sends them on. */
  relayKept(heir: UniqueAddress, stays: (message: unknown) => boolean): readonly RegionEffect[] {
    return this.takeAllKept().flatMap((envelope): RegionEffect[] => {
      if (!stays(envelope.message)) return [{ type: 'Forward', to: heir, envelope }]
      this.keep(envelope)
      return []
    })
  }

  /** Everything that is kept; for a region that ends. */
  takeAllKept(): readonly Envelope[] {
    const all = [...this.#kept.values()].flat().map(({ envelope }) => envelope)
    this.#kept.clear()
    this.#keptCount = 0
    return all
  }

  // ---- the coordinator's words ----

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
        // For the driver: they change nothing here.
        return []
      default:
        return message satisfies never
    }
  }

  #home(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // That we are told we are the home counts as being told to host: the other message may be lost.
    if (sameNode(home.node, this.#settings.self)) return this.#host(shard, home.epoch)
    const known = this.#homes.get(shard)
    if ((known !== undefined && known.epoch > home.epoch) || this.#hosted.has(shard)) return []
    // A new coordinator does not know of the handoff, but the old owner may be stopping already. It would
    // forward our messages late, behind those that we send to the next owner.
    if (this.isMoving(shard, home.epoch)) return [handOffRequest([shard], home.epoch)]
    this.#homes.set(shard, home)
    const backlog = this.#backlogs.get(shard)
    const backlogEnd: RegionEffect[] =
      backlog !== undefined && sameNode(backlog.node, this.#settings.self)
        ? [{ type: 'TellDrained', shard, home: { node: home.node, epoch: backlog.epoch } }]
        : []
    const kept = this.#takeKept(shard)
    // Now that we know better, they should too. Not earlier: the order to host may only be late.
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
      // An older epoch of ours has to end before the newer one begins.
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

  /** The shard has all it needs: what was kept for its entities goes to them. */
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

  /** Whether shards can get their leases here. While they cannot, the coordinator gives us none. */
  leasesReached(isReached: boolean): void {
    this.#getsLeases = isReached
  }

  /** Whether this node can read whom it has to remember. Until it can, the coordinator gives us none. */
  memoryLoaded(isLoaded: boolean): void {
    this.#hasMemory = isLoaded
  }

  /** Somebody else may have the lease: all entities of the shard end at once. It gets a home in a new epoch. */
  leaseLost(shard: ShardId): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    return hosted === undefined ? [] : this.#stop(shard, hosted, true)
  }

  /** A store knows a later owner than that of `epoch`. Nothing happens if that is over already. */
  epochRefused(epoch: number): readonly RegionEffect[] {
    const refused = [...this.#hosted].filter(([, hosted]) => hosted.epoch === epoch)
    return refused.flatMap(([shard, hosted]) => this.#stop(shard, hosted, true))
  }

  #beginHandOff(shard: ShardId, home: ShardHome): readonly RegionEffect[] {
    // After a handoff that we requested, the shard gets an owner only if a region has asked during it.
    const asks = this.isMoving(shard, home.epoch) && this.#kept.has(shard) ? [ask(shard)] : []
    if ((this.#homes.get(shard)?.epoch ?? 0) <= home.epoch) this.#homes.delete(shard)
    if (!this.#homes.has(shard)) this.#moving.set(shard, home)
    const { self } = this.#settings
    if (sameNode(home.node, self)) return this.drained(self, shard, home.epoch)
    return [{ type: 'TellDrained', shard, home }, ...asks]
  }

  /** Node `by` has nothing more under way to us for `shard`, in that epoch; the coordinator collects these. */
  drained(by: UniqueAddress, shard: ShardId, epoch: number): readonly RegionEffect[] {
    return [{ type: 'ToCoordinator', message: { type: 'Drained', shard, epoch, by } }]
  }

  #handOff(shard: ShardId, epoch: number): readonly RegionEffect[] {
    const hosted = this.#hosted.get(shard)
    if (hosted !== undefined) return hosted.epoch === epoch ? this.#stop(shard, hosted, false) : []
    // What has been handed off before it began must not begin any more.
    this.#end(shard, epoch)
    return [stopped(shard, epoch)]
  }

  #stop(shard: ShardId, hosted: Hosted, isHard: boolean): readonly RegionEffect[] {
    if (hosted.stage === 'Stopping' && !isHard) return []
    hosted.stage = 'Stopping'
    return [{ type: 'StopEntities', shard, isHard }]
  }

  /** All entities of a shard that was to stop have ended. */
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

  /** A region we sent messages of `shard` to does not host it. */
  notHere(node: UniqueAddress, shard: ShardId): void {
    const home = this.#homes.get(shard)
    if (home !== undefined && sameNode(home.node, node)) this.#homes.delete(shard)
  }

  /** A node is gone: its shards have no home until the coordinator finds one. */
  nodeRemoved(node: UniqueAddress): void {
    for (const [shard, home] of this.#moving)
      if (sameNode(home.node, node)) this.#moving.delete(shard)
    for (const [shard, home] of this.#homes) {
      if (!sameNode(home.node, node)) continue
      this.#homes.delete(shard)
      this.#orphans.add(shard)
    }
  }

  // ---- when not to host ----

  /** On standby, the region gets shards only while `isHosting`: see `Standby`. */
  standBy(isHosting: boolean): void {
    this.#standby = isHosting ? 'Hosting' : 'NotHosting'
  }

  get isOnStandby(): boolean {
    return this.#standby !== undefined
  }

  endStandby(): void {
    this.#standby = undefined
  }

  /** Regions on standby may leave the shards to this one. */
  get isReadyHost(): boolean {
    const isStaying = this.#hosting === 'Open' && !this.#isLeaving
    return isStaying && this.#standby === undefined && this.#takesShards
  }

  get #takesShards(): boolean {
    const canHost = this.#settings.isHosting && this.#getsLeases && this.#hasMemory
    return canHost && this.#standby !== 'NotHosting'
  }

  /** A shard has an owner, as far as this region has heard. */
  get knowsOwner(): boolean {
    return this.#hosted.size > 0 || this.#homes.size > 0
  }

  /** On standby beside a ready host: asks for a handoff of the shards that are here. To be repeated. */
  giveBackShards(): readonly RegionEffect[] {
    if (this.#standby !== 'NotHosting' || this.#hosted.size === 0) return []
    const epoch = Math.max(...Array.from(this.#hosted.values(), (hosted) => hosted.epoch))
    return [handOffRequest(this.hostedShards, epoch)]
  }

  /** The node leaves: the coordinator is told to move everything away. */
  leave(): void {
    this.#isLeaving = true
  }

  /** Ends all entities at once and hosts nothing until `resumeHosting`: others may be about to start them. */
  pauseHosting(): readonly RegionEffect[] {
    if (this.#hosting === 'Open') this.#hosting = 'Paused'
    return this.#stopAll()
  }

  resumeHosting(): void {
    if (this.#hosting === 'Paused') this.#hosting = 'Open'
  }

  /** Ends all entities, for good; at once if `isHard`. Messages for entities elsewhere still find their way. */
  endHosting(isHard = true): readonly RegionEffect[] {
    this.#hosting = 'Over'
    return this.#stopAll(isHard)
  }

  #stopAll(isHard = true): readonly RegionEffect[] {
    return [...this.#hosted].flatMap(([shard, hosted]) => this.#stop(shard, hosted, isHard))
  }

  // ---- to be said now and again ----

  /** What to say to a coordinator until it answers. `term`: the highest heard of. */
  register(term: number): { readonly type: 'Register' } & Registration {
    const hosted = new Map<ShardId, number>()
    for (const [shard, { epoch }] of this.#hosted) hosted.set(shard, epoch)
    const { shards } = this.#settings
    const isHosting = this.#takesShards
    return { type: 'Register', shards, hosted, isHosting, isLeaving: this.#isLeaving, term }
  }

  /** Asks again for every shard that messages wait for. */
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

/** Has the coordinator hand off those of `shards` whose owner began in `epoch` or before. No reply is awaited. */
function handOffRequest(shards: readonly ShardId[], epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'StopShards', request: 0, shards, epoch } }
}

function stopped(shard: ShardId, epoch: number): RegionEffect {
  return { type: 'ToCoordinator', message: { type: 'ShardStopped', shard, epoch } }
}
