import { isPlainJsonObject } from '@troupe/actor/spi'
import { deepCopy } from './copy-of-empty.ts'

/**
 * Runs `work`, and then undoes its changes to the plain objects, arrays, Maps and Sets of `constant`. A fold can reach
 * `empty` through its closure, as in `{ ...empty }.items.push(item)`, and other actors share that object.
 */
export function undoingChanges<T>(constant: unknown, work: () => T): T {
  if (typeof constant !== 'object' || constant === null) return work()
  const before = snapshotOf(constant)
  let changed: Snapshot | undefined
  try {
    const result = work()
    changed = before.filter(hasChanged)
    // The result may hold a changed part, and must keep that change.
    return changed.length > 0 ? deepCopy(result) : result
  } finally {
    for (const saved of changed ?? before.filter(hasChanged)) restore(saved)
  }
}

interface Saved {
  readonly container: object
  readonly contents: readonly unknown[]
}
type Snapshot = readonly Saved[]

/** Saves the containers of `constant`. A large one's last snapshot is reused, because comparing is much faster than saving. */
function snapshotOf(constant: object): Snapshot {
  const last = largeSnapshots.get(constant)?.deref()
  // The app may have changed the constant outside a fold, and such a change must stay.
  if (last !== undefined && !last.some(hasChanged)) return last
  const snapshot: Saved[] = []
  const seen = new Set<object>()
  let size = 0
  const save = (value: unknown): void => {
    if (typeof value !== 'object' || value === null || seen.has(value)) return
    const contents = contentsOf(value)
    if (contents === undefined) return
    seen.add(value)
    snapshot.push({ container: value, contents })
    size += contents.length
    // A state shares the members of a Set and the keys of a Map with `empty`, so its changes to them must stay.
    if (!(value instanceof Set))
      for (const part of value instanceof Map ? value.values() : contents) save(part)
  }
  save(constant)
  if (size >= LARGE_SIZE) largeSnapshots.set(constant, new WeakRef(snapshot))
  return snapshot
}

/** The snapshots are held weakly, because each actor may have an `empty` of its own. */
const largeSnapshots = new WeakMap<object, WeakRef<Snapshot>>()
/** The number of keys and values from which a snapshot is kept. */
const LARGE_SIZE = 100

/** Copies no contents, because each event runs it for each container. */
function hasChanged({ container, contents }: Saved): boolean {
  const half = contents.length / 2
  let i = 0
  if (Array.isArray(container)) {
    while (i < container.length && Object.is(container[i], contents[i])) i++
    return i < container.length || container.length !== contents.length
  }
  if (container instanceof Set) {
    for (const element of container) if (!Object.is(element, contents[i++])) return true
    return i !== contents.length
  }
  if (container instanceof Map) {
    for (const [key, value] of container)
      if (!Object.is(key, contents[i]) || !Object.is(value, contents[half + i++])) return true
  } else {
    const fields = container as Readonly<Record<string, unknown>>
    for (const key in fields) {
      if (!Object.prototype.hasOwnProperty.call(fields, key)) continue
      if (key !== contents[i] || !Object.is(fields[key], contents[half + i++])) return true
    }
  }
  return i !== half
}

/** Lists a container's elements, or its keys followed by its values. Returns undefined for any other object. */
function contentsOf(value: object): readonly unknown[] | undefined {
  // An instance of a subclass cannot be copied, so it is the state's own.
  if (Symbol.iterator in value && !CONTAINERS.has(value.constructor)) return undefined
  if (Array.isArray(value) || value instanceof Set) return [...(value as Iterable<unknown>)]
  if (value instanceof Map) return [...value.keys(), ...value.values()]
  return isPlainJsonObject(value) ? [...Object.keys(value), ...Object.values(value)] : undefined
}

function restore({ container: value, contents }: Saved): void {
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
