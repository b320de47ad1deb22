import { isDeepStrictEqual } from 'node:util'
import type { CatalogData } from './catalog-data.ts'
import type { FileTakedown, Head } from './catalog-entity.ts'
import type { Edit, Version } from './catalog-store.ts'
import {
  applyTakedown,
  type Change,
  draftOf,
  type Item,
  nameOf,
  removedItems,
  type Target,
  targetsOf,
} from './changes.ts'
import { digest } from './parts.ts'
import { KINDS } from './schema.ts'

export interface Import {
  readonly file: CatalogData
  readonly node: string
  /** Whether this is a production node's startup import, whose file may be outdated. */
  readonly isRestart: boolean
}

export const fileId = (file: CatalogData): string => digest(JSON.stringify(file))

/** Returns why the starting `node` need not import the file with this `id`, or undefined if it must. */
export function reasonToSkip(
  { imported, fileTakedowns = [] }: Head,
  id: string,
  node: string,
): 'Unchanged' | 'Outdated' | undefined {
  // The most recently imported file is normally skipped. Suppose, though, that this node paused or removed an item by
  // reloading an earlier file. Other nodes' startup imports are not allowed to undo that change, so this node must
  // import the latest file itself.
  if (imported?.files.at(-1) === id)
    return fileTakedowns.some(([, origin]) => origin === node) ? undefined : 'Unchanged'
  // If a later import has superseded this file, the file is outdated. But if this same node made the latest import, the
  // user must have restored the older file, so import it.
  return imported?.files.includes(id) && imported.node !== node ? 'Outdated' : undefined
}

/** Plans the import of `file`. `previous` is the last imported file. */
export function importEdit(
  { head, catalog }: Version,
  previous: CatalogData,
  { file, node, isRestart }: Import,
): Edit | 'Unchanged' {
  const id = fileId(file)
  const files = head.imported?.files ?? [fileId(previous)]
  if (isDeepStrictEqual(file, previous)) return 'Unchanged'
  const fileTakedowns = new Map(head.fileTakedowns)
  const hasReloaded = [...fileTakedowns.values()].includes(node)
  const isLatest = id === files.at(-1)
  if (isRestart && isLatest && !hasReloaded) return 'Unchanged'
  const paused = new Set(pausedIn(catalog))
  const mustStay = (item: string): boolean =>
    fileTakedowns.get(item) !== null && fileTakedowns.get(item) !== node
  const next = isRestart ? keepingTakedowns(file, previous, { head, catalog }, mustStay) : file
  if (isLatest && isDeepStrictEqual(next, previous)) return 'Unchanged'
  const result = merged(previous, next, catalog) as CatalogData
  // A campaign that was already paused keeps the origin of that pause.
  for (const item of [...pausedIn(result), ...removedItems(catalog, result)])
    if (!paused.has(item)) fileTakedowns.set(item, isRestart ? null : node)
  return {
    catalog: result,
    fileTakedowns: [...fileTakedowns],
    imported: {
      file: next,
      node,
      files: [...files.filter((each) => each !== id), id].slice(-1_000),
    },
  }
}

/**
 * Returns the pauses and removals made by a catalog file. Omits the items in `pending`, which the API is also pausing
 * or removing.
 */
export function fileTakedownsOf(
  head: Head,
  stored: CatalogData,
  pending: Iterable<Target>,
): FileTakedown[] {
  const byApi = new Set(Array.from(pending, (target) => digest(nameOf(target))))
  // Earlier releases did not record the origin of pauses and removals. Attribute them to a catalog file only if the API
  // has never paused or removed an item.
  const inferred = head.takedowns.length > 0 ? [] : [...pausedIn(stored), ...(head.removed ?? [])]
  const all = head.fileTakedowns ?? inferred.map((item): FileTakedown => [item, null])
  return all.filter(([item]) => !byApi.has(item))
}

function pausedIn({ campaigns }: CatalogData): string[] {
  return campaigns
    .filter(({ status }) => status === 'Paused')
    .map(({ campaignId: id }) => digest(nameOf({ kind: 'campaign', id })))
}

/**
 * Returns `file`, edited to keep the pauses and removals that a restart must not undo. An explicit reload can still
 * undo them.
 */
function keepingTakedowns(
  file: CatalogData,
  previous: CatalogData,
  { head, catalog }: Version,
  mustStay: (item: string) => boolean,
): CatalogData {
  const kept: Change[] = []
  const removed = new Set(head.removed)
  const known = new Set([...targetsOf(previous).keys(), ...targetsOf(catalog).keys()])
  const [wasPaused, isPaused] = [new Set(pausedIn(previous)), new Set(pausedIn(catalog))]
  // The last loop below keeps an item removed only if the item is not in `known`. A removed ad slot can be in `known`,
  // yet `merged` restores it if the file moves it to another page. So delete such slots from `known`.
  const existing = targetsOf(catalog)
  for (const [name, { kind }] of targetsOf(merged(previous, file, catalog) as CatalogData))
    if (kind === 'slot' && !existing.has(name)) known.delete(name)
  for (const [name, target] of targetsOf(file)) {
    if (known.has(name) && target.kind !== 'campaign') continue
    const item = digest(name)
    if (!mustStay(item)) continue
    if (!known.has(name) && removed.has(item)) kept.push({ op: 'remove', ...target })
    if (wasPaused.has(item) && isPaused.has(item))
      kept.push({ op: 'update', ...target, value: { status: 'Paused' } })
  }
  const next = draftOf(file, kept)
  for (const takedown of kept) applyTakedown(next, takedown)
  return next
}

/**
 * Performs a three-way merge: applies to `current` the differences between the imported files `previous` and `next`. So
 * changing a bid in the file does not undo a pause made through the API, and a removed item normally stays removed.
 */
function merged(previous: unknown, next: unknown, current: unknown, field = ''): unknown {
  if (isDeepStrictEqual(previous, next)) return current
  if (previous !== undefined && current === undefined) return undefined
  if (typeof next !== 'object' || current === undefined) return next
  const key = Object.entries(KINDS).find(([kind]) => `${kind}s` === field)?.[1].key
  if (key === undefined && field !== '') return next
  const byName = (value: unknown): Map<string, unknown> =>
    new Map(
      key === undefined
        ? Object.entries(value ?? {})
        : ((value ?? []) as Item[]).map((item) => [item[key] as string, item]),
    )
  const [before, after, now] = [byName(previous), byName(next), byName(current)]
  // A campaign may be created and paused through the API, and later added to the file. Its status in the file defaults
  // to `Active`, which would resume it. To prevent that, pretend that the previous file also said `Active`.
  if (key === undefined && !before.has('status') && after.has('status'))
    before.set('status', 'Active')
  const entries = [...new Set([...now.keys(), ...after.keys()])]
    .map(
      (name) =>
        [name, merged(before.get(name), after.get(name), now.get(name), key ? '' : name)] as const,
    )
    .filter(([, value]) => value !== undefined)
  return key === undefined ? Object.fromEntries(entries) : entries.map(([, value]) => value)
}
