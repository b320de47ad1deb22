import type { ActorContext } from '@troupe/actor'
import type { UniqueAddress } from '@troupe/cluster'
import type { Environment } from '../environment.ts'
import type { Envelope, SendAsks } from '../messages.ts'
import { BUSY_IDS_MAX } from '../protocol.ts'
import type { ShardId } from '../shard-id.ts'
import { AskTracker } from './ask-tracker.ts'
import type { BacklogTransfers } from './backlog-transfers.ts'
import type { Termination, EntityHost } from './entity-host.ts'
import type { EnvelopeRouter } from './envelope-router.ts'
import { admissionFilter, HandOffAsks } from './hand-off-asks.ts'
import type { BufferFilter, Region } from './region.ts'

/** The parts of the region actor that a handoff works with. */
interface RegionParts<M> {
  readonly context: ActorContext<{ readonly type: 'StoppingTick' }>
  readonly env: Environment<M>
  readonly region: Region
  readonly router: EnvelopeRouter
  readonly entities: EntityHost<M>
  readonly backlogs: BacklogTransfers
  readonly onStopped: (shard: ShardId) => void
}

/**
 * Hands off this node's shards. A handoff has five steps, of which this class runs 2 to 4:
 *
 * 1. The coordinator sends `BeginHandOff` (`coordinator/shard-moves.ts`). Every `Region` buffers the shard's messages
 *    from then on, and sends the owner a `Drained` marker. When all have arrived, the coordinator sends `HandOff`.
 * 2. `stopShard` lets each entity finish the work that it has accepted (`GracefulStop`).
 * 3. Meanwhile, buffered asks that those entities may await are served here (`HandOffAsks`).
 * 4. `#completeIfEmpty` announces the unhandled messages (`BacklogTransfers`), and the region reports `ShardStopped`.
 * 5. The coordinator names the new owner, which delivers that backlog first, and then the buffered messages.
 *
 * A shard that stops for another reason, such as a lost lease, takes steps 2 and 4 without serving or announcing.
 */
export class HandOffs<M> {
  readonly #regionParts: RegionParts<M>
  readonly #asks: HandOffAsks
  #isPollScheduled = false
  #lastPollAt = -Infinity
  /** The remaining retry ticks for which `AskTracker` stays on for another node's handoff. */
  #askTrackingTicksLeft = 0

  constructor(parts: RegionParts<M>) {
    this.#regionParts = parts
    this.#asks = new HandOffAsks(parts.env.settings.handOffTimeoutMs, parts.env.finishing?.extraMs)
  }

  stopShard(shard: ShardId, isHard: boolean): void {
    const { region, entities } = this.#regionParts
    // Outside a handoff another node may own the shard already, so nothing more is served here.
    const isHandOff = !isHard && region.isMoving(shard, region.epochOf(shard))
    if (isHandOff) this.#asks.begin(shard, this.#now())
    else this.#asks.end(shard)
    entities.stopShard(shard, isHard)
    this.#completeIfEmpty(shard)
  }

  /** Handles the termination of an entity in a stopping shard. */
  onEntityTerminated({ shard, waiting, isForced }: Termination): void {
    const { region, entities } = this.#regionParts
    const [first, ...others] = waiting
    const epoch = region.epochOf(shard)
    if (first !== undefined && epoch !== undefined && !isForced)
      return entities.startTemporarily([first, ...others], epoch)
    region.prependToBuffer(shard, waiting)
    this.#completeIfEmpty(shard)
  }

  /** Rechecks whether a stopping shard has finished, since it may have been waiting for a write or a peer. */
  completeIfStopped(shard: ShardId): void {
    const { region, router } = this.#regionParts
    if (region.isStopping(shard) && !router.isClosed) this.#completeIfEmpty(shard)
  }

