/**
 * Splits a catalog into stored parts. A part's key is the hash of its content, so a change writes and fetches only the
 * parts that differ.
 */
import { hash } from 'node:crypto'
import { UserError } from 'troupe'
import type { CatalogData } from './catalog-data.ts'
import { fnv1a32 } from '../fnv-1a.ts'

export type Item = Record<string, unknown>

/**
 * A run of consecutive catalog items. A campaign's creatives and a site's pages are not nested, but follow their parent
 * as separate entries.
 */
export type Part = readonly Entry[]

type Entry = readonly [list: 'catalog' | 'campaigns' | 'creatives' | 'sites' | 'pages', item: Item]

/** A catalog part as UTF-8 JSON. A `Buffer` keeps it off the heap. */
export type PackedPart = Buffer

export function pack(part: Part | undefined): PackedPart | undefined {
  return part && Buffer.from(JSON.stringify(part))
}

export function unpack(part: PackedPart): Part {
  return JSON.parse(part.toString()) as Part
}

/** Splits a catalog into ordered parts. Throws TOO_LARGE if it exceeds a size limit. */
export function toParts(catalog: CatalogData): [key: string, part: PackedPart][] {
  const parts: [string, PackedPart][] = []
  let texts: string[] = []
  let [bytes, totalBytes] = [0, 0]
  const close = (): void => {
    const text = `[${texts.join(',')}]`
    if (texts.length > 0) parts.push([digest(text), Buffer.from(text)])
    ;[texts, bytes] = [[], 0]
  }
  for (const [entry, id] of entriesOf(catalog)) {
    const text = JSON.stringify(entry)
    const size = Buffer.byteLength(text)
    if (size > ITEM_BYTES_MAX) throw tooLarge(`"${id.slice(0, 100)}" would exceed 900 kB`)
    // Choose part boundaries by id hash, so that inserting an item rarely changes the later parts.
    if (fnv1a32(id) % ITEMS_MEAN === 0 || bytes + size > PART_BYTES) close()
    texts.push(text)
    bytes += size
    totalBytes += size
    if (totalBytes > BYTES_MAX || parts.length >= PARTS_MAX)
      throw tooLarge('the catalog would exceed 64 MB or about 250,000 items')
  }
  close()
  return parts
}

/** Builds a catalog from its parts. It shares with `known` each campaign and site that is the same in both. */
export function fromParts(parts: Iterable<PackedPart>, known?: CatalogData): CatalogData {
  const campaigns = new Map<unknown, unknown>(
    known?.campaigns.map((each) => [each.campaignId, each]),
  )
  const sites = new Map<unknown, unknown>(known?.sites.map((each) => [each.siteId, each]))
  const latest: Partial<Record<Entry[0], Item>> = {}
  // Replace each item as soon as it is complete, so that no second catalog builds up in the heap.
  let share = (): void => {}
  for (const part of parts) {
    for (const [list, item] of unpack(part)) {
      latest[list] = item
      if (list === 'catalog') continue
      const siblings = (latest[PARENTS[list]] as Item)[list] as unknown[]
      const index = siblings.push(item) - 1
      if (PARENTS[list] !== 'catalog') continue
      share()
      const same = list === 'sites' ? sites.get(item['siteId']) : campaigns.get(item['campaignId'])
      share = () => {
        if (same && JSON.stringify(same) === JSON.stringify(item)) siblings[index] = same
      }
    }
  }
  share()
  return (latest.catalog ?? {
    name: 'catalog',
    source: 'your catalog',
    campaigns: [],
    sites: [],
  }) as unknown as CatalogData
}

export function digest(text: string): string {
  return hash('sha256', text, 'base64url').slice(0, 16)
}

function* entriesOf(catalog: CatalogData): Generator<readonly [Entry, id: string]> {
  yield [['catalog', { ...catalog, campaigns: [], sites: [] }], '']
  for (const campaign of catalog.campaigns) {
    yield [['campaigns', { ...campaign, creatives: [] }], campaign.campaignId]
    for (const each of campaign.creatives) yield [['creatives', { ...each }], each.creativeId]
  }
  for (const site of catalog.sites) {
    yield [['sites', { ...site, pages: [] }], site.siteId]
    for (const page of site.pages) yield [['pages', { ...page }], page.url]
  }
}

function tooLarge(problem: string): UserError {
  return new UserError('TOO_LARGE', `${problem}; remove campaigns, creatives or pages`)
}

const PARENTS = {
  campaigns: 'catalog',
  creatives: 'campaigns',
  sites: 'catalog',
  pages: 'sites',
} as const
const ITEMS_MEAN = 64
const PART_BYTES = 200_000
/** An item's size limit, since the part that holds it must fit in one entity call. */
const ITEM_BYTES_MAX = 900_000
/**
 * The most parts per catalog. One transaction may have to delete all parts of both a catalog and an imported file, so
 * their number is limited.
 */
const PARTS_MAX = 4_000
const BYTES_MAX = 64_000_000
