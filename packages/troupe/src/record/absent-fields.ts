/** Tells the fields that were added to an entity type's `state` from those that a stored state has lost. Pure. */
import { hasFields } from '../api/defaults.ts'
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { decode } from '../values.ts'
import { type Absence, type AbsentFields, NONE_ABSENT } from './record.ts'

type Initial = Pick<Definition, 'name' | 'fields' | 'initialState'>

/** Lists the top-level fields of the initial state that `state` lacks. */
export function missingFields(
  { fields }: Pick<Definition, 'fields'>,
  state: unknown,
): readonly string[] {
  return hasFields(state) ? fields.filter((field) => !Object.hasOwn(state, field)) : []
}

/** Returns a copy of `state` with the initial value of each added field, or `state` itself if there is none. */
export function withAddedFields(
  definition: Initial,
  state: unknown,
  absent: AbsentFields | undefined,
): unknown {
  if (absent === undefined) return state
  const added = missingFields(definition, state).filter((field) => !Object.hasOwn(absent, field))
  if (added.length === 0) return state
  const initial = decode(definition.initialState) as Record<string, unknown>
  return { ...(state as object), ...Object.fromEntries(added.map((key) => [key, initial[key]])) }
}

/**
 * Returns the `absent` of a record with this state. A field that `known` does not list gets `reason`. A listed field
 * stays listed while it is absent, because another release of the app may have it in its initial state.
 */
export function absentFieldsOf(
  definition: Initial,
  state: unknown,
  known: AbsentFields | undefined,
  reason: Absence,
): AbsentFields | undefined {
  if (!hasFields(state)) return undefined
  if ((known ?? NONE_ABSENT) === NONE_ABSENT && hasAll(state, definition.fields)) return NONE_ABSENT
  const entries = [
    ...missingFields(definition, state).map((field) => [field, reason] as const),
    ...Object.entries(known ?? NONE_ABSENT).filter(([field]) => !Object.hasOwn(state, field)),
  ]
  return entries.length === 0 ? NONE_ABSENT : Object.fromEntries(entries)
}

/** Lists the fields of the initial state that are neither filled nor known to be deleted. */
export function unexplainedFields(
  { fields }: Initial,
  absent: AbsentFields | undefined,
): readonly string[] {
  return fields.filter((field) => absent?.[field] === 'unknown')
}

/**
 * Throws if the encoded state `after` has NaN in a field of the initial state that `before` lacks, as `+= 1` leaves it.
 * A field that a method has deleted is exempt.
 */
export function refuseNaNOfAbsentField(
  definition: Initial,
  before: string,
  after: string,
  absent: AbsentFields | undefined,
): void {
  // Each write gets here. A search that starts with a quote is slow, because JSON is full of them.
  if (!after.includes('NaN"}')) return
  const paths = pathsOfNewNaN(decode(definition.initialState), decode(before), decode(after))
  const path = paths.find((each) => absent?.[each] !== 'deleted')
  if (path === undefined) return
  throw new TroupeError(
    'INVALID_VALUE',
    `state.${path} of ${definition.name} would become NaN, because the stored state lacks that field; list a top-level field under defaults, or raise version and add the field in migrate`,
  )
}

function pathsOfNewNaN(initial: unknown, before: unknown, after: unknown): string[] {
  if (!hasFields(initial) || !hasFields(before) || !hasFields(after)) return []
  return Object.entries(initial).flatMap(([field, first]) => {
    if (Object.hasOwn(before, field))
      return pathsOfNewNaN(first, before[field], after[field]).map((path) => `${field}.${path}`)
    return Number.isNaN(after[field]) && first !== undefined && !Number.isNaN(first) ? [field] : []
  })
}

/** Allocates nothing, because each write checks its state. */
function hasAll(state: object, fields: readonly string[]): boolean {
  for (const field of fields) if (!Object.hasOwn(state, field)) return false
  return true
}
