/** Which coordination records an export carries, and what replaces the roster. */
import { APP, ROSTER, UNFINISHED_IMPORT } from '../coordination/records.ts'
import type { Item } from './items.ts'

/** The app's name, and the calls that have ended a node. */
export const SETTINGS: readonly string[] = [APP, 'culprits']
/** The records that a source reads for `settingItems`, and the only ones that an import writes. */
export const RECORDS: readonly string[] = [...SETTINGS, ROSTER]

/** The settings among `records`. Throws if the store is the target of an unfinished import. */
export function settingItems(records: ReadonlyMap<string, string>): Item[] {
  if (records.get(APP) === UNFINISHED_IMPORT)
    throw new Error('an import into it has not finished; run troupe import again')
  return [...records]
    .filter(([name]) => SETTINGS.includes(name))
    .map(([name, value]) => ({ kind: 'setting', name, value }))
}

/** Those with the most recent data first: members, then the roster's other slots, then the rest by name. */
export function slotItems(slots: Iterable<string>, records: ReadonlyMap<string, string>): Item[] {
  const { nodes = [], vacant = [] } = JSON.parse(records.get(ROSTER) ?? '{}') as {
    readonly nodes?: readonly { readonly slot: string; readonly isMember: boolean }[]
    readonly vacant?: readonly string[]
  }
  const of = (isMember: boolean): string[] =>
    nodes.filter((node) => node.isMember === isMember).map(({ slot }) => slot)
  const stored = new Set(slots)
  const byName = [...stored].toSorted(new Intl.Collator('en', { numeric: true }).compare)
  return [...new Set([...of(true), ...vacant, ...of(false), ...byName])]
    .filter((slot) => stored.has(slot))
    .map((slot) => ({ kind: 'slot', slot }))
}

/**
 * A roster of format 1 without nodes. Without its vacant slots, a node with a new name would start a new
 * slot and never read the imported durable keys.
 */
export function rosterOf(vacant: readonly string[]): [name: string, value: string] {
  return [ROSTER, JSON.stringify({ format: 1, founder: '', nodes: [], vacant })]
}

/** Why an import refuses a store whose app record has this value; undefined if it does not. */
export function refusalOfOwner(app: string | undefined): string | undefined {
  if (app === undefined || app === UNFINISHED_IMPORT) return undefined
  return `it is in use or not empty: it belongs to the app ${JSON.stringify(app)}`
}
