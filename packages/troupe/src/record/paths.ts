/**
 * Names the fields of a stored value by paths of stored names. A path starts with nothing for the state, as in
 * `.limits.day`, or with a collection or stream, as in `c/holds.cents` and `s/log.at`. Pure.
 */
import { hasFields } from '../api/defaults.ts'

export const STATE = ''

export function childOf(path: string, name: string): string {
  return `${path}.${name.replaceAll('%', '%25').replaceAll('.', '%2E')}`
}

/** Returns undefined for the state, a collection or a stream. */
export function parentOf(path: string): string | undefined {
  return path.includes('.') ? path.slice(0, path.lastIndexOf('.')) : undefined
}

export function rootOf(path: string): string {
  return path.split('.', 1)[0] as string
}

/** Returns the names below the root. */
export function stepsOf(path: string): string[] {
  return path.split('.').slice(1).map(decodeURIComponent)
}

export function valueAt(value: unknown, steps: readonly string[]): unknown {
  return steps.reduce(
    (each, name) => (hasFields(each) && Object.hasOwn(each, name) ? each[name] : undefined),
    value,
  )
}

/** Returns whether `value` has the object to which a field belongs, and that object lacks the field. */
export function lacks(value: unknown, steps: readonly string[]): boolean {
  const parent = valueAt(value, steps.slice(0, -1))
  return hasFields(parent) && !Object.hasOwn(parent, steps.at(-1) as string)
}

/** Lists `sample` and its fields at any depth, each object before its fields. */
export function* pathsOf(sample: unknown, path: string): Generator<readonly [string, unknown]> {
  yield [path, sample]
  const fields = hasFields(sample) ? Object.entries(sample) : []
  if (path === STATE || fields.length <= FIELDS_MAX)
    for (const [name, value] of fields) yield* pathsOf(value, childOf(path, name))
}

/** An inner object or a row with more fields is a dictionary. */
const FIELDS_MAX = 200
