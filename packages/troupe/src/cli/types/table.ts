/** The content of `troupe.types.json`: one line for each path of an app's types, with stored names. Pure. */
import type { StoredPart } from '../../api/stored-parts.ts'
import { TroupeError } from '../../errors.ts'

/**
 * The kinds of value at each path, and its marks. A path is a root and its steps, as in `order/state.lines.*.count`.
 *
 * A kind is a literal (`'paid'`, `3`), a member of a numeric enum (`3=Paid`), a name (`string`, `Date`), or a container:
 * `object`, `Array`, `Set` or `Map`. The fields of a container are below its path. Those of `object#card`, one of several
 * in a union, are below `PATH#card`. Those of `object@OTHER`, a repeated or recursive type, are below `OTHER`.
 *
 * The line `order/version` holds the type's `version`.
 */
export type Table = ReadonlyMap<string, readonly string[]>

/** Marks a field that the initial state or the sample row has. */
export const SAMPLED = '(sampled)'
/** Marks what the code no longer has, but the store may. */
export const REMOVED = '(removed)'
/** Marks a field that is stored under another name only because `storedAs` gives its own to another field. */
export const EXCHANGED = '(exchanged)'
/** Marks a root whose type the compiler does not know. */
export const HIDDEN = '(hidden)'
/** The step to the keys of a `Map`, or of a `Record` over a numeric enum. */
export const KEYS = '(keys)'

export interface Member {
  readonly kind: string
  /** The path below which the fields of a container are. */
  readonly home?: string
  /** The name of a member of a numeric enum. */
  readonly name?: string
}

export function membersAt(table: Table, path: string): Member[] {
  return (table.get(path) ?? []).flatMap((text) => {
    const [, kind, label = '', other] = /^(object|Array|Set|Map)(?:(#.*)|@(.*))?$/s.exec(text) ?? []
    if (kind !== undefined) return { kind, home: other ?? path + label }
    const [, number, name = ''] = /^(-?\d[^=]*)=(.*)$/s.exec(text) ?? []
    if (number !== undefined) return { kind: number, name }
    return text.startsWith('(') ? [] : { kind: text }
  })
}

export function rootPath(type: string, group: string, name: string): string {
  return [type, group, escaped(name)].filter(Boolean).join('/')
}

export function partPath(type: string, { kind, storedName }: StoredPart): string {
  return rootPath(type, kind, storedName)
}

export function fieldPath(home: string, name: string): string {
  return `${home}.${escaped(name)}`
}

/** Returns the names of the fields below each path. */
export function fieldsOf(table: Table): ReadonlyMap<string, readonly string[]> {
  const fields = new Map<string, string[]>()
  for (const path of table.keys()) {
    const [, home, name = ''] = /^(.*)\.(.*)$/s.exec(path) ?? []
    const unescaped = name.replaceAll(/%(2e|23|25)/g, (code) => decodeURIComponent(code))
    if (home !== undefined) fields.getOrInsert(home, []).push(unescaped)
  }
  return fields
}

export function escaped(name: string): string {
  return name.replaceAll(/[.#%]/g, (each) => `%${each.charCodeAt(0).toString(16)}`)
}

export function formatTable(table: Table): string {
  const lines = [...table.keys()].sort().map((path) => {
    const kinds = (table.get(path) ?? []).map((kind) => JSON.stringify(kind))
    return `    ${JSON.stringify(path)}: [${kinds.join(', ')}]`
  })
  return `{\n  "format": ${FORMAT},\n  "types": {\n${lines.join(',\n')}\n  }\n}\n`
}

/** Throws for a damaged file, because an empty table would accept every change. */
export function parseTable(text: string, file: string): Table {
  const fail = (problem: string): never => {
    throw new TroupeError('INVALID_SETTING', `${file} ${problem}`)
  }
  const restore = 'Restore it from version control, and run troupe types again'
  if (/^<{7} /m.test(text))
    fail('has a merge conflict. Take the side that is deployed, and run troupe types again')
  let json: { format?: unknown; types?: unknown } | null
  try {
    json = JSON.parse(text) as typeof json
  } catch (error) {
    return fail(`is not JSON: ${(error as Error).message}. ${restore}`)
  }
  const { format, types } = json ?? {}
  if (typeof format === 'number' && format > FORMAT)
    fail(`has the format ${format} of a later release. Upgrade Troupe`)
  if (format !== FORMAT || typeof types !== 'object' || types === null || Array.isArray(types))
    return fail(`lacks "format" or "types". ${restore}`)
  for (const [path, kinds] of Object.entries(types))
    if (!Array.isArray(kinds) || kinds.some((kind) => typeof kind !== 'string'))
      fail(`is damaged at ${path}. ${restore}`)
  return new Map(Object.entries(types))
}

const FORMAT = 1
