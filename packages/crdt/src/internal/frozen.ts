import { copyValue } from '../wire/value.ts'

/**
 * Returns stored data in a form through which a reader cannot change it. The first read freezes it deeply, and later
 * ones cost nothing. Bytes cannot be frozen, so each read copies them, and the objects that contain them.
 */
export function frozen(data: unknown): unknown {
  // Unlike `Object.isFrozen`, this test does not grow with the object.
  if (typeof data !== 'object' || data === null || !Object.isExtensible(data)) return data
  if (ArrayBuffer.isView(data)) return copyValue(data)
  if (data instanceof Date) return Object.freeze(Object.defineProperties(data, DATE_MUTATORS))
  if (data instanceof Map) {
    // Only the keys and values are stored objects. The pairs are not.
    const [keys, values] = [[...data.keys()], [...data.values()]]
    const [keyViews, views] = [viewsOf(keys), viewsOf(values)]
    const isShared = keyViews === keys && views === values
    const map = isShared ? data : new Map(keyViews.map((key, index) => [key, views[index]]))
    return Object.freeze(Object.defineProperties(map, MAP_MUTATORS))
  }
  if (data instanceof Set) {
    const items = [...data]
    const views = viewsOf(items)
    const set = views === items ? data : new Set(views)
    return Object.freeze(Object.defineProperties(set, SET_MUTATORS))
  }
  return Object.freeze(Array.isArray(data) ? viewsOf(data) : fieldViewsOf(data as Fields))
}

type Fields = Record<string, unknown>

/** Returns the views of `items`, or `items` itself if each is its own view. */
function viewsOf(items: unknown[]): unknown[] {
  let views = items
  for (let index = 0; index < items.length; index++) {
    const item = items[index]
    const view = frozen(item)
    if (Object.is(view, item)) continue
    if (views === items) views = items.slice()
    views[index] = view
  }
  return views
}

/** Works like `viewsOf`, for the properties of a plain object. */
function fieldViewsOf(fields: Fields): Fields {
  let views = fields
  for (const name in fields) {
    const item = fields[name]
    const view = frozen(item)
    if (Object.is(view, item)) continue
    if (views === fields)
      views = Object.setPrototypeOf({ ...fields }, Object.getPrototypeOf(fields)) as Fields
    views[name] = view
  }
  return views
}

/** Returns properties that hide the given methods, which `Object.freeze` does not disable. */
function refusing(names: readonly string[]): PropertyDescriptorMap {
  return Object.fromEntries(names.map((name) => [name, { value: refuseChange }]))
}

function refuseChange(): never {
  throw new TypeError(
    'a replicated value is read-only here; change it in the callback of data.update, and write it back',
  )
}

const MAP_MUTATORS = refusing(['set', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'])
const SET_MUTATORS = refusing(['add', 'delete', 'clear'])
const DATE_MUTATORS = refusing(
  Object.getOwnPropertyNames(Date.prototype).filter((name) => name.startsWith('set')),
)
