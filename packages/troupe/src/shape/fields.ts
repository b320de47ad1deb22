/** The fields that a release declares, and what the store remembers about those of all releases. Pure. */
import { hasFields } from '../api/defaults.ts'
import type { StoredPart } from '../api/stored-parts.ts'
import { parentOf, pathsOf, STATE } from '../record/paths.ts'
import { encode } from '../values.ts'

export interface Field {
  /** Such as `number` or `Date`. `null` and `undefined` say nothing about later values, so their kind is `any`. */
  readonly kind: string
  /** What a stored value that lacks the field gets, encoded. Undefined if it gets nothing. */
  readonly value?: string | undefined
  /** Set in a declaration if `defaults` or `rowDefaults` lists the field. */
  readonly isListed?: true | undefined
  /**
   * Why stored values may lack the field: it was `Added` later, or a later release has `Removed` it. Both are filled.
   * With `Never`, nothing is known about them: the field belongs to what was declared as `{}`, or is older than the record.
   */
  readonly fill?: 'Added' | 'Removed' | 'Never' | undefined
  /** Set once a shape with this field has taken effect. From then on, only the defaults change `value`. */
  readonly isSettled?: true | undefined
  /** Set while the field is given up. Its values are still stored. */
  readonly isRetired?: true | undefined
  /** The digest of the shape that last gave it up. That shape does so again if a rollback has brought the field back. */
  readonly retiredBy?: string | undefined
}

/** Fields by their paths, each object before its fields. Handlers and types are fields too, without a kind. */
export type Fields = ReadonlyMap<string, Field>

export const ANY = 'any'

export function rootOfPart({ kind, storedName }: StoredPart): string {
  return kind === 'state' ? STATE : `${kind[0]}/${storedName}`
}

export function declaredFields(part: StoredPart): Fields {
  const { sample, defaults, renames } = part
  const root = rootOfPart(part)
  // A sample row may be anything. One that cannot be stored says as little as `{} as Row`.
  const isBlank = root !== STATE && (encoded(sample) ?? '{}') === '{}'
  const fields = new Map(fieldsOf(isBlank ? undefined : renames.toStored(sample), root))
  for (const [path, listed] of fieldsOf(renames.toStored(defaults.fill({})), root))
    if (path !== root && !isBlank)
      fields.set(path, { ...listed, kind: (fields.get(path) ?? listed).kind, isListed: true })
  return fields
}

export function fieldsOf(sample: unknown, root: string): Fields {
  return new Map(
    pathsOf(sample, root).map(([path, value]) => [
      path,
      // The value of an object's root is that of its fields.
      { kind: kindOf(value), value: path === root && hasFields(value) ? '{}' : encoded(value) },
    ]),
  )
}

export interface StartKind {
  /** Under `troupe dev`, the latest initial values count. */
  readonly isDev?: boolean
  /** An old node that restarts, or a rollback, brings back the fields that were given up only when it takes effect. */
  readonly isRepeat?: boolean
}

/** Returns the recorded fields after a start with `declared`. A start gives up no field, and changes no kind. */
export function afterStart(
  recorded: Fields | undefined,
  declared: Fields,
  { isDev, isRepeat }: StartKind,
): Fields {
  const fields = new Map(recorded)
  const [isInOwnBlank, isInOldBlank] = [blankTest(declared), blankTest(recorded ?? fields)]
  for (const [path, field] of fields)
    if (!declared.has(path) && field.fill === undefined)
      fields.set(path, { ...field, fill: isInOwnBlank(path) ? 'Never' : 'Removed' })
  for (const [path, { kind, value }] of declared) {
    const field: Field = recorded?.get(path) ?? {
      kind,
      fill: recorded && (isInOldBlank(path) ? 'Never' : 'Added'),
    }
    const unsettled = (isDev || !field.isSettled) && { value, isSettled: undefined }
    fields.set(path, { ...field, ...unsettled, isRetired: isRepeat ? field.isRetired : undefined })
  }
  return fields
}

/**
 * Returns the first recorded fields of a type that already has entities. Those may lack a nested field or a field of a
 * row because the code has left it out, and only their top-level fields are listed. So the others are never filled.
 */
export function withUnknownPast(fields: Fields): Fields {
  const isListed = (path: string): boolean => (parentOf(path) ?? STATE) === STATE
  return new Map(
    Array.from(fields, ([path, field]) => [
      path,
      isListed(path) ? field : { ...field, fill: 'Never' },
    ]),
  )
}

/** Returns the recorded fields after the shape `digest` has served on the oldest member. `isFirst` gives the others up. */
export function afterEffect(
  recorded: Fields | undefined,
  declared: Fields,
  digest: string,
  isFirst: boolean,
): Fields {
  const fields = new Map(afterStart(recorded, declared, {}))
  for (const [path, field] of fields) {
    const own = declared.get(path)
    if (own !== undefined) {
      const kind = own.kind === ANY ? field.kind : own.kind
      fields.set(path, { ...field, kind, value: fillValue(field, own), isSettled: true })
    } else if (field.isRetired || !(isFirst || field.retiredBy === digest)) continue
    // A `null` or `{} as Row` in the place of its object says nothing about the field.
    else if (declared.get(ancestorIn(declared, path) ?? path)?.kind !== ANY)
      fields.set(path, { ...field, isRetired: true, retiredBy: digest })
  }
  return fields
}

/** Returns what a release that declares `own` fills in. As in SQL, that is the value with which the field took effect. */
export function fillValue(recorded: Field | undefined, own: Field): string | undefined {
  const isKept = recorded?.isSettled && !own.isListed && fits(recorded.kind, own.kind)
  return (isKept ? recorded.value : undefined) ?? own.value
}

export function fits(kind: string, other: string | undefined): boolean {
  return kind === other || kind === ANY || other === ANY
}

/** Returns the path of the innermost object around `path` that `fields` has. */
export function ancestorIn(fields: Fields, path: string): string | undefined {
  const parent = parentOf(path)
  return parent === undefined || fields.has(parent) ? parent : ancestorIn(fields, parent)
}

/** Returns a test for whether a path is within a dictionary of `fields`, or within a row that has no sample. */
function blankTest(fields: Fields): (path: string) => boolean {
  const parents = new Set(fields.keys().map(parentOf))
  return (path) => {
    const ancestor = ancestorIn(fields, path)
    if (ancestor === undefined || ancestor === STATE) return false
    const { kind } = fields.get(ancestor) as Field
    return kind === 'object'
      ? !parents.has(ancestor)
      : kind === ANY && parentOf(ancestor) === undefined
  }
}

export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return ANY
  if (typeof value !== 'object' || hasFields(value)) return typeof value
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

function encoded(value: unknown): string | undefined {
  try {
    return value === undefined ? undefined : encode(value, 'sample', Infinity)
  } catch {
    return undefined
  }
}
