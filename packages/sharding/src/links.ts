import { failAsk, RateLimitedLog, type SystemCore, withTrace } from '@troupe/actor/spi'
import type { Cluster, UniqueAddress } from '@troupe/cluster'
import { DeadRef, PacedSender, type Protocol } from '@troupe/cluster/spi'
import { entityPath } from './entity-ref.ts'
import type {
  CoordinatorMessage,
  Envelope,
  HandOffMessage,
  RegionMessage,
  RegionTraffic,
} from './messages.ts'
import type { StatsMessage } from './metrics.ts'
import { type ShardingProtocols, STANDBY_ROUND, statsProtocol } from './protocol.ts'
import { CarriedTimer } from './region/carried-timer.ts'

type Handler<T> = (from: UniqueAddress, message: T) => void

/**
 * Carries messages between one entity type's regions and coordinators. Messages to this node bypass the network.
 * Delivery is best effort, so senders that need a reply must retry.
 */
export class ShardingLinks {
  readonly #cluster: Cluster
  readonly #log: RateLimitedLog
  readonly #typeName: string
  readonly #protocols: ShardingProtocols
  /** The stats actor's protocol, which also carries the replies to `askIfReady`. */
  readonly statsProtocol: Protocol<StatsMessage>
  /** The number of dropped entity messages, by reason. */
  readonly droppedByReason: Map<string, number> = new Map()
  /** The `queueForPeer` messages waiting for room on a link, by the peer's uid. */
  readonly #sendQueues = new Map<string, PacedSender<RegionTraffic>>()
  #flushedListener: (() => void) | undefined
  #lostTimerCount = 0
  #misplacedCount = 0
  #unroutableCount = 0
  #localCoordinator: Handler<RegionMessage> | undefined
  #localRegion: Handler<CoordinatorMessage> | undefined

  constructor(cluster: Cluster, typeName: string, protocols: ShardingProtocols) {
    this.#cluster = cluster
    this.#log = new RateLimitedLog(cluster.system.log, cluster.system.platform.clock)
    this.#typeName = typeName
    this.statsProtocol = statsProtocol(typeName)
    const lostAs: Protocol<RegionTraffic>['lostAs'] = (traffic) => {
      if (traffic.type === 'Envelope' && traffic.message instanceof CarriedTimer) {
        this.warnOfLostTimer(traffic.entityId, traffic.message.key, 'NotSent')
      }
      return protocols.envelopes.lostAs?.(traffic)
    }
    this.#protocols = { ...protocols, envelopes: { ...protocols.envelopes, lostAs } }
  }

  onRegionMessage(handle: Handler<RegionMessage>): void {
    this.#localCoordinator = handle
    this.#cluster.remoting.register(this.#protocols.toCoordinator, handle)
  }

  onCoordinatorMessage(handle: Handler<CoordinatorMessage>): void {
    this.#localRegion = handle
    this.#cluster.remoting.register(this.#protocols.toRegion, handle)
  }

  onRegionTraffic(handle: Handler<RegionTraffic>): void {
    this.#cluster.remoting.register(this.#protocols.envelopes, handle)
  }

  onHandOff(handle: Handler<HandOffMessage>): void {
    this.#cluster.remoting.register(this.#protocols.handOff, handle)
  }

  /** `handle` is called whenever the backlog for a peer has been sent. */
  onFlushed(handle: () => void): void {
    this.#flushedListener = handle
  }

  sendHandOff(node: UniqueAddress, message: HandOffMessage): void {
    this.#cluster.remoting.post(node, this.#protocols.handOff, message)
  }

  askIfReady(node: UniqueAddress): void {
    const { remoting } = this.#cluster
    remoting.post(node, this.statsProtocol, { type: 'AskStats', round: STANDBY_ROUND })
  }

  sendToCoordinator(node: UniqueAddress, message: RegionMessage): void {
    this.#send(node, this.#protocols.toCoordinator, message, this.#localCoordinator)
  }

  sendToRegion(node: UniqueAddress, message: CoordinatorMessage): void {
    this.#send(node, this.#protocols.toRegion, message, this.#localRegion)
  }

