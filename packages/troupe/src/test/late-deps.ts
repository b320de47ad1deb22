/** Lets a test delay the promises that an app's dependencies return. */
import { types } from 'node:util'

/** Gets a call that has returned a native promise, and returns the promise for its caller. */
export type OnCall = (
  path: string,
  args: readonly unknown[],
  result: Promise<unknown>,
) => Promise<unknown>

/** Views of dependencies. Each method runs on the original object, so private fields and built-in classes work. */
export class LateDeps {
  readonly #onCall: OnCall
  readonly #views = new WeakMap<object, Map<string, object>>()
  readonly #originals = new WeakMap<object, object>()

  constructor(onCall: OnCall) {
    this.#onCall = onCall
  }

  /** Plain data stays as it is, because a proxy cannot be cloned or stored. */
  viewOf(path: string, value: unknown): unknown {
    if (!hasMethods(value, DEPTH_MAX) || this.#originals.has(value)) return value
    // One method of a class serves all its instances, and has a view for each path.
    const key = typeof value === 'function' ? path : ''
    const known = this.#views.get(value)?.get(key)
    if (known !== undefined) return known
    const originalOf = (each: unknown): unknown => this.#originals.get(each as object) ?? each
    // A proxy must return the very properties of a frozen target.
    const isFrozen = typeof value === 'object' && Object.isFrozen(value)
    const target = isFrozen
      ? Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value))
      : value
    const view = new Proxy(target as object, {
      get: (_, name) => {
        const member: unknown = Reflect.get(value, name)
        const own = Object.getOwnPropertyDescriptor(target, name)
        const isFixed = own?.configurable === false && own.writable !== true
        if (isFixed || name === 'prototype' || name === 'constructor') return member
        return this.viewOf(`${path}.${String(name)}`, member)
      },
      set: (_, name, member) => Reflect.set(value, name, originalOf(member)),
      construct: (_, args, type) =>
        Reflect.construct(value as Callable, args, originalOf(type) as Callable),
      apply: (_, self, args: unknown[]) => {
        const result: unknown = Reflect.apply(
          value as Callable,
          originalOf(self),
          args.map(originalOf),
        )
        if (isNativePromise(result)) return this.#onCall(path, args, result)
        return result === originalOf(self) ? self : result
      },
    })
    this.#views.set(value, (this.#views.get(value) ?? new Map<string, object>()).set(key, view))
    this.#originals.set(view, value)
    return view
  }
}

type Callable = (...args: unknown[]) => unknown

function hasMethods(value: unknown, depth: number): value is object {
  if (typeof value === 'function') return true
  if (typeof value !== 'object' || value === null || isBuiltIn(value) || 'tell' in value)
    return false
  const prototype: unknown = Object.getPrototypeOf(value)
  if (types.isProxy(value) || (prototype !== null && Object.getPrototypeOf(prototype) !== null))
    return true
  return depth > 0 && Object.values(value).some((each) => hasMethods(each, depth - 1))
}

function isBuiltIn(value: object): boolean {
  const checks = [
    Array.isArray,
    types.isArrayBufferView,
    types.isAnyArrayBuffer,
    types.isDate,
    types.isMap,
  ]
  return (
    [...checks, types.isSet, types.isRegExp, types.isPromise, types.isKeyObject].some((is) =>
      is(value),
    ) || [URL, AbortController, AbortSignal].some((type) => value instanceof type)
  )
}

/** A query builder may extend `Promise`, or add methods to one, and may start only when it is awaited. */
function isNativePromise(value: unknown): value is Promise<unknown> {
  return (
    types.isPromise(value) &&
    value.constructor.name === 'Promise' &&
    Object.keys(value).length === 0
  )
}

const DEPTH_MAX = 4
