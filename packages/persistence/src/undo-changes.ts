import { isPlainJsonObject } from '@troupe/actor/spi'
import { deepCopy } from './copy-of-empty.ts'

/**
 * Runs `work`, and then undoes its changes to the plain objects, arrays, Maps and Sets of `constant`. A fold can reach
 * `empty` through its closure, as in `{ ...empty }.items.push(item)`, and other actors share that object.
 */
export function undoingChanges<T>(constant: unknown, work: () => T): T {
  const before = new Map<object, readonly unknown[]>()
  const save = (value: unknown): void => {
    if (typeof value !== 'object' || value === null || before.has(value)) return
    const contents = contentsOf(value)
    if (contents === undefined) return
    before.set(value, contents)
    // A state shares the members of a Set and the keys of a Map with `empty`, so its changes to them must stay.
    if (!(value instanceof Set))
      for (const part of value instanceof Map ? value.values() : contents) save(part)
  }
  save(constant)
  try {
    const result = work()
    // The result may hold a changed part, and must keep that change.
    return before.entries().some(hasChanged) ? deepCopy(result) : result
  } finally {
    for (const saved of before) if (hasChanged(saved)) restore(...saved)
  }
}

function hasChanged([value, contents]: readonly [object, readonly unknown[]]): boolean {
  const now = contentsOf(value) as readonly unknown[]
  return now.length !== contents.length || now.some((part, i) => !Object.is(part, contents[i]))
}

/** Lists a container's elements, or its keys followed by its values. Returns undefined for any other object. */
function contentsOf(value: object): readonly unknown[] | undefined {
  // An instance of a subclass cannot be copied, so it is the state's own.
  if (Symbol.iterator in value && !CONTAINERS.has(value.constructor)) return undefined
  if (Array.isArray(value) || value instanceof Set) return [...(value as Iterable<unknown>)]
  if (value instanceof Map) return [...value.keys(), ...value.values()]
  return isPlainJsonObject(value) ? [...Object.keys(value), ...Object.values(value)] : undefined
}

function restore(value: object, contents: readonly unknown[]): void {
  const half = contents.length / 2
  if (Array.isArray(value)) Object.assign(value, contents, { length: contents.length })
  else if (value instanceof Set) {
    value.clear()
    for (const element of contents) value.add(element)
  } else if (value instanceof Map) {
    value.clear()
    for (let i = 0; i < half; i++) value.set(contents[i], contents[half + i])
  } else {
    const keys = contents.slice(0, half) as string[]
    for (const key of Object.keys(value))
      if (!keys.includes(key)) Reflect.deleteProperty(value, key)
    keys.forEach((key, i) => Reflect.set(value, key, contents[half + i]))
  }
}

const CONTAINERS: ReadonlySet<unknown> = new Set([Array, Set, Map])
