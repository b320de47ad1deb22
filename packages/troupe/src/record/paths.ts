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
  return path
    .split('.')
    .slice(1)
    .map((step) => step.replaceAll('%2E', '.').replaceAll('%25', '%'))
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

/** Lists `sample` and its fields at any depth, each object before its fields. Leaves out the keys of a dictionary. */
export function* pathsOf(sample: unknown, path: string): Generator<readonly [string, unknown]> {
  yield [path, sample]
  if (!hasFields(sample) || (path !== STATE && countOf(sample) > FIELDS_MAX)) return
  for (const [name, value] of Object.entries(sample)) yield* pathsOf(value, childOf(path, name))
}

/** Counts the fields at any depth, up to just above `FIELDS_MAX`. */
function countOf(value: unknown): number {
  let count = 0
  for (const item of hasFields(value) ? Object.values(value) : [])
    if ((count += 1 + countOf(item)) > FIELDS_MAX) break
  return count
}

/** An inner object or a row with more fields, at any depth, is taken for a dictionary. */
const FIELDS_MAX = 500
