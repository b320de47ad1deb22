import { APP, ROSTER, UNFINISHED_IMPORT } from '../coordination/records.ts'
import type { Item } from './items.ts'

/**
 * The exported coordination records: the app's name, and `culprits`, which lists the calls, reminders and tasks that
 * blocked or crashed a node.
 */
export const SETTINGS: readonly string[] = [APP, 'culprits']
/** The coordination records that an export reads and an import writes. */
export const RECORDS: readonly string[] = [...SETTINGS, ROSTER]

export function settingItems(records: ReadonlyMap<string, string>): Item[] {
  if (records.get(APP) === UNFINISHED_IMPORT)
    throw new Error('an import into it has not finished; run troupe import again')
  return [...records]
    .filter(([name]) => SETTINGS.includes(name))
    .map(([name, value]) => ({ kind: 'setting', name, value }))
}

/**
 * Lists the node slots: the names under which nodes store durable keys. Slots likely to hold recent data come first:
 * those of cluster members, then others in the stored node list (`ROSTER`), then the rest.
 */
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
 * Builds a roster without nodes, listing the imported node slots as `vacant` so that new nodes inherit their durable
 * keys.
 */
export function rosterOf(vacant: readonly string[]): [name: string, value: string] {
  return [ROSTER, JSON.stringify({ format: 1, founder: '', nodes: [], vacant })]
}

export function refusalOfOwner(app: string | undefined): string | undefined {
  if (app === undefined || app === UNFINISHED_IMPORT) return undefined
  return `it is in use or not empty: it belongs to the app ${JSON.stringify(app)}`
}
