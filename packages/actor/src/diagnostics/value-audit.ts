import { isDeepStrictEqual, types } from 'node:util'
import type { ActorSystem } from '../api/actor-system.ts'
import { typeOf } from '../api/dead-letters.ts'
import { MetricSources } from './metrics.ts'
import { observeJson } from '../base/json-check.ts'
import { RateLimitedLog } from './log-limit.ts'
import { mistakeLog, MistakeReports } from './mistakes.ts'

type Channel = 'message' | 'replicated' | 'stored' | 'queue'

/** The check budget and the log limit of one message type or replicated key. */
interface Budget {
  /** How many more objects and fields may be inspected. */
  credit: number
  refilledAt: number
  skipped: number
  readonly log: RateLimitedLog
}

/**
 * Warns when encoding succeeds but silently loses part of a value, such as its class.
 *
 * Looking for symbol keys and extra properties costs more than encoding. So each message type or key has a token
 * bucket: all its values are checked at ordinary rates, and a sample under load.
 */
export class ValueAudit {
  readonly #system: ActorSystem
  readonly #budgets = new Map<string, Budget>()
  /** The number of incompletely encoded values, by channel. */
  readonly incompleteCounts: Record<string, number> = {}

  private constructor(system: ActorSystem) {
    this.#system = system
    MetricSources.get(system).add({
      counts: () => this.incompleteCounts,
      figures: [
        [
          'values_incomplete_total',
          'Values sent or stored without a part, such as their class; sampled under load.',
          Object.entries<number>,
          'channel',
        ],
      ],
    })
  }

  static get(system: ActorSystem): ValueAudit {
    return system.extension({ name: 'value audit', create: () => new ValueAudit(system) })
  }

  /** Logs a warning if encoding loses part of `value`. */
  check(channel: Channel, subject: string, value: unknown): void {
    const lost = this.#findLoss(subject, value)
    if (lost !== undefined) this.report(channel, subject, lost)
  }

  /** Describes the part of a message that encoding loses, for `report`. `isSuspect` bypasses the token bucket. */
  findMessageLoss(
    type: string,
    message: unknown,
    isCarried?: Walk['isCarried'],
    isSuspect = false,
  ): string | undefined {
    const lost = this.#findLoss(type, message, isCarried, isSuspect)
    if (lost !== undefined) this.warnOfLostMethods(message, isCarried)
    return lost
  }

  /** Warns a test if the message contains an instance whose methods or getters would not reach another node. */
  warnOfLostMethods(message: unknown, isCarried: Walk['isCarried']): void {
    if (this.#system.extension(MistakeReports).listener === undefined) return
    const loss = firstLoss(message, { steps: 0, seen: new Set(), isCarried, onlyMethods: true })
    if (loss === undefined) return
    const messageType = typeOf(message)
    // Deduplicate without the property path, which can hold indexes and ids.
    const subject = messageType + loss.slice(loss.lastIndexOf(LOSES_CLASS))
    mistakeLog(this.#system, { log: null, subject }).warn(
      { messageType, lost: `value${loss}` },
      INCOMPLETE,
    )
  }

  #findLoss(
    subject: string,
    value: unknown,
    isCarried?: Walk['isCarried'],
    isSuspect = false,
  ): string | undefined {
    if (typeof value !== 'object') return undefined
    const budget = this.#budgetOf(subject)
    if (budget.credit <= 0 && !isSuspect && !this.#refill(budget)) return undefined
    const walk: Walk = { steps: 0, seen: new Set(), isCarried }
    const loss = firstLoss(value, walk)
    if (!isSuspect) budget.credit -= walk.steps
    return loss && `value${loss}`
  }

  /** Runs `encode`, and checks the values that JSON codecs accept meanwhile. Other codecs define their own format. */
  checkJsonDuring<T>(channel: Channel, encode: () => T): T {
    return observeJson((value) => this.check(channel, typeOf(value), value), encode)
  }

  report(channel: Channel, subject: string, lost: string): void {
    const count = (this.incompleteCounts[channel] = (this.incompleteCounts[channel] ?? 0) + 1)
    this.#budgetOf(subject).log.warn(
      { channel, [channel === 'replicated' ? 'key' : 'messageType']: subject, lost, count },
      INCOMPLETE,
    )
  }

  #refill(budget: Budget): boolean {
    if (++budget.skipped % SKIPS_PER_CLOCK_READ !== 0) return false
    const now = this.#system.platform.clock.monotonicMs()
    const earned = (now - budget.refilledAt) * CREDIT_PER_MS
    budget.credit = Math.min(CREDIT_MAX, budget.credit + earned)
    budget.refilledAt = now
    // After a successful refill, try the next one immediately, so that a slow sender's values are all checked.
    if (budget.credit > 0) budget.skipped = -1
    return budget.credit > 0
  }

  #budgetOf(subject: string): Budget {
    const known = this.#budgets.get(subject)
    if (known !== undefined) return known
    if (this.#budgets.size >= ACCOUNTS_MAX && subject !== '') return this.#budgetOf('')
    const { clock } = this.#system.platform
    const log = new RateLimitedLog(this.#system.log, clock)
    const budget = { credit: CREDIT_MAX, refilledAt: clock.monotonicMs(), skipped: -1, log }
    this.#budgets.set(subject, budget)
    return budget
  }
}

