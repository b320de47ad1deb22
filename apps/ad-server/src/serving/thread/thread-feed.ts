import { namespaceOf, placeOf } from '../../actors/serve-index/serve-index.ts'
import type { NodeServing } from '../node-serving.ts'
import type { CatalogUpdate, SlotsUpdate } from '../table/serve-table.ts'
import { Control } from '../table/shared-memory.ts'

export type Post = (update: CatalogUpdate | SlotsUpdate, transfer: ArrayBuffer[]) => void

/**
 * Keeps one serving thread's ad table current. Catalog changes are sent at once, and apply before the thread's next ad
 * decision. Changed ad slots follow in batches, each sent once the previous batch is handled.
 */
export class ThreadFeed {
  readonly #serving: NodeServing
  readonly #post: Post
  /** The namespaces of the changed ad slots, oldest first. */
  readonly #changed = new Set<string>()

  /** Sends the whole ad table to a new serving thread. The previous thread, if any, must have ended. */
  constructor(serving: NodeServing, post: Post) {
    this.#serving = serving
    this.#post = post
    serving.memory.control.fill(0, Control.sent, Control.handled + 1)
    serving.parts.index.onChange = (namespace) => void this.#changed.add(namespace)
    serving.onUpdate = (update) => this.#sendCatalog(update)
    this.#sendCatalog(serving.table.snapshot())
    while (this.#changed.size > 0) this.#sendSlots()
    this.tick()
  }

  /** Allows the thread to serve for another `STALL_MS`, and sends changed ad slots. Call it every 50 ms. */
  tick(): void {
    const { memory, parts } = this.#serving
    memory.servesUntil[0] = parts.moment().monotonicMs + STALL_MS
    const isBehind = Atomics.load(memory.control, Control.handled) !== memory.control[Control.sent]
    if (this.#changed.size > 0 && !isBehind) this.#sendSlots()
  }

  end(): void {
    const serving = this.#serving
    serving.onUpdate = serving.parts.index.onChange = undefined
    serving.parts.ring.endDecision()
    serving.collect()
  }

  #sendCatalog(update: CatalogUpdate): void {
    this.#send(update, [])
    // Resend the affected ad slots, since the new catalog may allow ads that the old one did not.
    const { table, parts } = this.#serving
    for (const { data } of update.sites)
      for (const slotId of table.slotsOf(data.siteId)?.keys() ?? [])
        this.#changed.add(namespaceOf(data.siteId, slotId))
    const edited = new Set(update.campaigns.map(({ campaignId }) => campaignId))
    if (![...edited].some((campaignId) => parts.index.campaigns.has(campaignId))) return
    for (const namespace of parts.index.namespaces())
      if (parts.index.viewsOf(namespace).some((view) => edited.has(view.campaignId)))
        this.#changed.add(namespace)
  }

  #sendSlots(): void {
    const slots: SlotsUpdate['slots'][number][] = []
    for (const namespace of this.#changed) {
      this.#changed.delete(namespace)
      const [site, slot] = placeOf(namespace)
      if (slots.push([site, slot, this.#serving.candidatesOf(site, slot)]) === BATCH_SLOTS) break
    }
    this.#send(
      { type: 'Slots', slots },
      slots.map(([, , { rows }]) => rows.buffer),
    )
  }

  #send(...message: Parameters<Post>): void {
    this.#post(...message)
    Atomics.add(this.#serving.memory.control, Control.sent, 1)
  }
}

/**
 * How long the serving thread keeps serving ads while the main thread is stalled. The time is limited because only the
 * main thread records spend and learns of paused or removed campaigns.
 */
export const STALL_MS = 3_000
const BATCH_SLOTS = 100