  #completeIfEmpty(shard: ShardId): void {
    const { region, router, entities, backlogs, onStopped } = this.#regionParts
    if (entities.hasShard(shard) || this.#asks.awaitsPeers(shard, this.#now())) return
    const mustAnnounce = this.#asks.has(shard) && entities.hasParkedWork(shard)
    if (mustAnnounce && !backlogs.announce(shard, this.#now())) return
    backlogs.endAnnouncement(shard)
    this.#asks.end(shard)
    const backlog = entities.closeShard(shard)
    router.extraCapacity += backlog.length
    region.prependToBuffer(shard, backlog)
    onStopped(shard)
  }

  /** Sets a leaving node's deadlines; see `EntityHost.setLeaveDeadlines`. */
  setLeaveDeadlines(transferAt: number, deadline: number): void {
    this.#regionParts.entities.setLeaveDeadlines(transferAt, deadline)
    this.#asks.setLeaveDeadline(deadline)
  }

  // ---- polling the entities that are stopping, for any reason ----

  schedulePoll(): void {
    const { context, router, entities } = this.#regionParts
    if (this.#isPollScheduled || entities.stoppingCount === 0 || router.isClosed) return
    this.#isPollScheduled = true
    context.timers.startSingleTimer('stopping', { type: 'StoppingTick' }, STOPPING_POLL_MS)
  }

  onPollTick(): void {
    this.#isPollScheduled = false
    if (this.pollEntities()) for (const shard of this.#asks.shards) this.#serveLocalAsks(shard)
  }

  /**
   * Advances the entities' stops, or returns false if the last poll was too recent. A poll visits every stopping
   * entity. If each tick polled many of them, they would take quadratic time to stop.
   */
  pollEntities(): boolean {
    const [now, count] = [this.#now(), this.#regionParts.entities.stoppingCount]
    if (count > POLLED_PER_MS * STOPPING_POLL_MS && now - this.#lastPollAt < count / POLLED_PER_MS)
      return false
    this.#lastPollAt = now
    this.#regionParts.entities.pollStoppingEntities()
    return true
  }

  // ---- asks for shards that are being handed off ----

  #serveLocalAsks(shard: ShardId): void {
    const { region, entities } = this.#regionParts
    const blockers = entities.handOffBlockersOf(shard)
    const admission = this.#asks.selectAsksToServe(shard, [...blockers.values()], true, this.#now())
    if (admission.other || admission.stalled.length > 0)
      this.serveAsks(shard, admissionFilter(admission, blockers))
    if (admission.other) entities.serveParkedNestedCalls(shard, region.epochOf(shard) ?? 0)
  }

  /** Serves the selected buffered asks: by default, those that stopping entities are known to await. */
  serveAsks(shard: ShardId, isSelected: BufferFilter = isAwaitedAsk): void {
    const { region, entities } = this.#regionParts
    const epoch = region.epochOf(shard)
    if (epoch === undefined || !this.#asks.has(shard)) return
    entities.serveWhileStopping(region.takeFromBuffer(shard, isSelected), shard, epoch)
  }

  onAsksBuffered(peer: UniqueAddress, shard: ShardId, epoch: number): void {
    const { env, region, entities } = this.#regionParts
    const blockers = entities.handOffBlockersOf(shard)
    if (!this.#asks.has(shard) || region.epochOf(shard) !== epoch || blockers.size === 0) return
    const now = this.#now()
    const admission = this.#asks.selectAsksToServe(shard, [...blockers.values()], false, now)
    const busy = [...blockers.keys()].slice(0, BUSY_IDS_MAX)
    this.#asks.onAsksRequested(shard, peer, now)
    env.links.sendHandOff(peer, { type: 'SendAsks', shard, epoch, admission, busy })
  }

  onSendAsks(from: UniqueAddress, { shard, epoch, admission, busy }: SendAsks): void {
    const { env, region } = this.#regionParts
    if (!region.isMoving(shard, epoch)) return
    if (admission.other) this.trackAsksFor(TRACKING_TICKS)
    for (const envelope of region.takeFromBuffer(shard, admissionFilter(admission, new Set(busy))))
      env.links.queueForPeer(from, { type: 'Envelope', ...envelope })
    env.links.queueForPeer(from, { type: 'Drained', shard, epoch })
  }

  /** Serves the asks that `peer` has sent, if its `Drained` marker completes a `SendAsks`. */
  onDrained(shard: ShardId, peer: UniqueAddress): void {
    if (!this.#asks.onPeerDrained(shard, peer)) return
    this.serveAsks(shard, (_, from) => from?.uid === peer.uid)
    this.completeIfStopped(shard)
  }

  onRetryTick(): void {
    if (this.#askTrackingTicksLeft > 0) this.trackAsksFor(this.#askTrackingTicksLeft - 1)
  }

  trackAsksFor(ticks: number): void {
    this.#askTrackingTicksLeft = ticks
    AskTracker.get(this.#regionParts.context.system).setNeededBy(this, ticks > 0)
  }

  #now(): number {
    return this.#regionParts.context.system.platform.clock.monotonicMs()
  }
}

function isAwaitedAsk({ ask }: Envelope): boolean {
  return ask === 'Awaited'
}

export const STOPPING_POLL_MS = 20
const POLLED_PER_MS = 100
const TRACKING_TICKS = 5
