import { TroupeError } from '../errors.ts'
import { decode, encode } from '../values.ts'

/** The values for the top-level fields that a state or row lacks: `defaults`, or one entry of `rowDefaults`. */
export class Defaults {
  /** Each field with its encoded value. */
  readonly fields: readonly (readonly [name: string, value: string])[]

  /** `label` names the option in errors. */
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

  /** Returns `value` itself if it lacks no field or is not an object. Otherwise returns a filled copy. */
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

/** Whether the value is a plain object, also one of another realm (Jest). Arrays, maps and dates are not. */
export function hasFields(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
