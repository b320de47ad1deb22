/** Runs the app's functions on states that they need not accept: initial, made-up or damaged ones. */
import { createContext, Script } from 'node:vm'
import { hasFields } from '../api/defaults.ts'

export type Outcome<T> =
  | { readonly value: T; readonly error?: undefined; readonly isEndless?: undefined }
  | { readonly value?: undefined; readonly error: unknown; readonly isEndless: boolean }

/** Catches what `run` throws, and ends it after `ATTEMPT_MS`, because it may loop. */
export function attempt<T>(run: () => T): Outcome<T> {
  context ??= createContext()
  try {
    context['run'] = run
    return { value: RUN.runInContext(context, { timeout: ATTEMPT_MS }) as T }
  } catch (error) {
    const code = (error as { readonly code?: unknown } | undefined)?.code
    return { error, isEndless: code === 'ERR_SCRIPT_EXECUTION_TIMEOUT' }
  } finally {
    context['run'] = undefined
  }
}

/** Returns a value of the same kind that differs from `value`, where that is simple. */
export function madeUp(value: unknown): unknown {
  if (hasFields(value))
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, madeUp(each)]))
  if (typeof value === 'number') return value + 7919
  if (typeof value === 'bigint') return value + 7919n
  // With many separators, most functions that split a string find two parts.
  if (typeof value === 'string') return `${value}a@b.c d-e/f:g,h_i`
  return typeof value === 'boolean' ? !value : value
}

export const ATTEMPT_MS = 250
let context: Record<string, unknown> | undefined
const RUN = new Script('run()')
