/** Lets a test delay the promises that an app's dependencies return. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { KeyObject } from 'node:crypto'
import { types } from 'node:util'
import { type BlindSpot, depOf } from './blind-spots.ts'
import {
  hasMethod,
  isBuilder,
  isDatabase,
  isDriver,
  isQuery,
  isTransaction,
  lendsObject,
  runsTransaction,
} from './database-shapes.ts'

/** Intercepts a dependency call's native promise, and returns the promise that the caller gets. */
export type OnCall = (
  path: string,
  args: readonly unknown[],
  result: Promise<unknown>,
) => Promise<unknown>

export type OnMissed = (path: string, kind: BlindSpot) => void

/**
 * With `deepDeps`, tracks whether the running code is inside a transaction or statement, where calls must not be
 * delayed.
 */
const enclosing = new AsyncLocalStorage<{ isOpen: boolean }>()

/**
 * Wraps dependencies in proxies. Each method runs on the original object, so private fields and built-in classes work.
 */
export class LateDeps {
  readonly #onCall: OnCall
  readonly #views = new WeakMap<object, Map<string, object>>()
  readonly #originals = new WeakMap<object, object>()
  readonly #onMissed: OnMissed
  readonly #isDeep: boolean
  /**
   * Records which dependency (`user`) holds which database client (`driver`), directly or indirectly. These references
   * bypass the proxies, so calls through them cannot be delayed.
   */
  readonly #drivers: (readonly [user: string, driver: string])[] = []
  /**
   * The dependencies whose factory returned a promise. An async factory might use a database only to load initial data,
   * so holding its dependency does not count as holding the database client.
   */
  readonly #loaded = new Set<string>()
  /** The query builders and clients that are inside a transaction. */
  readonly #transacting = new Set<unknown>()

  constructor(onCall: OnCall, onMissed: OnMissed = () => {}, isDeep: boolean = false) {
    this.#onCall = onCall
    this.#onMissed = onMissed
    this.#isDeep = isDeep
  }

  /** Creates the dependency named `user`. With `deepDeps`, `factory` sees proxies of the other dependencies. */
  async create(user: string, deps: object, factory: () => unknown): Promise<unknown> {
    const before = Object.getOwnPropertyDescriptors(deps)
    for (const [name, own] of Object.entries(before)) {
      const get = (): unknown => {
        if (this.#isDeep) return this.viewOf(name, own.value)
        if (isDriver(own.value)) this.#drivers.push([user, name])
        else if (!this.#loaded.has(name) && !hasMethod(own.value, 'warn'))
          for (const [each, driver] of this.#drivers)
            if (each === name) this.#drivers.push([user, driver])
        return own.value
      }
      const set = (dep: unknown): void => void (own.value = dep)
      Object.defineProperty(deps, name, { get, set })
    }
    try {
      const dep = factory()
      if (types.isPromise(dep)) this.#loaded.add(user)
      return await dep
    } finally {
      Object.defineProperties(deps, before)
    }
  }

  /** Returns a proxy of `value`. Plain data is returned unchanged, because proxies cannot be cloned or stored. */
  viewOf(path: string, value: unknown): unknown {
    return hasMethods(value, DEPTH_MAX) ? this.#proxyOf(path, value) : value
  }

  #proxyOf(path: string, value: object): object {
    if (this.#originals.has(value)) return value
    const isLazy = this.#isDeep && hasMethod(value, 'then')
    // A proxy reports calls under its `path`, so a function reachable by several paths needs a proxy for each.
    const key = typeof value === 'function' || isLazy ? path : ''
    const known = this.#views.get(value)?.get(key)
    if (known !== undefined) return known
    const originalOf = (each: unknown): unknown => this.#originals.get(each as object) ?? each
    // A proxy cannot replace the properties of a frozen target, so proxy a copy.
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
        if (isLazy && member && (name === 'then' || name === 'catch' || name === 'finally'))
          return (...handlers: unknown[]) => {
            const run = (): Promise<unknown> => new Promise((resolve) => resolve(value))
            const result = this.#call(path.replace(/\(\)$/, ''), run, value, [])
            return (result as Record<typeof name, Callable>)[name](...handlers)
          }
        return this.viewOf(`${path}.${String(name)}`, member)
      },
      set: (_, name, member) => Reflect.set(value, name, originalOf(member)),
      construct: (_, args, type) =>
        Reflect.construct(value as Callable, args, originalOf(type) as Callable),
      apply: (_, self, args: unknown[]) => {
        const result = this.#call(path, value as Callable, originalOf(self), args.map(originalOf))
        return result === originalOf(self) ? self : result
      },
    })
    this.#views.set(value, (this.#views.get(value) ?? new Map<string, object>()).set(key, view))
    this.#originals.set(view, value)
    return view
  }

