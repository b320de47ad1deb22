/**
 * Recognizes database libraries' objects by duck typing. The checks try not to match loggers, configurations or caches.
 */
import { types } from 'node:util'

export function isQuery(value: unknown): value is object {
  return isBuilder(value) || QUERY_METHODS.some((name) => hasMethod(value, name))
}

/**
 * Detects a query builder by class name, because unfinished ones, like Drizzle's `db.select()`, have no execute method.
 */
export function isBuilder(value: unknown): boolean {
  const name: unknown = Object.getPrototypeOf(value ?? {})?.constructor?.name
  return /(Query|Select|Insert|Update)Builder/.test(String(name))
}

/** Detects a database client or query. Excludes loggers, because a Winston logger also has a `query` method. */
export function isDatabase(value: unknown): boolean {
  if (hasMethod(value, 'warn') || types.isPromise(value)) return false
  return isQuery(value) || hasMethod(value, 'query') || hasMethod(value, 'unsafe')
}

/** Detects a database client, an object holding one, an async function, or a fake with only async methods. */
export function isDriver(value: unknown): boolean {
  if (hasMethod(value, 'warn')) return false
  if (isDatabase(value) || types.isAsyncFunction(value)) return true
  const members = [value ?? {}, Object.getPrototypeOf(value ?? {}) ?? {}].flatMap((each: object) =>
    Object.entries(Object.getOwnPropertyDescriptors(each)),
  )
  if (members.some(([, member]) => member.enumerable && isDatabase(member.value))) return true
  const methods = members.filter(
    ([name, member]) => typeof member.value === 'function' && !(name in Object.prototype),
  )
  return methods.length > 0 && methods.every(([, member]) => types.isAsyncFunction(member.value))
}

export function isTransaction(value: unknown): boolean {
  return hasMethod(value, 'rollback') || (hasMethod(value, 'query') && hasMethod(value, 'release'))
}

/** Guesses from the method name whether a call runs its callback in a transaction or on a dedicated connection. */
export function runsTransaction(path: string, args: readonly unknown[]): boolean {
  const isNamed = /\..*transaction|transaction$|\.(begin|tx|connection)\b/i.test(path)
  return isNamed && args.some((each) => typeof each === 'function')
}

/**
 * Guesses from the method name whether a call passes an object to its callback, like `withTenant(id, (tx) => ...)`.
 * Inspecting `tx` would require wrapping the callback, which changes its identity.
 */
export function lendsObject(path: string, args: readonly unknown[]): boolean {
  const isNamed = /\b(with|in|as|run)[A-Z]\w*$/.test(path)
  return isNamed && args.some((each) => typeof each === 'function' && each.length > 0)
}

/** Checks with `in` first, because a configuration object may throw when a missing property is read. */
export function hasMethod(value: unknown, name: string): boolean {
  const object = Object(value) as Record<string, unknown>
  return name in object && typeof object[name] === 'function'
}

const QUERY_METHODS = ['then', 'execute', 'executeQuery', 'select', 'selectFrom', 'findOne']
