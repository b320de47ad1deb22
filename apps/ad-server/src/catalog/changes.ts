import { isDeepStrictEqual } from 'node:util'
import { UserError } from 'troupe'
import type { Scenario } from '../scenario.ts'
import { catalogSchema, describeIssue, type Kind, KINDS } from './schema.ts'

export type Item = Record<string, unknown>

/** Names an item of the catalog. `parent` is the campaign of a creative, or the site of a page or slot. */
export interface Target {
  readonly kind: Kind
  readonly parent?: string | undefined
  readonly id: string
}

export interface Change extends Target {
  readonly op: 'create' | 'update' | 'remove'
  readonly value?: Item
}

/** The items of one kind. Throws NOT_FOUND for an unknown parent. */
export function itemsOf(catalog: Scenario, target: Omit<Target, 'id'>): Item[] {
  return listsOf(catalog, target).flat()
}

/** Throws NOT_FOUND. */
export function itemOf(catalog: Scenario, target: Target): Item {
  const item = itemsOf(catalog, target).find((each) => each[KINDS[target.kind].key] === target.id)
  if (item !== undefined) return item
  throw new UserError(
    'NOT_FOUND',
    `there is no ${target.kind} ${JSON.stringify(target.id.slice(0, 128))}`,
  )
}

/** Changes `catalog` in place. Anything but a takedown has to pass `validated` afterwards. */
export function applyChange(catalog: Scenario, change: Change): void {
  const { op, kind, parent = '', value = {} } = change
  const lists = listsOf(catalog, change)
  for (const id of (value['siteAllowlist'] ?? []) as string[]) itemOf(catalog, { kind: 'site', id })
  if (op === 'create') {
    if (lists.flat().some((each) => each[KINDS[kind].key] === change.id))
      throw new UserError(
        'CONFLICT',
        `the ${kind} "${change.id}" already exists; change it with PATCH`,
      )
    if (kind === 'slot') itemOf(catalog, { kind: 'site', id: parent })['slots'] = [value]
    else lists[0]?.push(value)
    return
  }
  const item = itemOf(catalog, change)
  if (op === 'remove') {
    for (const list of lists) if (list.includes(item)) list.splice(list.indexOf(item), 1)
    return
  }
  // These would otherwise override or contradict the new value.
  if ('maxCpmMicros' in value) delete item['cpmMicrosByHour']
  if ('assetUrl' in value) delete item['mime']
  for (const [field, each] of Object.entries(value)) {
    if (each === null) delete item[field]
    else item[field] = each
  }
}

/** A takedown of an item that is already gone has nothing left to do. */
export function applyTakedown(catalog: Scenario, takedown: Change): void {
  try {
    applyChange(catalog, takedown)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
  }
}

/** Throws CONFLICT when valid items do not fit together. */
export function validated(catalog: unknown): Scenario {
  const { data, error } = catalogSchema.safeParse(catalog)
  if (data !== undefined) return data
  throw new UserError('CONFLICT', error.issues.slice(0, 3).map(describeIssue).join('; '))
}

/**
 * A three-way merge: applies to `current` what differs between the previous import and the next one.
 * So new bids in a file do not undo a pause, and an item that was removed stays removed.
 */
export function merged(previous: unknown, next: unknown, current: unknown, field = ''): unknown {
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

function listsOf(catalog: Scenario, { kind, parent = '' }: Omit<Target, 'id'>): Item[][] {
  if (kind === 'slot')
    return itemsOf(catalog, { kind: 'page', parent }).map((page) => page['slots'] as Item[])
  const owner: Item =
    kind === 'campaign' || kind === 'site'
      ? { ...catalog }
      : itemOf(catalog, { kind: kind === 'creative' ? 'campaign' : 'site', id: parent })
  return [owner[`${kind}s`] as Item[]]
}
