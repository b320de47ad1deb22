import type { ActorContext } from '@troupe/actor'
import type { Cluster, UniqueAddress } from '@troupe/cluster'
import { configDifferences, describeDifferences } from '@troupe/cluster/spi'
import type { DistributedData } from '@troupe/replicator'
import { guardedAllocation } from '../allocation/guarded-allocation.ts'
import type { AllocationStrategy, ShardAllocation } from '../allocation/shard-allocation.ts'
import { Coordinator } from './coordinator.ts'
import { hostsView, isForming, isMember, oldestHost } from '../hosting-members.ts'
import type { ShardingLinks } from '../links.ts'
import type { CoordinatorEffect, RegionMessage, RegisterMessage } from '../messages.ts'
import type { RemovedNodes } from './removed-nodes.ts'
import { defaultShardingSettings, movesAtOnce, type ShardingSettings } from '../settings.ts'
import type { ShardId } from '../shard-id.ts'
import type { HomesToStore, StoredHomes } from './stored-homes.ts'

export interface CoordinatorParts {
  readonly typeName: string
  readonly cluster: Cluster
  readonly data: DistributedData
  readonly links: ShardingLinks
  readonly settings: ShardingSettings
  /** Of the nodes that host. */
  readonly role: string | undefined
  /** Of the nodes that coordinate. */
  readonly coordinatorRole: string | undefined
  readonly allocation: AllocationStrategy
  /** How the type was started here: see `commonOptions`. */
  readonly options: ReadonlyMap<string, string>
  /** Every shard gets a home, also without messages. */
  readonly hostsAll: boolean
  /** Whether this node's region has had no reply from the node it takes for the coordinator. */
  readonly isUnanswered: () => boolean
  /** Is given what tells which shards wait how long, in milliseconds, until their removed node has stopped. */
  readonly started: (waiting: () => ReadonlyMap<ShardId, number>) => void
}

/** What it is time for, for the turn of the coordinator's actor. */
export interface Tick {
  readonly type: 'Tick'
}

/** What a region tells the one that coordinates, once it has registered. */
export type Request = Exclude<
  RegionMessage,
  { readonly type: 'Register' | 'TakeOver' | 'TookOver' }
>

/** A coordinator at work, from the beginning of its term to the end: gives the machine time and a network. */
export class ActingCoordinator {
  readonly #context: ActorContext<Tick>
  readonly #parts: CoordinatorParts
  readonly #store: (homes: readonly HomesToStore[]) => void
  readonly #coordinator: Coordinator

  constructor(
    context: ActorContext<Tick>,
    parts: CoordinatorParts,
    store: (homes: readonly HomesToStore[]) => void,
    { term, homes }: Pick<StoredHomes, 'term' | 'homes'>,
  ) {
    const { settings, typeName, hostsAll } = parts
    this.#context = context
    this.#parts = parts
    this.#store = store
    // A new type that the oldest node has not started: its region was awaited already, and will not register.
    const oldest = oldestHost(parts.cluster.state, parts.coordinatorRole)
    const isAdded = homes.size === 0 && oldest?.uid !== parts.cluster.self.uid
    const opensAt = this.#now() + settings.retryMs * (isAdded ? 0.5 : OPEN_AFTER_RETRIES)
    const rules = { ...settings, movesMax: movesAtOnce(settings) }
    const allocation = this.#allocation()
    // A longer rebalanceMs than the default asks for few moves, so it is not overridden.
    const isEager = homes.size === 0 && settings.rebalanceMs <= defaultShardingSettings.rebalanceMs
    const coldStartUntil = isEager ? this.#now() + COLD_START_MS : -Infinity
    const start = { term, opensAt, allocation, hostsAll, coldStartUntil }
    this.#coordinator = new Coordinator(homes, rules, start)
    context.log.info({ entityType: typeName, term, homes: homes.size }, 'coordinating shards')
  }

