import { UserError } from 'troupe'
import { type ActorRef, type ActorSystem, Behaviors } from 'troupe/actor'
import { writeAll, writeLocal } from 'troupe/replicator'
import type { Scenario } from '../scenario.ts'
import type { RemoveReply, ServeIndexCommand } from '../serve-index/serve-index-actor.ts'
import { type CatalogClient, CatalogStore, type Edit, type Version } from './catalog-store.ts'
import { applyChange, type Change, itemOf, validated } from './changes.ts'
import { importEdit } from './imports.ts'
import { type CopyingNode, NodeCopies } from './node-copies.ts'
import { Takedowns } from './takedowns.ts'

interface SyncedNode extends CopyingNode {
  readonly system: ActorSystem
  readonly index: ActorRef<ServeIndexCommand>
  readonly isReady: boolean
  load(scenario: Scenario): void
}

type Edited = Omit<Edit, 'takedowns'> | undefined

/** Keeps this node's catalog equal to the stored one, less the pending takedowns. It watches the stored revision. */
export class CatalogSync {
  readonly copies: NodeCopies
  /** Without the pending takedowns. */
  #stored: Scenario = validated({})
  #revision = -1
  readonly #takedowns: Takedowns
  readonly #node: SyncedNode
  #store: CatalogStore | undefined
  /** The latest revision that the entity has reported. */
  #watched = 0
  #isWatching = false
  #isCatchingUp = false
  /** The file of this node's start, if it could not be imported then. */
  #unimported: Scenario | undefined
  #hasWarned = false

  constructor(node: SyncedNode) {
    this.#node = node
    this.copies = new NodeCopies(node)
    this.#takedowns = new Takedowns(node.system, node.data, () => this.#load())
  }

  /** The catalog that this node serves from. */
  get current(): Scenario {
    return this.#node.catalog.scenario ?? this.#stored
  }

  start(client: CatalogClient): void {
    this.#store = new CatalogStore(client, () => this.#in(0))
    const timer = Behaviors.setup<'Tick'>((context) => {
      context.timers.startTimerWithFixedDelay('tick', 'Tick', 500)
      return Behaviors.receive(() => {
        if (!this.#isWatching) void this.#watch(client)
        this.#catchUp()
        void this.#announce()
        return Behaviors.same
      })
    })
    this.#node.system.systemActorOf(timer, 'catalog-sync')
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
    await this.#takedowns.readConfirmed()
    await this.#write(
      this.#in(CALL_MS),
      ({ catalog }) => (applyChange(catalog, change), { catalog }),
    )
  }

  /** Pauses or removes an item. Throws UNCONFIRMED unless a majority of the nodes has stopped serving it. */
  async takeDown(takedown: Change): Promise<void> {
    itemOf(this.#stored, takedown)
    // The first write is the fence that stops the ads. The second clears them out of the index.
    await Promise.all([
      this.#takedowns.add(takedown),
      this.#node.index.ask<RemoveReply>((replyTo) => ({ type: 'Remove', scope: {}, replyTo }), {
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
    return [this.#watched, ...this.copies.list().map(({ revision }) => revision)].some(
      (each) => each > this.#revision,
    )
  }

  /** Takes the latest catalog, and stores the pending takedowns. */
  #catchUp(): void {
    const { system } = this.#node
    const file = this.#unimported
    const isDue = this.#isBehind() || this.#takedowns.pending.size > 0 || file !== undefined
    if (!isDue || this.#isCatchingUp || system.coordinatedShutdown.reason) return
    this.#isCatchingUp = true
    void this.#pull(6 * CALL_MS)
      .then(() => {
        if (file !== undefined) return this.import(file, true)
        return this.#takedowns.pending.size > 0 ? this.#write(this.#in(CALL_MS)) : undefined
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
      const takedowns = [...this.#takedowns.pending.keys()]
      const catalog = this.#takedowns.appliedTo(from.catalog)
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
    this.#takedowns.stored(takedowns)
    this.#load()
  }

  #load(): void {
    if (this.#revision < 0) return
    const takedowns = this.#takedowns
    this.#node.load(takedowns.pending.size > 0 ? takedowns.appliedTo(this.#stored) : this.#stored)
  }

  async #announce(consistency = writeLocal): Promise<void> {
    if (!this.#node.isReady) return
    if (this.copies.allHave(this.#revision)) this.#takedowns.forgetStored()
    await this.copies.announce(this.#revision, this.#takedowns.pending.size, consistency)
  }
}

/** Another attempt would fail too. */
function isRefusal(error: unknown): boolean {
  return error instanceof UserError && error.code !== 'UNCONFIRMED'
}

const CALL_MS = 10_000
const START_MS = 120_000
const OUTDATED =
  'the catalog file is an older copy, and was not imported; replace it, or apply it with POST /v1/admin/catalog/reload'
