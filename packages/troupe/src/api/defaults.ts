import { TroupeError } from '../errors.ts'
import { decode, encode } from '../values.ts'

/** Default values for top-level fields missing from a stored state or row (`defaults` and `rowDefaults`). */
export class Defaults {
  /** Each field with its encoded value. */
  readonly fields: readonly (readonly [name: string, value: string])[]

  constructor(values: unknown, label: string) {
    if (!hasFields(values))
      throw new TroupeError(
        'INVALID_DEFINITION',
        `${label} must be an object with a value for each new field`,
      )
    this.fields = Object.keys(values).map((name) => [
      name,
      encode(values[name], `${label}.${name}`),
    ])
  }

  /** Returns a copy of `value` with missing fields filled in, or `value` itself if complete or not a plain object. */
  fill(value: unknown): unknown {
    let filled = value as object
    if (typeof value !== 'object' || value === null) return value
    for (const [name, text] of this.fields) {
      if (Object.hasOwn(value, name)) continue
      if (!hasFields(value)) return value
      filled = { ...filled, [name]: decode(text) }
    }
    return filled
  }
}

export const NO_DEFAULTS: Defaults = new Defaults({}, 'defaults')

/** Checks for a plain object, even from another realm (as under Jest). */
export function hasFields(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
