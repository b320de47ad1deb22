import { reasonOf } from '@troupe/actor/spi'
import { checkValue } from '@troupe/crdt/spi'
import { type AnyMirror, nameOfMirror } from '../../api/mirror.ts'
import { TroupeError } from '../../errors.ts'

/** Runs a mirror's function. Throws INVALID_VALUE if it throws, or returns what cannot be replicated. */
export function checkedEntryOf(
  mirror: AnyMirror,
  state: unknown,
  id: string,
  bounds: { readonly bytesMax: number },
): unknown {
  let value: unknown
  try {
    value = mirror.entryOf(state, id)
  } catch (cause) {
    const advice = 'make it return undefined for a state without an entry'
    throw invalid(mirror, `threw for ${JSON.stringify(id)}: ${reasonOf(cause)}; ${advice}`, cause)
  }
  try {
    if (value !== undefined) checkValue(value, bounds)
    return value
  } catch (cause) {
    // An async function is invalid, but its rejection must not end the process.
    if (value instanceof Promise) value.catch(() => {})
    const problem = `returned what cannot be replicated for ${JSON.stringify(id)}`
    throw invalid(mirror, `${problem}: ${reasonOf(cause)}`, cause)
  }
}

function invalid(mirror: AnyMirror, problem: string, cause: unknown): TroupeError {
  const message = `the function of mirror ${nameOfMirror(mirror)} ${problem}`
  return new TroupeError('INVALID_VALUE', message, { cause })
}