  #allocation(): ShardAllocation {
    const { allocation, typeName, cluster, settings } = this.#parts
    const { self } = this.#context
    return guardedAllocation(allocation, {
      system: cluster.system,
      typeName,
      shards: settings.shards,
      decided: () => self.tell({ type: 'Tick' }),
    })
  }

  /** Takes the members as they are now; some of those that were homes may be gone. */
  begin(removedNodes: RemovedNodes): void {
    const { state } = this.#parts.cluster
    this.hostsChanged()
    const now = this.#now()
    for (const node of this.#coordinator.homesWithout((each) => isMember(state, each))) {
      this.removed(node, removedNodes.stoppedAt(node, now))
    }
  }

  get isMoving(): boolean {
    return this.#coordinator.isMoving
  }

  /** Shards whose node was removed, and how many milliseconds they still wait. */
  get waiting(): ReadonlyMap<ShardId, number> {
    return this.#coordinator.waiting(this.#now())
  }

  knows(node: UniqueAddress): boolean {
    return this.#coordinator.knows(node)
  }

  isStaying(node: UniqueAddress): boolean {
    return this.#coordinator.isStaying(node)
  }

  // ---- what happens ----

  registered(from: UniqueAddress, message: RegisterMessage): void {
    if (!this.knows(from)) this.#compareOptions(from, message.options)
    this.#perform(this.#coordinator.registered(from, message, this.#now()))
  }

  #compareOptions({ address }: UniqueAddress, there: RegisterMessage['options']): void {
    const { options, typeName } = this.#parts
    const different = configDifferences(options, there)
    if (different.length === 0) return
    const fields = { entityType: typeName, node: address }
    this.#context.log.warn(
      { ...fields, differences: describeDifferences(different) },
      'a node started an entity type with different options; entities may be misplaced. Use the same options on all nodes',
    )
  }

  receive(from: UniqueAddress, message: Request): void {
    const coordinator = this.#coordinator
    switch (message.type) {
      case 'AskHome':
        this.#perform(coordinator.asked(from, message.shard))
        return
      case 'Drained':
        this.#perform(coordinator.drained(message.by, message.shard, message.epoch))
        return
      case 'ShardStopped':
        this.#perform(coordinator.stopped(from, message.shard, message.epoch))
        return
      case 'Leaving':
        this.#perform(coordinator.leaving(from, this.#now()))
        return
      case 'StopShards':
        this.#perform(coordinator.stopShards(from, message, this.#now()))
        return
      default:
        return message satisfies never
    }
  }

  removed(node: UniqueAddress, stoppedAt: number): void {
    this.#perform(this.#coordinator.removed(node, stoppedAt, this.#now()))
  }

  replaced(by: UniqueAddress): void {
    this.#perform(this.#coordinator.replaced(by, this.#now()))
  }

  hostsChanged(): void {
    const { cluster, role } = this.#parts
    const view = { ...hostsView(cluster.state, role), isForming: isForming(cluster) }
    this.#perform(this.#coordinator.hostsChanged(view, this.#now()))
  }

  tick(): void {
    this.#perform(this.#coordinator.tick(this.#now()))
  }

  rebalance(): void {
    this.#perform(this.#coordinator.rebalance(this.#now()))
  }

  written(homes: readonly HomesToStore[]): void {
    const now = this.#now()
    for (const { shard, home } of homes) {
      this.#perform(this.#coordinator.persisted(shard, home, now))
    }
  }

  // ---- what to do ----

  #perform(effects: readonly CoordinatorEffect[]): void {
    const homes: HomesToStore[] = []
    for (const effect of effects) {
      switch (effect.type) {
        case 'Send':
          this.#parts.links.toRegion(effect.to, effect.message)
          break
        case 'Persist':
          homes.push(effect)
          break
        case 'Log':
          this.#context.log.warn(this.#fieldsOf(effect), effect.phrase)
          break
        default:
          effect satisfies never
      }
    }
    this.#store(homes)
  }

  #fieldsOf({ fields, until }: CoordinatorEffect & { readonly type: 'Log' }): object {
    const all = { entityType: this.#parts.typeName, ...fields }
    if (until === undefined) return all
    const wallMs = this.#context.system.platform.clock.wallMs() + until - this.#now()
    return { ...all, until: new Date(wallMs).toISOString() }
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** How long a new coordinator waits for regions that do not register, in retries. */
const OPEN_AFTER_RETRIES = 3
/** How long after the first coordinator began a joining node counts as part of the cold start. */
const COLD_START_MS = 30_000