  #call(path: string, method: Callable, self: unknown, args: readonly unknown[]): unknown {
    const run = (): unknown => Reflect.apply(method, self, args)
    // With `deepDeps`, do not delay calls inside a transaction. Other statements could wait for the transaction's row
    // locks, and virtual time stops while they wait.
    if (this.#isDeep && (enclosing.getStore()?.isOpen || this.#isTransacting(path, self, args)))
      return run()
    const isOuter = runsTransaction(path, args)
    const scope = { isOpen: this.#isDeep && (isOuter || isBuilder(self)) }
    const result = scope.isOpen ? enclosing.run(scope, run) : run()
    const end = (value?: unknown): void => {
      scope.isOpen = false
      if (isTransaction(value)) this.#onMissed(path, 'Transaction')
      else if (value !== self && isDatabase(value) && !this.#originals.has(value as object))
        this.#onMissed(path, 'Handed')
    }
    const isAwaitable = hasMethod(result, 'then')
    if (isOuter && isAwaitable) this.#onMissed(path, 'Transaction')
    else if (isAwaitable && lendsObject(path, args)) this.#onMissed(path, 'Handed')
    // Knex and postgres.js transactions are thenables that have already started, so they are safe to await. Awaiting
    // other thenables would start them.
    const hasStarted = isAwaitable && (isTransaction(result) || result?.constructor === Promise)
    if (isNativePromise(result) || (scope.isOpen && hasStarted))
      Promise.resolve(result)
        .then(end, end)
        .catch(() => {})
    else end(isQuery(result) ? undefined : result)
    if (!isNativePromise(result)) {
      if (!isQuery(result)) return result
      if (this.#isDeep) return this.#proxyOf(`${path}()`, result)
      if (result !== self || isAwaitable) this.#onMissed(path, 'Query')
      return result
    }
    for (const [user, driver] of this.#drivers)
      if (user === depOf(path)) this.#onMissed(driver, 'Nested')
    return this.#onCall(path, args, result)
  }

  /** Returns whether a call is inside a manually managed transaction, such as after `BEGIN`. */
  #isTransacting(path: string, self: unknown, args: readonly unknown[]): boolean {
    const sql = typeof args[0] === 'string' && hasMethod(self, 'query') ? args[0] : ''
    if (/^\s*(commit|end|rollback(?!\s+to))\b/i.test(sql)) this.#transacting.delete(self)
    const isGiven = args.some(isTransaction)
    if (
      /^\s*(begin|start transaction)\b(?!.*\bcommit\b)/is.test(sql) ||
      (isGiven && hasMethod(self, 'then'))
    )
      this.#transacting.add(self)
    const isInside = isGiven || this.#transacting.has(self)
    if (isInside) this.#onMissed(path, 'Transaction')
    return isInside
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
    [...checks, types.isSet, types.isRegExp, types.isPromise].some((is) => is(value)) ||
    [URL, AbortController, AbortSignal, KeyObject].some((type) => value instanceof type)
  )
}

/**
 * Recognizes a plain promise. A query builder may extend `Promise`, or add methods to one, and may start only when it
 * is awaited.
 */
function isNativePromise(value: unknown): value is Promise<unknown> {
  return (
    types.isPromise(value) &&
    value.constructor.name === 'Promise' &&
    Object.keys(value).length === 0
  )
}

const DEPTH_MAX = 4
