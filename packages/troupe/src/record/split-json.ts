/**
 * A large JSON text split into parts of a few kilobytes, each kept both as text and as parsed values. Pure. For most
 * states, copying the parsed values is several times faster than parsing the text, and comparing them with a new state
 * is faster than serializing that state. The values come only from `JSON.parse` and are never exposed, so they cannot
 * differ from the text.
 */
export class SplitJson {
  readonly text: string
  /** The parts of the array `[value]`, where `value` is the parsed `text`. */
  readonly #parts: readonly Part[]

  constructor(text: string, parts: readonly Part[] = [{ text, count: 1 }]) {
    this.text = text
    this.#parts = parts
  }

  copy(): unknown {
    return copyChildren(this.#parts, true)[0]
  }

  /**
   * Returns a `SplitJson` of `json` that reuses unchanged parts, or `this` if nothing changed. `json` must hold only
   * JSON values.
   */
  next(json: unknown): SplitJson {
    const parts = nextParts([json], true, this.#parts)
    if (parts === this.#parts) return this
    const text = textOf(parts)
    // If there are too many parts, start over with one. Parts never merge, so a large item moving through a list leaves
    // many tiny parts.
    return new SplitJson(text, partCount(parts) * PART_LENGTH_MIN > text.length ? undefined : parts)
  }

  /** Whether using this split would be slower than `JSON.parse` and `JSON.stringify`. */
  get isCostly(): boolean {
    return 2 * costlyLength(this.#parts, true) > this.text.length
  }
}

/** Consecutive children of an array or object. The children of an object are its entries. */
interface Part {
  /** The children's JSON, without the container's brackets. */
  readonly text: string
  readonly count: number
  /** The parsed children, cached on first use. */
  children?: readonly unknown[]
  /** The number of object entries in this part, cached by `costlyLength`. Small nested objects are not counted. */
  entries?: number
  /** Set if the part is one large container, which has parts of its own. */
  readonly inner?: Inner
}

interface Inner {
  readonly key: string | undefined
  readonly isArray: boolean
  readonly parts: readonly Part[]
}

type Entry = [key: string, value: unknown]

function partCount(parts: readonly Part[]): number {
  return parts.reduce((sum, { inner }) => sum + (inner ? partCount(inner.parts) : 0), parts.length)
}

/**
 * Sums the lengths of the parts that are not parsed yet, and of those with many small entries, which are slow to copy.
 */
function costlyLength(parts: readonly Part[], isArray: boolean): number {
  let length = 0
  for (const part of parts) {
    const { text, count, children, inner } = part
    if (inner !== undefined) length += costlyLength(inner.parts, inner.isArray)
    else if (children === undefined) length += text.length
    else {
      part.entries ??= (isArray ? 0 : count) + dictionaryEntries(children)
      if (part.entries * ENTRY_LENGTH_MIN > text.length) length += text.length
    }
  }
  return length
}

function dictionaryEntries(json: unknown): number {
  if (typeof json !== 'object' || json === null) return 0
  const values: unknown[] = Array.isArray(json) ? json : Object.values(json)
  let sum = values !== json && values.length >= DICTIONARY_KEYS ? values.length : 0
  for (const value of values) sum += dictionaryEntries(value)
  return sum
}

function copyChildren(parts: readonly Part[], isArray: boolean): unknown[] {
  const children: unknown[] = []
  for (const part of parts) {
    const { inner } = part
    if (inner === undefined) {
      for (const child of childrenOf(part, isArray)) children.push(copyOf(child))
      continue
    }
    const container = containerOf(copyChildren(inner.parts, inner.isArray), inner.isArray)
    children.push(isArray ? container : [inner.key, container])
  }
  return children
}

/** Splits `children` into parts, reusing the unchanged ones. Returns `before` itself if nothing differs. */
function nextParts(
  children: readonly unknown[],
  isArray: boolean,
  before: readonly Part[],
): readonly Part[] {
  const parts: Part[] = []
  let from = 0
  for (const [i, part] of before.entries()) {
    // Appended children join the last part.
    const isOpen = i === before.length - 1 && part.inner === undefined
    const run = children.slice(from, isOpen ? undefined : from + part.count)
    if (run.length === 0) break
    from += run.length
    if (part.inner !== undefined) parts.push(nested(run[0], isArray, part))
    else if (isEqual(run, childrenOf(part, isArray))) parts.push(part)
    else parts.push(...divided(run, isArray, part))
  }
  if (from < children.length) parts.push(flat(children.slice(from), isArray))
  const isSame = parts.length === before.length && parts.every((part, i) => part === before[i])
  return isSame ? before : parts
}

/**
 * Splits the changed children in `run` into parts. To avoid serializing the children twice, estimates their size from
 * the old part, `before`.
 */
function divided(run: readonly unknown[], isArray: boolean, before: Part): Part[] {
  if (before.text.length < 2 * PART_LENGTH) return [flat(run, isArray)]
  if (run.length === 1) return [nested(run[0], isArray, before)]
  const count = Math.ceil((run.length * PART_LENGTH) / before.text.length)
  const parts: Part[] = []
  for (let from = 0; from < run.length; from += count)
    parts.push(flat(run.slice(from, from + count), isArray))
  return parts
}

function nested(child: unknown, isInArray: boolean, before: Part): Part {
  const [key, value] = isInArray ? [undefined, child] : (child as Entry)
  if (typeof value !== 'object' || value === null || 'toJSON' in value)
    return flat([child], isInArray)
  const isArray = Array.isArray(value)
  const children = isArray ? (value as unknown[]) : Object.entries(value)
  const { inner } = before
  const parts =
    inner?.isArray === isArray
      ? nextParts(children, isArray, inner.parts)
      : children.length === 0
        ? []
        : divided(children, isArray, before)
  if (parts === inner?.parts && key === inner.key) return before
  const label = key === undefined ? '' : `${JSON.stringify(key)}:`
  const text = isArray ? `${label}[${textOf(parts)}]` : `${label}{${textOf(parts)}}`
  return { text, count: 1, inner: { key, isArray, parts } }
}

function flat(run: readonly unknown[], isArray: boolean): Part {
  return { text: JSON.stringify(containerOf(run, isArray)).slice(1, -1), count: run.length }
}

/** Concatenates the parts without `join`, which would copy the text at each nesting level. */
function textOf(parts: readonly Part[]): string {
  // Skip empty parts, which occur if a getter returns undefined after the state was validated.
  return parts.reduce((all, { text }) => (all && text ? `${all},${text}` : all || text), '')
}

function containerOf(children: readonly unknown[], isArray: boolean): object {
  return isArray ? children : Object.fromEntries(children as Entry[])
}

function childrenOf(part: Part, isArray: boolean): readonly unknown[] {
  return (part.children ??= isArray
    ? (JSON.parse(`[${part.text}]`) as unknown[])
    : Object.entries(JSON.parse(`{${part.text}}`) as object))
}

function copyOf(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(copyOf)
  // The spread makes every key an own property, so assigning `__proto__` is safe.
  const copy: Record<string, unknown> = { ...json }
  for (const key in copy) {
    const value = copy[key]
    if (typeof value === 'object' && Object.hasOwn(copy, key)) copy[key] = copyOf(value)
  }
  return copy
}

/** Checks whether two values serialize identically, including key order. */
function isEqual(json: unknown, parsed: unknown): boolean {
  if (typeof json !== 'object' || json === null) return json === parsed
  if (typeof parsed !== 'object' || parsed === null) return false
  if (Array.isArray(json) || Array.isArray(parsed)) {
    if (!Array.isArray(json) || !Array.isArray(parsed) || json.length !== parsed.length)
      return false
    for (let i = 0; i < json.length; i++) if (!isEqual(json[i], parsed[i])) return false
    return true
  }
  const keys = Object.keys(parsed)
  let i = 0
  for (const key in json) {
    if (key !== keys[i++]) return false
    const [a, b] = [json[key as never], parsed[key as never]]
    if (a !== b && !isEqual(a, b)) return false
  }
  return i === keys.length
}

const PART_LENGTH = 4_096
/** The minimum average part length, about equal to a part's memory overhead. */
const PART_LENGTH_MIN = 128
const ENTRY_LENGTH_MIN = 128
/** V8 parses an object with at least this many keys into a hash table. */
const DICTIONARY_KEYS = 128
