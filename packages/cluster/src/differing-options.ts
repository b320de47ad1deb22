import { isDeepStrictEqual } from 'node:util'

/**
 * Lists the keys of `known` whose values differ. Functions are compared by source text, because callers usually
 * recreate them for each call.
 */
export function differingOptions(first: object, second: object, known: object): readonly string[] {
  return Object.keys(known).filter((name) => {
    const a: unknown = first[name as keyof typeof first]
    const b: unknown = second[name as keyof typeof second]
    return typeof a === 'function' ? String(a) !== String(b) : !isDeepStrictEqual(a, b)
  })
}
