import { inspect } from 'node:util'
import { shortened } from '../terminal.ts'
import { encode } from '../values.ts'

/** Like `encode`, but for any value, such as a reply with a ref or a CRDT. A large one becomes a truncated string. */
export function shownJson(value: unknown): string {
  const text =
    encoded(() => value) ??
    encoded(() => JSON.parse(JSON.stringify(value, plain))) ??
    JSON.stringify(inspect(value))
  return text.length > LENGTH_MAX ? JSON.stringify(shortened(text, LENGTH_MAX)) : text
}

function encoded(value: () => unknown): string | undefined {
  try {
    return encode(value(), 'value', Infinity)
  } catch {
    return undefined
  }
}

function plain(_key: string, value: unknown): unknown {
  if (value instanceof Map || value instanceof Set) return [...value]
  return value instanceof Error || typeof value === 'bigint' ? String(value) : value
}

const LENGTH_MAX = 50_000
