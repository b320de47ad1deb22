import { bindToAsyncContext, estimateBytes, WaitingBytes, type SystemCore } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import { DeadRef } from '@troupe/cluster/spi'
import { entityPath, type EntityRoutes } from '../entity-ref.ts'
import { AskTracker } from './ask-tracker.ts'
import { CarriedTimer } from './carried-timer.ts'
import type { Entity } from './entities.ts'
import type { EntityHost } from './entity-host.ts'
import type { Environment } from '../environment.ts'
import type { Envelope, RegionEffect, RegionTraffic } from '../messages.ts'
import { estimateEnvelopeBytes } from './parked-work.ts'
import type { Region } from './region.ts'
import { type ShardId, tryShardOf } from '../shard-id.ts'

/** An entity message that the region actor must route. `from` is set if it came from another node. */
export interface Route {
  readonly type: 'Route'
  readonly envelope: Envelope
  readonly from: UniqueAddress | undefined
  /** What it counts against `WaitingBytes` while it is in the region's mailbox. */
  readonly bytes: number
}

/** The part of `EntityHost` that the router uses for local delivery. */
export type Recipients = Pick<
  EntityHost<never>,
  | 'deliver'
  | 'isRunning'
  | 'getRunning'
  | 'tell'
  | 'mustBuffer'
  | 'awaitsRestart'
  | 'parkedCount'
  | 'backlogBytes'
  | 'stopAll'
  | 'entityCounts'
  | 'routes'
>

/**
 * Routes messages to entities.
 *
 * A message for a running local entity bypasses the region's mailbox. So does a local sender's message for a known
 * remote owner, unless others are waiting for that link. Any other becomes a `Route` command to the region. While a
 * shard has such commands queued, its later messages queue behind them, which preserves order.
 *
 * After `close`, all messages are dropped with the given reason.
 */
export class EnvelopeRouter implements EntityRoutes {
  readonly #env: Environment
  readonly #region: Region
  readonly #askTracker: AskTracker
  readonly #sendToRegion: (route: Route) => void
  /** The number of `Route` commands in the region's mailbox, by shard. */
  readonly #queuedByShard: Int32Array
  /** Their number in all shards, and the sum of their `bytes`. */
  #queuedCount = 0
  #queuedBytes = 0
  #entities: Recipients | undefined
  /** Room beyond `bufferMax` for messages that a mailbox or the buffer of another node has already accepted. */
  extraCapacity = 0
  #closeReason: string | undefined
  readonly #waitingBytes: WaitingBytes
  /** A moving average of the estimated sizes of the messages that had to wait. */
  #meanBytes = 0
  readonly #bufferedBytes = (): number =>
    this.#queuedBytes + this.#meanBytes * this.bufferedCount + (this.#entities?.backlogBytes ?? 0)

  constructor(env: Environment, region: Region, tellRegion: (route: Route) => void) {
    this.#env = env
    this.#region = region
    this.#askTracker = AskTracker.get(env.cluster.system)
    this.#sendToRegion = tellRegion
    this.#queuedByShard = new Int32Array(env.settings.shards)
    this.#waitingBytes = env.cluster.system.extension(WaitingBytes.extension)
    this.#waitingBytes.buffers.add(this.#bufferedBytes)
  }

  /** Enables local delivery, once the region actor has started. */
  open(entities: Recipients): void {
    this.#entities = entities
    entities.routes = this
  }

  get entities(): Recipients | undefined {
    return this.#entities
  }

  get hasQueuedRoutes(): boolean {
    return this.#queuedByShard.some((count) => count > 0)
  }

  get isClosed(): boolean {
    return this.#closeReason !== undefined
  }

  /** The number of messages waiting for a shard owner, for room on a link, or for an entity's next incarnation. */
  get bufferedCount(): number {
    const forEntities = this.#entities?.entityCounts.bufferedCount ?? 0
    return this.#region.bufferedCount + this.#env.links.queuedCount + forEntities
  }