  #send<T>(
    node: UniqueAddress,
    protocol: Protocol<T>,
    message: T,
    own: Handler<T> | undefined,
  ): void {
    if (node.uid === this.#cluster.self.uid) own?.(node, message)
    else this.#cluster.remoting.post(node, protocol, message)
  }

  /** Sends to another node's region immediately. Check `hasQueueFor` first, or the message may overtake queued ones. */
  sendToPeer(node: UniqueAddress, traffic: RegionTraffic): void {
    const { remoting, system } = this.#cluster
    const { envelopes } = this.#protocols
    if (traffic.type !== 'Envelope' || (system as SystemCore).tap === null) {
      remoting.post(node, envelopes, traffic)
    } else withTrace(system, traffic.carried, () => remoting.post(node, envelopes, traffic))
  }

  /** Sends to the region of another node in order, waiting for room on the link. */
  queueForPeer(node: UniqueAddress, traffic: RegionTraffic): void {
    const { remoting, system } = this.#cluster
    const backlog =
      this.#sendQueues.get(node.uid) ??
      new PacedSender<RegionTraffic>(system, {
        hasRoom: () => remoting.hasRoom(node.address, this.#protocols.envelopes.stream),
        send: (each) => this.sendToPeer(node, each),
        drained: () => {
          this.#sendQueues.delete(node.uid)
          this.#flushedListener?.()
        },
      })
    backlog.send(traffic)
    if (backlog.size > 0) this.#sendQueues.set(node.uid, backlog)
  }

  hasQueueFor({ uid }: UniqueAddress): boolean {
    return this.#sendQueues.size > 0 && this.#sendQueues.has(uid)
  }

  get queuedCount(): number {
    let size = 0
    for (const backlog of this.#sendQueues.values()) size += backlog.size
    return size
  }

  /** Drops the messages queued for `node`, or by default for all nodes. */
  dropQueued(reason: string, node?: UniqueAddress): void {
    for (const [uid, backlog] of this.#sendQueues) {
      if (node !== undefined && node.uid !== uid) continue
      this.#sendQueues.delete(uid)
      for (const each of backlog.takeAll()) if (each.type === 'Envelope') this.drop(each, reason)
    }
  }

  /** Drops a message because `shardBy` threw for its entity. */
  dropUnroutable(entityId: string, message: unknown, err: unknown): void {
    const path = entityPath(this.#typeName, entityId)
    const cause = err instanceof Error ? `: ${err.message}` : ''
    failAsk(message, { code: 'INVALID_ENTITY_ID', message: `shardBy failed for ${path}${cause}` })
    this.drop({ entityId, message }, 'ShardByFailed')
    const count = ++this.#unroutableCount
    this.#log.error(
      { entityType: this.#typeName, entity: entityId, err, count },
      'shardBy failed; the message is dropped. Make it return a string for every entity id',
    )
  }

  /** Warns that `from` maps an entity to a different shard than this node does. */
  warnOfShardMismatch(from: UniqueAddress, entity: string): void {
    const count = ++this.#misplacedCount
    const fields = { entityType: this.#typeName, node: from.address, entity, count }
    this.#log.warn(
      fields,
      'another node mapped an entity to a different shard, so it may run twice. Use the same shardBy and spread on all nodes',
    )
  }

  warnOfLostTimer(entity: string, key: string, reason: string): void {
    this.#log.warn(
      { entityType: this.#typeName, entity, timers: [key], reason, count: ++this.#lostTimerCount },
      'entity stopped with pending timers, which will not fire. Store deadlines that must not be lost',
    )
  }

  /** Reports an undeliverable message as a dead letter, or logs a lost timer. */
  drop({ entityId, message }: Pick<Envelope, 'entityId' | 'message'>, reason: string): void {
    if (message instanceof CarriedTimer) return this.warnOfLostTimer(entityId, message.key, reason)
    const { system } = this.#cluster
    const recipient = new DeadRef(system, entityPath(this.#typeName, entityId))
    this.droppedByReason.set(reason, (this.droppedByReason.get(reason) ?? 0) + 1)
    system.deadLetters.drop(message, recipient, reason)
  }
}
