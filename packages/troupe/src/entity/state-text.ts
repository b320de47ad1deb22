import { inspect } from 'node:util'

/**
 * Formats a behavior's state on one line. Unlike `util.inspect`, it stops traversing at `lengthMax` characters. It
 * shows getters as `[Getter]`, and never throws.
 */
export function stateText(state: unknown, lengthMax: number): string {
  let text = ''
  try {
    for (const part of partsOf(state, [], lengthMax))
      if ((text += part).length > lengthMax) return `${text.slice(0, lengthMax)}…`
    return text
  } catch {
    return `${text}(cannot be shown)`
  }
}

function* partsOf(
  value: unknown,
  parents: readonly unknown[],
  lengthMax: number,
): Generator<string> {
  if (parents.includes(value)) return yield '[Circular]'
  if (typeof value !== 'object' || value === null || isOpaque(value))
    return yield inspect(value, {
      depth: 0,
      breakLength: Infinity,
      compact: true,
      maxStringLength: lengthMax,
    })
  if (parents.length === DEPTH_MAX) return yield '…'
  const inner = (each: unknown): Generator<string> => partsOf(each, [...parents, value], lengthMax)
  const [isMap, isList] = [value instanceof Map, Array.isArray(value) || value instanceof Set]
  let separator = ' '
  yield isList ? '[' : '{'
  for (const item of (isMap || isList ? value : keysOf(value)) as Iterable<unknown>) {
    yield separator
    separator = ', '
    if (isList) yield* inner(item)
    else if (isMap) {
      yield* inner((item as unknown[])[0])
      yield ' => '
      yield* inner((item as unknown[])[1])
    } else {
      const key = item as string
      yield `${/^[\w$]+$/.test(key) ? key : inspect(key)}: `
      const field = Object.getOwnPropertyDescriptor(value, key)
      yield* field?.get ? ['[Getter]'] : inner(field?.value)
    }
  }
  yield `${separator === ' ' ? '' : ' '}${isList ? ']' : '}'}`
}

/** Returns whether a value's fields do not describe it. A ref, for example, prints as its path. */
function isOpaque(value: object): boolean {
  return inspect.custom in value || value instanceof Date || ArrayBuffer.isView(value)
}

/** Lists an object's keys. For a large object, caches the first keys, because listing is slow. */
function keysOf(value: object): readonly string[] {
  const known = firstKeys.get(value)
  if (known?.every((key) => key in value)) return known
  const keys = Object.keys(value)
  if (keys.length > KEYS_MAX) firstKeys.set(value, keys.slice(0, KEYS_MAX))
  return keys
}

const firstKeys = new WeakMap<object, readonly string[]>()
const KEYS_MAX = 5_000
const DEPTH_MAX = 20