  /** Routes a message from a local `EntityRef`; see `EntityRoutes`. */
  route(entityId: string, message: unknown, last?: Entity): Entity | undefined {
    const entity = this.#tryFastPath(entityId, message, last)
    if (entity !== undefined) return entity
    const { links, type, settings } = this.#env
    let shard: ShardId
    try {
      shard = type.shardOf(entityId, settings.shards)
    } catch (error) {
      links.dropUnroutable(entityId, message, error)
      return undefined
    }
    const carried = this.#captureTrace(entityId, message)
    const where = this.#mayBypassMailbox(shard) ? this.#region.destination(shard) : 'Keep'
    if (where === 'Here' || where === 'Keep' || links.hasQueueFor(where)) {
      const ask = this.#askTracker.originOf(message)
      this.#enqueue({ shard, entityId, message, carried, ask }, undefined)
    } else links.sendToPeer(where, { type: 'Envelope', shard, entityId, message, carried })
    return undefined
  }

  nodeOf(entityId: string): UniqueAddress | undefined {
    const { type, settings } = this.#env
    const shard = tryShardOf(type, entityId, settings.shards)
    const where = shard === undefined ? undefined : this.#region.destination(shard)
    return typeof where === 'string' ? undefined : where
  }

  /** Captures the trace of the code that is sending `message`. */
  #captureTrace(entityId: string, message: unknown): unknown {
    const system = this.#env.cluster.system as SystemCore
    return system.tap?.contextForMessage(
      new DeadRef(system, entityPath(this.#env.type.name, entityId)),
      message,
    )
  }

  /** Routes a message from another node's region. */
  routeFromPeer(
    from: UniqueAddress,
    { shard, entityId, message }: RegionTraffic & { readonly type: 'Envelope' },
  ): void {
    const isTimer = message instanceof CarriedTimer
    if (!isTimer && this.#tryFastPath(entityId, message, undefined) !== undefined) return
    const { links, type, settings } = this.#env
    if (tryShardOf(type, entityId, settings.shards) !== shard)
      links.warnOfShardMismatch(from, entityId)
    const carried = this.#captureTrace(entityId, message)
    const ask = this.#askTracker.originOf(message)
    this.#enqueue({ shard, entityId, message, carried, ask }, from)
  }

  /**
   * Tries the fast path: delivers directly to a running local entity, without looking up its shard. `last` is the
   * entity that got this id's previous message.
   */
  #tryFastPath(entityId: string, message: unknown, last: Entity | undefined): Entity | undefined {
    const entities = this.#entities
    if (entities === undefined) return undefined
    const isLast = last !== undefined && entities.isRunning(last)
    const entity = isLast ? last : entities.getRunning(entityId)
    if (entity === undefined || !this.#mayBypassMailbox(entity.shard)) return undefined
    entities.tell(entity, message)
    return entity
  }

  /** Whether a message for `shard` can bypass the region's mailbox without overtaking others. */
  #mayBypassMailbox(shard: ShardId): boolean {
    return this.#queuedByShard[shard] === 0 && this.#closeReason === undefined
  }

  #enqueue(envelope: Envelope, from: UniqueAddress | undefined): void {
    if (this.#closeReason !== undefined) return this.#env.links.drop(envelope, this.#closeReason)
    const isWeighed = this.#queuedCount >= UNWEIGHED && this.#env.type.intake === undefined
    const bytes = isWeighed ? estimateEnvelopeBytes(envelope) : 0
    if (!this.#mayQueue(envelope, from, bytes)) return this.#env.links.drop(envelope, BUFFER_FULL)
    this.#queuedBytes += bytes
    this.#adjustQueuedCount(envelope.shard, 1)
    this.#sendToRegion({ type: 'Route', envelope, from, bytes })
  }

  /** Whether a message fits in the region's mailbox, which grows while senders are faster than the region. */
  #mayQueue({ shard }: Envelope, from: UniqueAddress | undefined, bytes: number): boolean {
    if (this.#queuedBytes < QUEUED_BYTES_EXEMPT || bytes === 0) return true
    // The shard's last owner has already accepted its backlog.
    if (from !== undefined && this.#region.awaitsBacklog(shard)) return true
    return this.#waitingBytes.admits(bytes)
  }

  #adjustQueuedCount(shard: ShardId, difference: number): void {
    this.#queuedByShard[shard] = (this.#queuedByShard[shard] ?? 0) + difference
    this.#queuedCount += difference
  }

  /** Handles a `Route` command in the region's turn. */
  onRouteCommand({ envelope, from, bytes }: Route): readonly RegionEffect[] {
    this.#queuedBytes -= bytes
    this.#adjustQueuedCount(envelope.shard, -1)
    const { type, cluster } = this.#env
    if (
      type.intake === undefined ||
      (cluster.system as SystemCore).observer?.handling === undefined
    )
      return this.dispatch(envelope, from)
    // An intake runs queries at delivery, which for a buffered message is in the turn of another one.
    return this.dispatch(
      { ...envelope, inContext: bindToAsyncContext((run: () => void) => run()) },
      from,
    )
  }

  /** Delivers, forwards, buffers or drops a message, in the region's turn. */
  dispatch(envelope: Envelope, from: UniqueAddress | undefined): readonly RegionEffect[] {
    const { links } = this.#env
    if (this.#closeReason !== undefined) {
      links.drop(envelope, this.#closeReason)
      return []
    }
    const { shard, entityId } = envelope
    const where = this.#region.destination(shard)
    if (where === 'Here') {
      const isFull = this.#entities?.mustBuffer(entityId)
        ? this.#isBufferFull(envelope)
        : this.#entities?.awaitsRestart(envelope) === true && !this.#fitsHeap(envelope)
      if (isFull) links.drop(envelope, BUFFER_FULL)
      else this.deliver(envelope)
      return []
    }
    const mayForward = where !== 'Keep' && from === undefined
    if (mayForward && !(links.hasQueueFor(where) && this.#isBufferFull(envelope)))
      return [{ type: 'Forward', to: where, envelope }]
    if (from !== undefined && this.#region.awaitsBacklog(shard)) {
      this.extraCapacity++
      return this.#region.buffer(envelope, from)
    }
    // Buffer the message until the coordinator names the owner. Forwarding another node's message by this node's cached
    // owner could create a loop.
    if (!this.#isBufferFull(envelope)) return this.#region.buffer(envelope, from)
    links.drop(envelope, BUFFER_FULL)
    return []
  }

  #isBufferFull(envelope: Envelope): boolean {
    const countMax = this.#env.settings.bufferMax + this.extraCapacity
    return this.bufferedCount >= countMax || !this.#fitsHeap(envelope)
  }

  #fitsHeap({ message }: Envelope): boolean {
    // The callers of a type with an intake keep their calls, and count them in a budget of their own.
    if (this.#waitingCount < UNWEIGHED || this.#env.type.intake !== undefined) return true
    const bytes = estimateBytes(message)
    this.#meanBytes += (bytes - this.#meanBytes) / 16
    return this.#waitingBytes.admits(bytes)
  }

  get #waitingCount(): number {
    return this.bufferedCount + (this.#entities?.parkedCount ?? 0)
  }

  deliver(envelope: Envelope): void {
    this.#entities?.deliver(envelope, this.#region.epochOf(envelope.shard) ?? 0)
  }

  /** Stops all entities, and drops all buffered and future messages. */
  close(reason: string): void {
    if (this.#closeReason !== undefined) return
    this.#closeReason = reason
    this.#waitingBytes.buffers.delete(this.#bufferedBytes)
    this.#env.links.dropQueued(reason)
    const waiting = this.#entities?.stopAll() ?? []
    for (const envelope of [...waiting, ...this.#region.takeAllBuffered()]) {
      this.#env.links.drop(envelope, reason)
    }
  }
}

const BUFFER_FULL = 'ShardBufferFull'
/** A type with fewer waiting messages is never refused for those of others. */
const UNWEIGHED = 32
/** The region's mailbox always takes this much, so that a healthy type loses no burst to the backlog of another. */
const QUEUED_BYTES_EXEMPT = 4 * 1_024 * 1_024
