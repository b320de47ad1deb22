/** Fills missing fields into a stored value. Pure. */
import { hasFields } from '../api/defaults.ts'
import { absenceKey } from '../record/absent-fields.ts'
import { parentOf, stepsOf } from '../record/paths.ts'
import { decode } from '../values.ts'
import type { Field, Fields } from './fields.ts'

/** A field that can be filled into a stored value. */
export interface Fill extends Field {
  readonly name: string
  readonly path: string
  /** The field's key in a record's `absent`. */
  readonly key: string
  readonly inner: Fill[]
}

/** Returns a copy of `value` with the missing fields that `valueOf` gives a value, or `value` itself if there is none. */
export function filled(
  value: unknown,
  fills: readonly Fill[],
  valueOf: (fill: Fill) => string | undefined | false,
): unknown {
  if (!hasFields(value)) return value
  let result = value
  for (const fill of fills) {
    const { name, inner } = fill
    const text = !Object.hasOwn(value, name) && valueOf(fill)
    if (!text && (inner.length === 0 || !Object.hasOwn(value, name))) continue
    const item = filled(text ? decode(text) : value[name], inner, valueOf)
    if (text || !Object.is(item, value[name])) result = { ...result, [name]: item }
  }
  return result
}

/** Returns whether the record of shapes shows that a stored value can lack this field only because a release did. */
export function isFilled({ fill, isRetired }: Field): boolean {
  return (fill === 'Added' || fill === 'Removed') && !isRetired
}

/** Arranges the fields below `root` as a tree. */
export function fillsOf(fields: Fields, root: string): Fill[] {
  const lists = new Map<string | undefined, Fill[]>([[root, []]])
  for (const [path, field] of fields) {
    const siblings = lists.get(parentOf(path))
    if (siblings === undefined) continue
    const [name, inner] = [stepsOf(path).at(-1) as string, []]
    siblings.push({ ...field, name, path, key: absenceKey(path), inner })
    lists.set(path, inner)
  }
  return lists.get(root) as Fill[]
}
