import { UserError } from 'troupe'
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
import { type CatalogClient, CatalogStore, type Edit, type Version } from './catalog-store.ts'
import type { Catalog } from './catalog.ts'
import { applyChange, applyTakedown, type Change, itemOf, validated } from './changes.ts'
import { importEdit } from './imports.ts'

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

type Edited = Omit<Edit, 'takedowns'> | undefined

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
/** By node uid. */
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
  #store: CatalogStore | undefined
  /** The latest revision that the entity has reported. */
  #watched = 0
  #isWatching = false
  #isCatchingUp = false
  /** The file of this node's start, if it could not be imported then. */
  #unimported: Scenario | undefined
  #hasWarned = false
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
    this.#store = new CatalogStore(client, () => this.#in(0))
    data.subscribe(Takedowns, () => this.#readTakedowns())
    const timer = Behaviors.setup<'Tick'>((context) => {
      context.timers.startTimerWithFixedDelay('tick', 'Tick', 500)
      return Behaviors.receive(() => {
        if (!this.#isWatching) void this.#watch(client)
        this.#catchUp()
        void this.#announce()
        return Behaviors.same
      })
    })
    system.systemActorOf(timer, 'catalog-sync')
  }

  /** Loads the catalog when the node starts, with the changes of its file. */
  async open(file: Scenario | undefined, isRestart: boolean): Promise<void> {
    await this.#pull(START_MS)
    if (file === undefined) return
    if (this.#revision === 0) return await this.import(file, isRestart, START_MS)
    await this.import(file, isRestart, 3 * CALL_MS).catch((err: unknown) => {
      if (isRefusal(err)) throw err
      // During an upgrade from 0.2.0, the catalog cannot change until this node and the others have started.
      this.#node.system.log.warn(
        { err },
        'cannot import the catalog file yet; serving the stored catalog meanwhile',
      )
      this.#unimported = file
    })
  }

  /** Applies what has changed in a catalog file since the last import. */
  async import(file: Scenario, isRestart = false, timeoutMs = 3 * CALL_MS): Promise<void> {
    const { name: node, system } = this.#node
    const deadline = this.#in(timeoutMs)
    await this.#write(deadline, async (from) => {
      const previous = await (this.#store as CatalogStore).readImport(from.head, deadline)
      const edit = importEdit(from, previous, { file, node, isRestart })
      if (edit === 'Outdated') system.log.warn({}, OUTDATED)
      return typeof edit === 'string' ? undefined : edit
    })
    this.#unimported = undefined
  }

  async change(change: Change): Promise<void> {
    // A majority read finds every confirmed takedown, which must be applied first.
    await this.#node.data.get(Takedowns, { consistency: readMajority({ timeoutMs: 800 }) })
    this.#readTakedowns()
    await this.#write(
      this.#in(CALL_MS),
      ({ catalog }) => (applyChange(catalog, change), { catalog }),
    )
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
    const put = async (consistency: typeof writeLocal): Promise<boolean> =>
      (await data.update(Takedowns, (map) => map.put(id, takedown), { consistency })).type ===
      'UpdateSuccess'
    // A local write needs only the store, which tells the two causes of a failure apart.
    let isStored = false
    const write = async (): Promise<void> => {
      if (!isStored) void put(writeLocal).then((isDone) => (isStored ||= isDone))
      if (!(await put(writeMajority({ timeoutMs }))))
        throw new UserError('UNCONFIRMED', isStored ? NO_MAJORITY : NO_STORE)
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
    if (!this.#isCatchingUp) await this.#write(this.#in(1_000)).catch(() => {})
  }

  /** Catches up with changes made through other nodes, if the catalog entity is reachable. */
  async refresh(): Promise<void> {
    if (this.#isBehind()) await this.#pull(1_000).catch(() => {})
  }

  async #watch(client: CatalogClient): Promise<void> {
    this.#isWatching = true
    try {
      for await (const revision of client.watch('main').revision()) {
        this.#watched = revision
        this.#catchUp()
      }
    } catch (err) {
      this.#node.system.log.debug({ err }, 'the watch of the catalog has ended; it starts again')
    }
    this.#isWatching = false
  }

  #isBehind(): boolean {
    return [this.#watched, ...this.copies.map(({ revision }) => revision)].some(
      (each) => each > this.#revision,
    )
  }

  /** Takes the latest catalog, and stores the pending takedowns. */
  #catchUp(): void {
    const { system } = this.#node
    const file = this.#unimported
    const isDue = this.#isBehind() || this.#pending.size > 0 || file !== undefined
    if (!isDue || this.#isCatchingUp || system.coordinatedShutdown.reason) return
    this.#isCatchingUp = true
    void this.#pull(6 * CALL_MS)
      .then(() => {
        if (file !== undefined) return this.import(file, true)
        return this.#pending.size > 0 ? this.#write(this.#in(CALL_MS)) : undefined
      })
      .then(() => (this.#hasWarned = false))
      .catch((err: unknown) => {
        if (isRefusal(err)) this.#unimported = undefined
        if (!this.#hasWarned || isRefusal(err))
          system.log.warn({ err }, 'cannot fetch the catalog; serving from the last copy')
        this.#hasWarned = true
      })
      .finally(() => (this.#isCatchingUp = false))
  }

  async #pull(timeoutMs: number): Promise<void> {
    this.#adopt(await (this.#store as CatalogStore).read(this.#in(timeoutMs)))
    void this.#announce()
  }

  /** Applies the pending takedowns and then `edit`, so that a resume always follows its pause. */
  async #write(
    deadline: number,
    edit?: (from: Version) => Promise<Edited> | Edited,
  ): Promise<void> {
    const version = await (this.#store as CatalogStore).write(deadline, async (from) => {
      this.#adopt(from)
      const takedowns = [...this.#pending.keys()]
      const catalog = structuredClone(from.catalog)
      for (const takedown of this.#pending.values()) applyTakedown(catalog, takedown)
      const edited = await edit?.({ head: from.head, catalog })
      return edited || takedowns.length > 0 ? { catalog, ...edited, takedowns } : undefined
    })
    this.#adopt(version)
    // Waits briefly for all nodes, so that the caller's next request sees the change on any of them.
    await this.#announce(edit ? writeAll({ timeoutMs: 800 }) : writeLocal)
  }

  #in(delayMs: number): number {
    return this.#node.system.platform.clock.monotonicMs() + delayMs
  }

  #adopt({ head: { revision, takedowns }, catalog }: Version): void {
    if (revision <= this.#revision) return
    this.#revision = revision
    this.#stored = catalog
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

/** Another attempt would fail too. */
function isRefusal(error: unknown): boolean {
  return error instanceof UserError && error.code !== 'UNCONFIRMED'
}

const CALL_MS = 10_000
const START_MS = 120_000
const PENDING_MAX = 500
const OUTDATED =
  'the catalog file is an older copy, and was not imported; replace it, or apply it with POST /v1/admin/catalog/reload'
const NO_STORE =
  'the takedown is unconfirmed: the store is unavailable. Every reachable node stops serving the ad, and the takedown is stored when the store is back; repeat the request then to confirm it'
const NO_MAJORITY =
  'the takedown is unconfirmed: this node has applied it, but a majority of the nodes did not acknowledge it. It completes when they are reachable again; repeat the request to confirm it'
