import { namespaceOf, placeOf } from './serve-index.ts'
import type { ServeView } from '../../shared/serve-view.ts'

/**
 * Holds the ads of each ad slot (a position on a page) in one array, for fast reads. The replicated index spreads the
 * same `ServeView` objects over up to 32 maps per slot. Expired ads are included.
 *
 * A change replaces the slot's array, so readers can cache by array identity.
 */
export class FlatIndex {
  onChange: ((namespace: string) => void) | undefined
  /** Ads by site and slot. Empty maps and arrays are removed. */
  readonly #sites = new Map<string, Map<string, readonly ServeView[]>>()
  readonly #campaigns = new Map<string, number>()
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The number of index entries per campaign. Zeros are omitted. */
  get campaigns(): ReadonlyMap<string, number> {
    return this.#campaigns
  }

  read(site: string, slot: string): readonly ServeView[] {
    return this.#sites.get(site)?.get(slot) ?? NOTHING
  }

  viewsOf(namespace: string): readonly ServeView[] {
    return this.read(...placeOf(namespace))
  }

  namespaces(site?: string): string[] {
    return (site === undefined ? [...this.#sites.keys()] : [site]).flatMap((each) =>
      Array.from(this.#sites.get(each)?.keys() ?? [], (slot) => namespaceOf(each, slot)),
    )
  }

  set(namespace: string, creativeId: string, view: ServeView | undefined): void {
    const [site, slot] = placeOf(namespace)
    const before = this.read(site, slot)
    const found = before.findIndex((each) => each.creativeId === creativeId)
    if (before[found] === view) return
    this.#count(before[found], -1)
    this.#count(view, 1)
    const views = before.toSpliced(found < 0 ? before.length : found, 1, ...(view ? [view] : []))
    const slots = this.#sites.get(site) ?? new Map<string, readonly ServeView[]>()
    if (views.length > 0) this.#sites.set(site, slots.set(slot, views))
    else if (slots.delete(slot) && slots.size === 0) this.#sites.delete(site)
    this.onChange?.(namespace)
  }

  #count(view: ServeView | undefined, change: 1 | -1): void {
    if (view === undefined) return
    this.#size += change
    const count = (this.#campaigns.get(view.campaignId) ?? 0) + change
    if (count > 0) this.#campaigns.set(view.campaignId, count)
    else this.#campaigns.delete(view.campaignId)
  }
}

const NOTHING: readonly ServeView[] = []
