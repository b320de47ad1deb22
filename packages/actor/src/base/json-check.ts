/**
 * Describes the first part of `value` that JSON would change or drop, starting with its path from `name`, or returns
 * undefined. An undefined property counts as absent, and -0 as 0. With `allowsInstances`, an instance may lose its
 * class, as it does in a message.
 */
export function jsonProblem(
  value: unknown,
  name: string,
  allowsInstances = false,
): string | undefined {
  const problem = firstJsonProblem(value, 0, allowsInstances)
  if (problem !== undefined) return name + problem
  observer?.(value)
  return undefined
}

/**
 * Calls `accepted` with each value that passes `jsonProblem` while `encode` runs. Codecs have no logger, so this lets
 * their caller log warnings.
 */
export function observeJson<T>(accepted: (value: unknown) => void, encode: () => T): T {
  const outer = observer
  observer = accepted
  try {
    return encode()
  } finally {
    observer = outer
  }
}

let observer: ((value: unknown) => void) | undefined

/** True for object literals of any realm (`node:vm`, Jest), and for objects without a prototype. */
export function isPlainJsonObject(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === Object.prototype || prototype === null) return true
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf')
}

/** Describes a Temporal value or raw JSON, which an encoder would silently turn into another type, and names the cure. */
export function textFormProblem(value: object): string | undefined {
  if (JSON.isRawJSON(value)) return 'raw JSON; use its text, or a bigint where that is allowed'
  const tag: unknown = Reflect.get(value, Symbol.toStringTag)
  return typeof tag === 'string' && tag.startsWith('Temporal.')
    ? `a ${tag}; use its toString(), and restore it with ${tag}.from`
    : undefined
}

/** Finds the first problem. Its path is built as the recursion unwinds, so valid values allocate no strings. */
function firstJsonProblem(
  value: unknown,
  depth: number,
  allowsInstances: boolean,
): string | undefined {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return undefined
  if (typeof value === 'number')
    return Number.isFinite(value) ? undefined : describeLoss(`is ${value}`)
  if (typeof value !== 'object') return describeLoss(`is of type ${typeof value}`)
  if (depth > DEPTH_MAX) return describeLoss('is nested too deeply, or contains itself')
  const record = value as Record<string, unknown>
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const problem = firstJsonProblem(value[i], depth + 1, allowsInstances)
      if (problem !== undefined) return `[${i}]${problem}`
    }
  } else {
    if (typeof record['tell'] === 'function') return REF
    const problem = value.constructor === Object ? undefined : textFormProblem(value)
    if (problem !== undefined) return ` is ${problem}`
    if (!isPlainJsonObject(value)) {
      if (!allowsInstances || !jsonKeepsContent(record)) {
        return describeLoss(
          `is a ${(value.constructor as { name: string } | undefined)?.name || 'class instance'}`,
        )
      }
      if (typeof record['toJSON'] === 'function')
        return firstJsonProblem(record['toJSON'](), depth + 1, allowsInstances)
    }
    for (const key in record) {
      if (allowsInstances && !Object.hasOwn(record, key)) continue
      const property = record[key]
      const problem =
        property === undefined ? undefined : firstJsonProblem(property, depth + 1, allowsInstances)
      if (problem !== undefined) return `.${key}${problem}`
    }
  }
  return typeof record['toJSON'] === 'function' ? describeLoss('has a toJSON method') : undefined
}

/** Whether JSON keeps the data of an instance, as its `toJSON()` or as its own fields. */
function jsonKeepsContent(instance: Record<string, unknown>): boolean {
  const tag = Object.prototype.toString.call(instance)
  // A consumer would get a Date or a Buffer at first, and another type after a restart.
  if (tag === '[object Date]' || ArrayBuffer.isView(instance)) return false
  if (typeof instance['toJSON'] === 'function') return true
  return tag === '[object Object]' && Object.keys(instance).length > 0 && !inheritsGetter(instance)
}

/** Whether the value's class has a getter, whose value a copy of its own fields would lack. */
export function inheritsGetter(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value)
  // The root of the chain is `Object.prototype`, of any realm.
  if (prototype === null || Reflect.getPrototypeOf(prototype) === null) return false
  return hasGetter.getOrInsertComputed(
    prototype,
    () =>
      Object.values(Object.getOwnPropertyDescriptors(prototype)).some((each) => 'get' in each) ||
      inheritsGetter(prototype),
  )
}

const hasGetter = new WeakMap<object, boolean>()

function describeLoss(fact: string): string {
  return ` ${fact}, which JSON cannot preserve; store plain data, or use a custom codec`
}

const REF =
  ' is a ref, and its actor may be gone when the value is loaded; store an entity id, and keep reply refs outside stored data'
const DEPTH_MAX = 100
