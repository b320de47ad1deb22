/** Computes the changes of a catalog import. Pure. */
import { isDeepStrictEqual } from 'node:util'
import type { CatalogData } from './catalog-data.ts'
import type { FileTakedown, Head } from './catalog-entity.ts'
import type { Edit, Version } from './catalog-store.ts'
import {
  applyTakedown,
  type Change,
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
  /** The name of the importing node. */
  readonly node: string
  /** Whether the node is starting, in which case its file may be outdated. */
  readonly isRestart: boolean
}

export const fileId = (file: CatalogData): string => digest(JSON.stringify(file))

/** Returns true if the last import was of this file, and `node` has made no takedown through a reload. */
export function isSettled(
  { imported, fileTakedowns = [] }: Head,
  id: string,
  node: string,
): boolean {
  return imported?.files.at(-1) === id && fileTakedowns.every(([, origin]) => origin !== node)
}

/** Returns the edit that imports `file`. `previous` is the last imported file. */
export function importEdit(
  { head, catalog }: Version,
  previous: CatalogData,
  { file, node, isRestart }: Import,
): Edit | 'Unchanged' | 'Outdated' {
  const id = fileId(file)
  const files = head.imported?.files ?? [fileId(previous)]
  if (isDeepStrictEqual(file, previous)) return 'Unchanged'
  const fileTakedowns = new Map(head.fileTakedowns)
  const hasReloaded = [...fileTakedowns.values()].includes(node)
  const isLatest = id === files.at(-1)
  if (isRestart && isLatest && !hasReloaded) return 'Unchanged'
  // On the node that made the last import, an earlier file can only be an edit that was reverted.
  if (isRestart && !isLatest && files.includes(id) && head.imported?.node !== node)
    return 'Outdated'
  const paused = new Set(pausedIn(catalog))
  const mustStay = (item: string): boolean =>
    fileTakedowns.get(item) !== null && fileTakedowns.get(item) !== node
  const next = isRestart ? keepingTakedowns(file, previous, { head, catalog }, mustStay) : file
  if (isLatest && isDeepStrictEqual(next, previous)) return 'Unchanged'
  const result = merged(previous, next, catalog) as CatalogData
  // A campaign that was paused already keeps the origin of that pause.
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

/** Returns the takedowns that only a file has made, without those that the API has `pending`. */
export function fileTakedownsOf(
  head: Head,
  stored: CatalogData,
  pending: Iterable<Target>,
): FileTakedown[] {
  const byApi = new Set(Array.from(pending, (target) => digest(nameOf(target))))
  // Earlier releases stored no origin of takedowns. A file is assumed only if the API has made none.
  const inferred = head.takedowns.length > 0 ? [] : [...pausedIn(stored), ...(head.removed ?? [])]
  const all = head.fileTakedowns ?? inferred.map((item): FileTakedown => [item, null])
  return all.filter(([item]) => !byApi.has(item))
}

/** Returns the hashed names of the paused campaigns. */
function pausedIn({ campaigns }: CatalogData): string[] {
  return campaigns
    .filter(({ status }) => status === 'Paused')
    .map(({ campaignId: id }) => digest(nameOf({ kind: 'campaign', id })))
}

/** Returns `file` with the takedowns that must stay applied to it. A later reload of the original still undoes them. */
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
  // The merge treats a slot that has moved to another page as new.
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
  const next = kept.length > 0 ? structuredClone(file) : file
  for (const takedown of kept) applyTakedown(next, takedown)
  return next
}

/**
 * A three-way merge: applies to `current` what differs between the previous import and the next one.
 * So new bids in a file do not undo a pause, and an item that was removed stays removed.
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
  // `Active` is the default, so a file that lists an existing campaign for the first time must not resume it.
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
