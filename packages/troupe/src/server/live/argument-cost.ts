/** Limits the cost of decoding a user's arguments, because even small inputs can be slow to decode. Pure. */
import { TroupeError } from '../../errors.ts'

/** Estimates the number of values in JSON, much faster than parsing. */
export function countValues(text: string): number {
  let count = 0
  let isInString = false
  for (let i = 0; i < text.length; i++) {
    const character = text[i]
    if (character === '"') isInString = !isInString
    else if (isInString) i += character === '\\' ? 1 : 0
    else if (character === ',' || character === '[' || character === '{') count++
  }
  return count
}

/** Throws VALUE_TOO_LARGE if `text` is too costly to decode. May also throw for invalid JSON. */
export function checkCost(text: string): void {
  if (countValues(text) > VALUES_MAX) throw tooCostly()
  if (!text.includes('$type')) return
  let keys = 0
  JSON.parse(text, (_, json: { readonly $type?: unknown; readonly value?: unknown } | null) => {
    const { $type, value } = json ?? {}
    if ($type === 'bigint' && (typeof value !== 'string' || value.length > DIGITS_MAX))
      throw tooCostly()
    // Limit the number of keys, because keys with colliding hashes make insertion quadratic.
    if (($type === 'Map' || $type === 'Set') && Array.isArray(value)) keys += value.length
    if (keys > KEYS_MAX) throw tooCostly()
    return json
  })
}

function tooCostly(): TroupeError {
  return new TroupeError('VALUE_TOO_LARGE', 'the arguments of a user exceed a limit; send less')
}

const VALUES_MAX = 50_000
const DIGITS_MAX = 1_000
/** Limits the keys of all maps and sets together. */
const KEYS_MAX = 1_000
