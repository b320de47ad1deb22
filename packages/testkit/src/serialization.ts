import type { ActorRef } from '@troupe/actor'
import { describeEncodingLoss } from '@troupe/actor/spi'
import { isWireValue, payloadRoundTrip } from '@troupe/cluster/spi'
import { isDeepStrictEqual } from 'node:util'
import { TestKitError } from './errors.ts'
import { pathTo, show } from './matching.ts'

/**
 * Round-trips `message` through the network codec, and returns what another node would receive. Throws
 * NOT_SERIALIZABLE, naming each field that would not survive: functions, symbols, circular references, and instances or
 * errors that lose their class. `undefined`, NaN, dates, maps, sets, bytes, bigints, actor and entity refs, and CRDTs
 * are supported.
 */
export function checkSerialization<M>(message: M): M {
  const scan = new Scan()
  scan.value(message, '', [])
  if (scan.problems.length > 0) throw notSerializable(message, scan.problems)
  let arrived: unknown
  try {
    arrived = (roundTrip ??= payloadRoundTrip())(message, scan.refs)
  } catch (cause) {
    throw notSerializable(message, [String(cause)], cause)
  }
  const problems = [...changes(message, arrived, '')]
  if (problems.length > 0) throw notSerializable(message, problems)
  const loss = describeEncodingLoss(message, (value) => isRef(value) || isWireValue(value))
  if (loss !== undefined) throw notSerializable(message, [`value${loss}`])
  return arrived as M
}

// All calls share one codec, which caches field names like a real link.
let roundTrip: ReturnType<typeof payloadRoundTrip> | undefined

/** Collects a message's refs, and the values that the codec would reject or alter. */
class Scan {
  readonly problems: string[] = []
  readonly refs = new Set<ActorRef<never>>()

  value(value: unknown, path: string, within: readonly unknown[]): void {
    const report = (what: string): void =>
      void this.problems.push(`${path || 'the message'}: ${what}`)
    if (typeof value === 'function') return report('is a function')
    if (typeof value === 'symbol') return report('is a symbol')
    if (typeof value !== 'object' || value === null) return
    if (isWireValue(value)) return
    if (isRef(value)) return void this.refs.add(value)
    if (within.includes(value)) return report('is a circular reference')
    if (!isKnown(value)) {
      return report(`an instance of ${classOf(value)} would arrive without its class`)
    }
    if (isLeaf(value)) return
    const inside = [...within, value]
    if (Object.getOwnPropertySymbols(value).length > 0) {
      report('has fields named by symbols, which would not arrive')
    }
    for (const [key, each] of partsOf(value)) {
      if (value instanceof Map) this.#key(key, path)
      this.value(each, pathTo(path, key, value), inside)
    }
  }

  #key(key: unknown, path: string): void {
    if (typeof key !== 'object' || key === null) this.value(key, `${path}.keys()`, [])
    else if (isRef(key)) this.refs.add(key)
    else
      this.problems.push(
        `${path}.keys(): ${show(key)} would arrive as another object, and find nothing`,
      )
  }
}

/** Yields the differences after a round trip. Both values must contain only data and refs. */
function* changes(sent: unknown, arrived: unknown, path: string): Generator<string> {
  if (Object.is(sent, arrived)) return
  const isSame =
    typeof sent === 'object' && sent !== null && isRef(sent) && isSameRef(sent, arrived)
  if (isSame) return
  if (!isData(sent) || !isData(arrived) || kindOf(sent) !== kindOf(arrived)) {
    yield `${path || 'the message'}: ${show(sent)} would arrive as ${show(arrived)}`
    return
  }
  if (sent instanceof Set || isLeaf(sent)) {
    if (isSameLeaf(sent, arrived)) return
    yield `${path || 'the message'}: ${show(sent)} would arrive as ${show(arrived)}`
    return
  }
  if (sent instanceof Error && arrived instanceof Error && sent.message !== arrived.message) {
    yield `${pathTo(path, 'message', sent)}: ${show(sent.message)} would arrive as ${show(arrived.message)}`
  }
  const parts = partsOf(arrived)
  for (const [key, each] of partsOf(sent)) {
    const at = pathTo(path, key, sent)
    if (parts.has(key)) yield* changes(each, parts.get(key), at)
    else yield `${at}: ${show(each)} would not arrive`
  }
}

function isData(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !isRef(value)
}

function isRef(value: object): value is ActorRef<never> {
  const { tell, equals, path } = value as Partial<ActorRef<never>>
  return typeof tell === 'function' && typeof equals === 'function' && typeof path === 'string'
}

function isSameRef(ref: ActorRef<never>, other: unknown): boolean {
  return typeof other === 'object' && other !== null && isRef(other) && ref.equals(other)
}

/** Returns whether the codec supports this object's class. */
function isKnown(value: object): boolean {
  return PROTOTYPES.has(Object.getPrototypeOf(value)) || ArrayBuffer.isView(value)
}

/** Returns whether the value is compared whole, not by field. */
function isLeaf(value: object): boolean {
  return (
    value instanceof Date ||
    value instanceof RegExp ||
    value instanceof ArrayBuffer ||
    ArrayBuffer.isView(value)
  )
}

/** Compares whole values. Sets need only equal sizes, because `Scan` checked their elements. */
function isSameLeaf(sent: object, arrived: object): boolean {
  if (sent instanceof Set) return sent.size === (arrived as Set<unknown>).size
  if (sent instanceof Date) return Object.is(sent.getTime(), (arrived as Date).getTime())
  return isDeepStrictEqual(sent, arrived)
}

/** Returns the fields, elements or entries, including an error's `cause` and `errors`. */
function partsOf(value: object): ReadonlyMap<unknown, unknown> {
  if (value instanceof Map) return value
  if (value instanceof Set) return new Map([...value].map((each, index) => [index, each]))
  const fields = new Map<unknown, unknown>(Object.entries(value))
  if (value instanceof Error && value.cause !== undefined) fields.set('cause', value.cause)
  if (value instanceof AggregateError) fields.set('errors', value.errors)
  return fields
}

function kindOf(value: object): unknown {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null ? Object.prototype : prototype
}

function classOf(value: object): string {
  const { constructor } = value as { readonly constructor?: unknown }
  return typeof constructor === 'function' && constructor.name !== ''
    ? constructor.name
    : 'a class without a name'
}

function notSerializable(
  message: unknown,
  problems: readonly string[],
  cause?: unknown,
): TestKitError {
  const shown = problems.slice(0, PROBLEMS_MAX).map((each) => `\n  ${each}`)
  const more =
    problems.length > PROBLEMS_MAX ? `\n  and ${problems.length - PROBLEMS_MAX} more` : ''
  const { type } = (message ?? {}) as { readonly type?: unknown }
  const name = typeof type === 'string' ? `the message ${type}` : 'the message'
  return new TestKitError(
    'NOT_SERIALIZABLE',
    `${name} does not survive the way to another node:${shown.join('')}${more}`,
    cause === undefined ? undefined : { cause },
  )
}

const PROTOTYPES: ReadonlySet<unknown> = new Set<unknown>([
  null,
  ...[Object, Array, Map, Set, Date, RegExp, ArrayBuffer].map(
    ({ prototype }) => prototype as unknown,
  ),
  ...[
    Error,
    TypeError,
    RangeError,
    SyntaxError,
    ReferenceError,
    EvalError,
    URIError,
    AggregateError,
  ].map(({ prototype }) => prototype as unknown),
])

const PROBLEMS_MAX = 10
