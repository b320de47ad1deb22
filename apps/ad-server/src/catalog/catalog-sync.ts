import { type CallOptions, type Client, UserError } from 'troupe'
import { type ActorRef, type ActorSystem, Behaviors, retry } from 'troupe/actor'
import type { Cluster } from 'troupe/cluster'
import {
  type DistributedData,
  LWWMapKey,
  readMajority,
  writeAll,
  writeLocal,
  writeMajority,
} from 'troupe/replicator'
import type { Scenario } from '../scenario.ts'
import type { FlatIndex } from '../serve-index/flat-index.ts'
import { defaultRemoveRetrySettings } from '../serve-index/remove-retry.ts'
import type { RemoveReply, ServeIndexCommand } from '../serve-index/serve-index-actor.ts'
import { type catalogEntity, pack, type Snapshot, unpack } from './catalog-entity.ts'
import type { Catalog } from './catalog.ts'
import { applyTakedown, type Change, itemOf, validated } from './changes.ts'

type CatalogClient = Client<{ catalog: typeof catalogEntity }>['catalog']

interface SyncedNode {
  readonly name: string
  readonly system: ActorSystem
  readonly cluster: Cluster
  readonly data: DistributedData
  readonly catalog: Catalog
  readonly flat: FlatIndex
  readonly index: ActorRef<ServeIndexCommand>
  readonly isReady: boolean
  load(scenario: Scenario): void
  isMember(uid: string): boolean
}

/** What one node holds. */
interface NodeCopy {
  readonly name: string
  readonly revision: number
  readonly pendingTakedowns: number
  /** Entries in its ServeIndex, by `advertiser|campaign`. */
  readonly entries: Readonly<Record<string, number>>
}

/** Takedowns that the catalog entity may not have yet, by id. Durable, so that they outlive a downed node. */
const Takedowns = LWWMapKey.create<string, Change>('takedowns')
/** By node uid. A higher revision here tells the other nodes to fetch the catalog. */
const Copies = LWWMapKey.create<string, NodeCopy>('node-copies')

/**
 * Keeps this node's catalog equal to the stored one, less all pending takedowns.
 *
 * An ordinary change needs the catalog entity. A takedown does not: it is written to replicated data,
 * takes effect on each node that it reaches, and is handed to the entity when that is reachable.
 */
export class CatalogSync {
  /** Without the pending takedowns. */
  #stored: Scenario = validated({})
  #revision = -1
  #applied = new Set<string>()
  readonly #pending = new Map<string, Change>()
  readonly #node: SyncedNode
  #client: CatalogClient | undefined
  #isFetching = false
  #fetchedAt = 0
  #announced = ''

  constructor(node: SyncedNode) {
    this.#node = node
  }

  /** The catalog that this node serves from. */
  get current(): Scenario {
    return this.#node.catalog.scenario ?? this.#stored
  }

  get copies() {
    const { members, unreachable } = this.#node.cluster.state
    return members
      .flatMap(({ node: { uid } }) => {
        const copy = this.#node.data.read(Copies)?.get(uid)
        return copy
          ? { ...copy, isReachable: !unreachable.some(({ node }) => node.uid === uid) }
          : []
      })
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
  }

