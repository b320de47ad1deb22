import { isDeepStrictEqual } from 'node:util'
import { refOf } from 'troupe'
import type { ActorSystem } from 'troupe/actor'
import { keepRunning } from '../keep-running.ts'
import type { CatalogData } from './catalog-data.ts'
import { catalogEntity } from './catalog-entity.ts'
import { type CatalogClient, CatalogStore, type Editor } from './catalog-store.ts'
import { applyChange, type Change, hasItem, itemOf } from './changes.ts'
import { fileId, fileTakedownsOf, importEdit, reasonToSkip } from './imports.ts'
import { followOldOwner, importAfterUpgrade } from './mixed-cluster.ts'
import type { NodeCopies } from './node-copies.ts'
import { type Retired, retiredAfter } from './retired.ts'
import type { Takedowns } from './takedowns.ts'

interface SyncedNode {
  readonly name: string
  readonly system: ActorSystem
  readonly takedowns: Takedowns
  readonly copies: NodeCopies
  moment(): { readonly clockMs: number }
  load(data: CatalogData, retired: readonly Retired[]): void
  removeFromIndex(): void
}

/** Keeps this node's catalog equal to the stored one, with pending takedowns (pauses and removals) applied. */
export class CatalogSync {
  readonly #node: SyncedNode
  readonly #store: CatalogStore

  constructor(node: SyncedNode) {
    this.#node = node
    this.#store = new CatalogStore(
      (options) => refOf(node, catalogEntity, 'main', options),
      node.system.platform.clock,
      ({ head }) => {
        node.takedowns.stored(head.takedowns)
        this.#load()
      },
    )
  }

  follow(client: CatalogClient): void {
    const [{ system, takedowns, copies }, store] = [this.#node, this.#store]
    takedowns.follow(() => this.#load())
    // `watch` yields the latest revision, now and after changes. It survives failovers.
    keepRunning(system, 'follow-the-catalog', async () => {
      for await (const revision of client.watch('main').revision())
        if (revision > store.revision) await store.read(60_000)
    })
    keepRunning(system, 'store-the-takedowns', () => this.#storeTakedowns(CALL_MS))
    keepRunning(system, 'announce-the-revision', () => copies.announce(store.revision))
    followOldOwner(system, copies, store)
  }

  async open(
    file: CatalogData | undefined,
    isRestart: boolean,
    checkRoom?: (file: CatalogData, stored: CatalogData) => Promise<void>,
  ): Promise<void> {
    // Hash the file before loading the stored catalog, to lower peak heap use.
    const id = file === undefined ? '' : fileId(file)
    const { head, catalog } = await this.#store.read(START_MS)
    if (file === undefined) return
    const isChanged = head.imported !== undefined && head.imported.files.at(-1) !== id
    if (isChanged && !reasonToSkip(head, id, this.#node.name)) await checkRoom?.(file, catalog)
    if (head.catalog === undefined) await this.import(file, isRestart, START_MS, id)
    else
      await importAfterUpgrade(this.#node.system, this.#store, () =>
        this.import(file, isRestart, undefined, id),
      )
  }

  /** Fetches all confirmed catalog changes. If that fails, as in a partition, the node keeps its current catalog. */
  async refresh(): Promise<void> {
    await Promise.allSettled([this.#store.read(1_000), this.#node.takedowns.readConfirmed()])
  }

  /** Applies what has changed in a catalog file since the last import. */
  async import(
    file: CatalogData,
    isRestart = false,
    timeoutMs = 3 * CALL_MS,
    id = fileId(file),
  ): Promise<void> {
    const { name: node, system, takedowns } = this.#node
    await takedowns.readConfirmed()
    await this.#write(timeoutMs, async (from, readImport) => {
      // Check whether the import can be skipped before calling `readImport`, which makes another copy of the catalog.
      const skip = isRestart ? reasonToSkip(from.head, id, node) : undefined
      const edit = skip ?? importEdit(from, await readImport(), { file, node, isRestart })
      if (edit === 'Outdated') system.log.warn({}, OUTDATED)
      if (typeof edit === 'string') return undefined
      if (!isDeepStrictEqual(edit.imported?.file, file)) system.log.warn({}, TAKEDOWN_KEPT)
      return edit
    })
  }

  async change(change: Change): Promise<void> {
    await this.#node.takedowns.readConfirmed()
    await this.#write(CALL_MS, ({ catalog }) => {
      const next = structuredClone(catalog)
      applyChange(next, change)
      return { catalog: next }
    })
  }

  /**
   * Pauses or removes an item. Throws NOT_FOUND for an unknown item, BUSY if too many takedowns are pending, and
   * UNCONFIRMED if no majority of the nodes acknowledges the change.
   */
  async takeDown(takedown: Change): Promise<void> {
    // Wait for the catalog entity only if this node does not know the item yet.
    if (!hasItem(this.#store.catalog, takedown)) await this.refresh()
    itemOf(this.#store.catalog, takedown)
    // `add` already stops the ads from being served, so do not wait for their removal from the index.
    const confirmed = this.#node.takedowns.add(takedown)
    this.#node.removeFromIndex()
    await confirmed
    await this.#storeTakedowns(1_000).catch(() => {})
  }

  #load(): void {
    const { latest } = this.#store
    if (latest === undefined) return
    const catalog = this.#node.takedowns.appliedTo(latest.catalog)
    const { clockMs } = this.#node.moment()
    this.#node.load(catalog, retiredAfter(latest.head.retired, latest.catalog, catalog, clockMs))
  }

  async #storeTakedowns(timeoutMs: number): Promise<void> {
    if (this.#node.takedowns.pending.size > 0 && !this.#store.isWriting)
      await this.#write(timeoutMs, () => undefined)
  }

  /**
   * Applies the pending takedowns and then `edit` in one write, so that a pending pause cannot override a later resume.
   */
  #write(timeoutMs: number, edit: Editor): Promise<void> {
    return this.#store.write(timeoutMs, async ({ head, catalog: stored }, readImport) => {
      const takedowns = [...this.#node.takedowns.pending.keys()]
      const catalog = this.#node.takedowns.appliedTo(stored)
      const fileTakedowns = fileTakedownsOf(head, stored, this.#node.takedowns.pending.values())
      const edited = await edit({ head: { ...head, fileTakedowns }, catalog }, readImport)
      const { clockMs } = this.#node.moment()
      const retired = retiredAfter(head.retired, stored, edited?.catalog ?? catalog, clockMs)
      return edited || takedowns.length > 0
        ? { catalog, fileTakedowns, ...edited, takedowns, retired }
        : undefined
    })
  }
}

const CALL_MS = 10_000
const START_MS = 120_000
const TAKEDOWN_KEPT =
  'the catalog file lists an item that stays paused or removed; to undo that takedown, use POST /v1/admin/catalog/reload'
const OUTDATED =
  'the catalog file is an older copy, and was not imported; replace it, or apply it with POST /v1/admin/catalog/reload'