interface Walk {
  steps: number
  readonly seen: Set<object>
  /** True for instances that have their own encoding, such as refs. */
  readonly isCarried: ((value: object) => boolean) | undefined
  /** Looks only for a class with methods or getters. */
  readonly onlyMethods?: boolean
}

/** Describes the first part of `value` that encoding would lose, with its path and a remedy. */
export function describeEncodingLoss(
  value: unknown,
  isCarried?: Walk['isCarried'],
): string | undefined {
  return firstLoss(value, { steps: 0, seen: new Set(), isCarried })
}

function firstLoss(value: unknown, walk: Walk): string | undefined {
  walk.steps++
  if (typeof value !== 'object' || value === null || walk.seen.has(value)) return undefined
  walk.seen.add(value)
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype !== null && !isBuiltIn(prototype)) {
    if (walk.isCarried?.(value) === true) return undefined
    if (walk.onlyMethods === true && !hasMethods(prototype)) return firstLossInChildren(value, walk)
    const name = prototype.constructor?.name || '(anonymous)'
    return value instanceof Error
      ? `${LOSES_CLASS}${name}; identify the error by its name or code, not with instanceof`
      : `${LOSES_CLASS}${name}, with methods and private fields; convert it to plain data`
  }
  if (walk.onlyMethods === true) return firstLossInChildren(value, walk)
  for (const key of Object.getOwnPropertySymbols(value)) {
    if (Object.prototype.propertyIsEnumerable.call(value, key))
      return `[${String(key)}] is dropped; use a string key`
  }
  // Avoid `Object.keys` on a typed array, which would allocate a string per element.
  if (types.isTypedArray(value)) {
    const isBare = value.length === 0 || isDeepStrictEqual(value, value.subarray())
    return isBare ? undefined : ` has a property that ${EXTRA}`
  }
  const keys = Object.keys(value)
  const isError = Error.isError(value)
  if (isError || prototype === null || Object.getPrototypeOf(prototype) === null) {
    for (const key of isError ? [...keys, 'cause', 'errors'] : keys) {
      // Skip getters: the encoder has already run them, and they may have side effects.
      const loss = firstLoss(Object.getOwnPropertyDescriptor(value, key)?.value, walk)
      if (loss !== undefined) return `.${key}${loss}`
    }
    return undefined
  }
  const length = Array.isArray(value) ? value.length : 0
  if (length > 0 && keys[length - 1] !== String(length - 1))
    return ' has empty slots, which become undefined; fill them'
  if (keys.length > length) return `.${keys[length]} ${EXTRA}`
  let index = 0
  for (const item of Symbol.iterator in value ? (value as Iterable<unknown>) : []) {
    const loss = firstLoss(item, walk)
    if (loss !== undefined) return `[${index}]${loss}`
    index++
  }
  return undefined
}

/**
 * Returns the path and description of the first item or field that serialization would alter, if any. Ignores the
 * value's own class.
 */
function firstLossInChildren(value: object, walk: Walk): string | undefined {
  if (ArrayBuffer.isView(value)) return undefined
  const parts = types.isMap(value) || types.isSet(value) ? [...value] : value
  for (const key of Object.keys(parts)) {
    const loss = firstLoss(Object.getOwnPropertyDescriptor(parts, key)?.value, walk)
    if (loss !== undefined) return `${Array.isArray(parts) ? `[${key}]` : `.${key}`}${loss}`
  }
  return undefined
}

function hasMethods(prototype: object | null): boolean {
  // Exempt DOMException, which aborts and timeouts throw: its getters are only standard error fields.
  if (prototype === null || isBuiltIn(prototype) || prototype === DOMException.prototype)
    return false
  const isMethod = (key: string | symbol): boolean => {
    // Errors from Node.js and many libraries define these methods only for printing.
    if (prototype instanceof Error && (typeof key === 'symbol' || /^to(?:String|JSON)$/.test(key)))
      return false
    const property = Object.getOwnPropertyDescriptor(prototype, key)
    return (
      key !== 'constructor' &&
      (property?.get !== undefined || typeof property?.value === 'function')
    )
  }
  return (
    Reflect.ownKeys(prototype).some(isMethod) ||
    hasMethods(Object.getPrototypeOf(prototype) as object | null)
  )
}

/** Whether this is the prototype of a supported built-in class, in any realm. */
function isBuiltIn(prototype: object): boolean {
  let isKnown = builtIns.get(prototype)
  if (isKnown === undefined) {
    const Class: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value
    isKnown = typeof Class === 'function' && BUILT_IN.test(Function.prototype.toString.call(Class))
    builtIns.set(prototype, isKnown)
  }
  return isKnown
}

const builtIns = new WeakMap<object, boolean>([[Buffer.prototype as object, true]])
const BUILT_IN =
  /^function (?:Object|\w*Array|Map|Set|Date|RegExp|\w*Error|ArrayBuffer|DataView)\(\) \{ \[native code\]/
const INCOMPLETE = 'part of a value is not sent or stored'
const LOSES_CLASS = ' loses its class '
const EXTRA = 'is dropped; put it in an object beside the array or collection'
const CREDIT_MAX = 20_000
const CREDIT_PER_MS = 5
const SKIPS_PER_CLOCK_READ = 17
/** Message types and keys beyond this number share one `Budget`. */
const ACCOUNTS_MAX = 64