  start(client: CatalogClient): void {
    const { data, system } = this.#node
    this.#client = client
    data.subscribe(Takedowns, () => this.#readTakedowns())
    data.subscribe(Copies, () => this.#fetchIfBehind())
    const timer = Behaviors.setup<'Tick'>((context) => {
      context.timers.startTimerWithFixedDelay('tick', 'Tick', 500)
      return Behaviors.receive(() => {
        this.#fetchIfBehind()
        void this.#announce()
        return Behaviors.same
      })
    })
    system.systemActorOf(timer, 'catalog-sync')
  }

  async import(file: Scenario, timeout: CallOptions['timeout'] = CALL_MS): Promise<void> {
    await this.#committed(await this.#entity(timeout).import(pack(file)))
  }

  async change(change: Change): Promise<void> {
    // A majority read finds every confirmed takedown, which must be applied first.
    await this.#node.data.get(Takedowns, { consistency: readMajority({ timeoutMs: 800 }) })
    this.#readTakedowns()
    await this.#committed(await this.#entity(CALL_MS).update(this.#pending, change))
  }

  /** Pauses or removes an item. Throws UNCONFIRMED unless a majority of the nodes has stopped serving it. */
  async takeDown(takedown: Change): Promise<void> {
    const { data, index, system } = this.#node
    const { timeoutMs, retriesMax, pauseMs } = defaultRemoveRetrySettings
    itemOf(this.#stored, takedown)
    if (this.#pending.size >= PENDING_MAX)
      throw new UserError('BUSY', `${PENDING_MAX} takedowns are waiting for the store; retry later`)
    const id = system.platform.random.id()
    this.#pending.set(id, takedown)
    this.#load()
    const write = async (): Promise<void> => {
      const consistency = writeMajority({ timeoutMs })
      const { type } = await data.update(Takedowns, (map) => map.put(id, takedown), { consistency })
      if (type !== 'UpdateSuccess') throw new UserError('UNCONFIRMED', UNCONFIRMED)
    }
    // The first write is the fence that stops the ads. The second clears them out of the index.
    await Promise.all([
      retry(system, write, {
        attempts: 1 + retriesMax,
        minMs: pauseMs,
        maxMs: pauseMs,
        randomFactor: 0,
      }),
      index.ask<RemoveReply>((replyTo) => ({ type: 'Remove', scope: {}, replyTo }), {
        timeoutMs: CALL_MS,
      }),
    ])
    await this.pull(1_000).catch(() => {})
  }

  /** Catches up with changes made through other nodes, if the catalog entity is reachable. */
  async refresh(): Promise<void> {
    if (this.#isBehind()) await this.pull(1_000).catch(() => {})
  }

  /** Hands over the pending takedowns, and takes the latest catalog. */
  async pull(timeout: CallOptions['timeout']): Promise<void> {
    this.#adopt(await this.#entity(timeout).update(this.#pending))
    void this.#announce()
  }

  #entity(timeout: CallOptions['timeout']): ReturnType<CatalogClient> {
    return (this.#client as CatalogClient)('main', { timeout })
  }

  #isBehind(): boolean {
    return this.#revision < 0 || this.copies.some(({ revision }) => revision > this.#revision)
  }

  #fetchIfBehind(): void {
    const now = this.#node.system.platform.clock.monotonicMs()
    // Polling covers a node that crashed between a change and its announcement.
    const isDue = this.#isBehind() || this.#pending.size > 0 || now - this.#fetchedAt > POLL_MS
    if (!isDue || this.#isFetching || this.#node.system.coordinatedShutdown.reason) return
    this.#isFetching = true
    this.#fetchedAt = now
    void this.pull('60s')
      .catch((err: unknown) =>
        this.#node.system.log.warn({ err }, 'cannot fetch the catalog; serving from the last copy'),
      )
      .finally(() => (this.#isFetching = false))
  }

  /** Waits briefly for all nodes, so that the caller's next request sees the change on any of them. */
  async #committed(snapshot: Snapshot): Promise<void> {
    this.#adopt(snapshot)
    await this.#announce(writeAll({ timeoutMs: 800 }))
  }

  #adopt({ revision, catalog, takedowns }: Snapshot): void {
    if (revision <= this.#revision) return
    this.#revision = revision
    this.#stored = unpack(catalog)
    this.#applied = new Set(takedowns)
    for (const id of takedowns) this.#pending.delete(id)
    this.#load()
  }

  /** A takedown stays pending here until this node has a catalog that includes it. */
  #readTakedowns(): void {
    const before = this.#pending.size
    for (const [id, takedown] of this.#node.data.read(Takedowns)?.entries() ?? [])
      if (!this.#applied.has(id)) this.#pending.set(id, takedown)
    if (this.#pending.size > before) this.#load()
  }

  #load(): void {
    if (this.#revision < 0) return
    const catalog = this.#pending.size > 0 ? structuredClone(this.#stored) : this.#stored
    for (const takedown of this.#pending.values()) applyTakedown(catalog, takedown)
    this.#node.load(catalog)
  }

  async #announce(consistency = writeLocal): Promise<void> {
    const { catalog, cluster, data, flat } = this.#node
    if (!this.#node.isReady) return
    this.#forgetFinished()
    const entries: Record<string, number> = {}
    for (const site of catalog.siteIds)
      for (const [id, count] of flat.campaignsOf(site)) entries[id] = (entries[id] ?? 0) + count
    const copy = {
      name: this.#node.name,
      revision: this.#revision,
      pendingTakedowns: this.#pending.size,
      entries,
    }
    const { uid } = cluster.self
    const text = JSON.stringify(copy)
    if (consistency === writeLocal && text === this.#announced && data.read(Copies)?.has(uid))
      return
    this.#announced = text
    await data.update(
      Copies,
      (map) => {
        for (const other of Array.from(map.keys()))
          if (!this.#node.isMember(other)) map.remove(other)
        map.put(uid, copy)
      },
      { consistency },
    )
  }

  /** A takedown has done its work when every member has a catalog that includes it. */
  #forgetFinished(): void {
    const { cluster, data } = this.#node
    const finished = [...(data.read(Takedowns)?.keys() ?? [])].filter((id) => this.#applied.has(id))
    const current = this.copies.filter(({ revision }) => revision >= this.#revision)
    if (finished.length > 0 && current.length === cluster.state.members.length)
      void data.update(Takedowns, (map) => finished.forEach((id) => map.remove(id)))
  }
}

const CALL_MS = 10_000
const POLL_MS = 30_000
const PENDING_MAX = 500
const UNCONFIRMED =
  'the takedown is unconfirmed: this node has applied it, but a majority of the nodes did not acknowledge it. It completes when they are reachable again; repeat the request to confirm it'
