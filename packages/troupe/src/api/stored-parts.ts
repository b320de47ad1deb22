/** The parts of an entity type that hold the app's values: its state, and the rows of each collection and stream. */
import { TroupeError } from '../errors.ts'
import { Defaults, hasFields, NO_DEFAULTS } from './defaults.ts'
import { EACH, Renames } from './renames.ts'

export type PartKind = 'state' | 'collections' | 'streams'

export interface StoredPart {
  readonly kind: PartKind
  /** The name in the code. Empty for the state. */
  readonly name: string
  /** The name in the store. Only that of a collection can differ from `name`. */
  readonly storedName: string
  /** The initial state, or the sample of a row, with the code's names. */
  readonly sample: unknown
  readonly defaults: Defaults
  readonly renames: Renames
}

export interface Declarations {
  readonly state: unknown
  readonly defaults: Defaults
  readonly collections?: object | undefined
  readonly streams?: object | undefined
  readonly rowDefaults?: unknown
  readonly storedAs?: unknown
}

type Draft = { -readonly [K in keyof StoredPart]: StoredPart[K] }

/** Returns the state, then the collections, then the streams. Throws if `storedAs` or `rowDefaults` is invalid. */
export function partsOf(type: string, declared: Declarations): readonly StoredPart[] {
  const { state, defaults, rowDefaults = {}, storedAs = {} } = declared
  const fail = (problem: string): never => {
    throw new TroupeError('INVALID_DEFINITION', `entity ${type}: ${problem}`)
  }
  const part = (kind: PartKind, name: string, sample: unknown): Draft => {
    return { kind, name, storedName: name, sample, defaults: NO_DEFAULTS, renames: new Renames() }
  }
  const rows = (['collections', 'streams'] as const).flatMap((kind) =>
    Object.entries(declared[kind] ?? {}).map(([name, sample]) => part(kind, name, sample)),
  )
  if (!hasFields(rowDefaults))
    return fail('rowDefaults must be an object with one property for each collection or stream')
  for (const [name, values] of Object.entries(rowDefaults)) {
    const named = rows.filter((each) => each.name === name)
    if (named.length === 0)
      fail(
        `rowDefaults.${name} does not name a collection or stream; the type declares: ${rows.map((each) => each.name).join(', ') || 'none'}`,
      )
    for (const each of named)
      each.defaults = new Defaults(values, `entity ${type}: rowDefaults.${name}`)
  }
  const parts = [{ ...part('state', '', state), defaults }, ...rows]
  if (!hasFields(storedAs))
    return fail("storedAs must map each renamed field to its stored name: { balance: 'cents' }")
  for (const [key, stored] of Object.entries(storedAs)) {
    const problem = addRename(parts, key, stored)
    if (problem !== undefined) fail(`storedAs['${key}'] ${problem}`)
  }
  const collections = rows.filter(({ kind }) => kind === 'collections')
  const shared =
    parts.map(({ sample, renames }) => sharedName(sample, renames)).find(Boolean) ??
    repeated(collections.map(({ storedName }) => storedName))
  if (shared !== undefined)
    fail(
      `storedAs would store two fields or collections as ${shared}. Remove the line of a name that the code no longer has, or give the other one a stored name of its own`,
    )
  return parts
}

/** Returns the path of a field, collection or stream as `storedAs` takes it. `steps` has the code's names. */
export function optionPath(
  parts: readonly StoredPart[],
  { kind, name }: Pick<StoredPart, 'kind' | 'name'>,
  steps: readonly string[],
): string {
  const all = kind === 'state' ? steps : [name, ...steps]
  const isShared = partsNamed(parts, all[0] ?? '').some((each) => each.kind !== kind)
  return (isShared ? `${kind}/` : '') + (all.join('.') || 'state')
}

/** Returns whether an entry of `retired` names a field, collection or stream that is declared under its stored name. */
export function isDeclared(parts: readonly StoredPart[], entry: string): boolean {
  const { steps, named } = resolved(parts, entry)
  return named.some(({ kind, name, storedName, sample, renames }) => {
    const below = kind === 'state' ? steps : steps.slice(1)
    const has = (value: unknown, names: Renames, [step, ...rest]: readonly string[]): boolean =>
      step === undefined ||
      (hasFields(value) &&
        Object.hasOwn(value, step) &&
        (rest.length > 0 || names.storedName(step) === step) &&
        has(value[step], names.at(step), rest))
    return below.length === 0 ? name === storedName : has(sample, renames, below)
  })
}

export function isName(name: unknown): name is string {
  return typeof name === 'string' && /^[a-z][\w-]{0,63}$/i.test(name)
}

/** Returns why the rename is invalid, or adds it to its part. */
function addRename(parts: readonly Draft[], key: string, stored: unknown): string | undefined {
  const { kind, steps, named } = resolved(parts, key)
  if (named.length > 1)
    return `is ambiguous; write ${named.map((each) => `'${each.kind}/${steps.join('.')}'`).join(' or ')}`
  // The initial state lacks an optional field.
  const part = named[0] ?? ((kind ?? 'state') === 'state' ? parts[0] : undefined)
  if (part === undefined) return `names none of the ${kind}`
  if (typeof stored !== 'string' || stored === '' || stored.includes('.'))
    return 'must be the stored name alone, without a path. To move a field into or out of an object, raise version'
  if (part.kind !== 'state') steps.shift()
  const name = steps.pop()
  if (name === EACH || name === '') return 'must end with the name of a field'
  if (name !== undefined) {
    let { renames } = part
    for (const step of steps) renames = renames.inner.getOrInsertComputed(step, () => new Renames())
    renames.declared.set(name, stored)
  } else if (part.kind === 'streams')
    return 'names a stream, which clients read by its name, so it cannot be renamed. Only the fields of its entries can'
  else if (!isName(stored)) return 'must be the earlier name of the collection'
  else part.storedName = stored
  return undefined
}

/** Splits a path of the options, and lists the parts that it could mean. */
function resolved<P extends StoredPart>(
  parts: readonly P[],
  key: string,
): { readonly kind: string | undefined; readonly steps: string[]; readonly named: P[] } {
  const [, kind, path = ''] = /^(?:(state|collections|streams)\/)?(.*)$/s.exec(key) ?? []
  const steps = path.split('.')
  const named = partsNamed(parts, steps[0] as string).filter(
    (each) => (kind ?? each.kind) === each.kind,
  )
  return { kind, steps, named }
}

/** Lists the parts that a path with this first step could mean. */
function partsNamed<P extends StoredPart>(parts: readonly P[], first: string): P[] {
  return parts.filter(({ kind, name, sample }) =>
    kind === 'state' ? hasFields(sample) && Object.hasOwn(sample, first) : name === first,
  )
}

/** Returns a stored name that two fields of one object have, if there is one. */
function sharedName(sample: unknown, { declared, inner }: Renames): string | undefined {
  const fields = hasFields(sample) ? sample : {}
  const names = new Set([...Object.keys(fields), ...declared.keys()])
  return (
    repeated(Array.from(names, (name) => declared.get(name) ?? name)) ??
    Array.from(inner, ([name, below]) => sharedName(fields[name], below)).find(Boolean)
  )
}

function repeated(names: readonly string[]): string | undefined {
  const seen = new Set<string>()
  return names.find((name) => seen.size === seen.add(name).size)
}
