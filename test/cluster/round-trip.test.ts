import { types } from 'node:util'
import { runInNewContext } from 'node:vm'
import { type ActorRef, Behaviors } from '@troupe/actor'
import { jsonCodec as queueCodec } from '@troupe/actor/delivery'
import { encodeState, HybridClock, LWWRegister, mergeState } from '@troupe/crdt'
import { jsonCodec as stateCodec } from '@troupe/persistence'
import { TestCluster } from '@troupe/testkit/cluster'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'

class Point {
  readonly x = 1
}
const strings = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.constantFrom(
    '',
    '\0',
    '\ufeffa',
    '\ufffd',
    '__proto__',
    'constructor',
    'toJSON',
    'hasOwnProperty',
    'é\ud83d',
    `\ufeff${'x'.repeat(300)}`,
    `${'😀'.repeat(50)}\ude00x`,
  ),
)
const { value: values } = fc.letrec<{ value: unknown }>((tie) => {
  const items = fc.array(tie('value'), { maxLength: 3 })
  const entries = fc.array(fc.tuple(strings, tie('value')), { maxLength: 3 })
  return {
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(
        strings,
        fc.integer(),
        fc.double(),
        fc.constantFrom<unknown>(true, null, undefined, -0, NaN),
      ),
      items,
      entries.map(Object.fromEntries),
      fc.oneof(
        fc.bigInt(),
        fc.date(),
        fc.uint8Array(),
        fc.float64Array(),
        fc.uint8Array().map((bytes) => Buffer.from(bytes)),
        items.map((all) => new Set(all)),
        entries.map((all) => new Map(all)),
        entries.map((all) => new (class extends Map<string, unknown> {})(all)),
        strings.map((code) => Object.assign(new TypeError(code), { code })),
        items.map((all) => new AggregateError(all, 'all')),
        fc.constantFrom(
          ...runInNewContext(
            '[{ a: [{}] }, new Map([[1, 2]]), new Date(5), new Error("e"), Uint8Array.of(1)]',
          ),
        ),
        fc.constantFrom<unknown>(
          new Point(),
          /a/g,
          new URLSearchParams('a=1'),
          Promise.resolve(),
          Symbol('s'),
          () => 1,
        ),
      ),
    ),
  }
})

/** The differences that a channel is documented to make, besides dropping the classes of the application. */
interface Allowed {
  readonly dropsUndefinedFields?: boolean
  readonly dropsSignOfZero?: boolean
  readonly dropsBufferClass?: boolean
}

/** A string that is equal for equal content, whatever the realm or the order of entries. */
function content(value: unknown, allowed: Allowed): string {
  const list = (items: Iterable<unknown>) => Array.from(items, (each) => content(each, allowed))
  if (typeof value === 'string') return JSON.stringify(value)
  if (Object.is(value, -0) && !allowed.dropsSignOfZero) return '-0'
  if (typeof value !== 'object' || value === null)
    return `${typeof value} ${String(value as never)}`
  const kind =
    Buffer.isBuffer(value) && !allowed.dropsBufferClass
      ? 'Buffer'
      : Object.prototype.toString.call(value)
  let parts: string[]
  if (Array.isArray(value) || types.isTypedArray(value)) parts = list(value)
  else if (types.isMap(value) || types.isSet(value)) parts = list(value as Set<unknown>).sort()
  else if (types.isDate(value)) parts = list([value.getTime()])
  else if (types.isRegExp(value)) parts = [value.source, value.flags]
  else
    parts = list(
      Object.entries(value).filter(
        ([, each]) => each !== undefined || !allowed.dropsUndefinedFields,
      ),
    ).sort()
  if (types.isNativeError(value))
    parts.push(...list([value.name, value.message, (value as AggregateError).errors]))
  return `${kind}(${parts.join()})`
}

/** `send` throws an error that matches `refusal`, or returns a function that reads what has arrived. */
async function check(
  allowed: Allowed,
  refusal: RegExp,
  send: (message: object) => (() => unknown) | Promise<() => unknown>,
) {
  const seen = { arrived: 0, refused: 0 }
  const property = fc.asyncProperty(fc.record({ value: values }), async (message) => {
    let receive
    try {
      receive = await send(message)
    } catch (error) {
      expect(String(error)).toMatch(refusal)
      seen.refused++
      return
    }
    expect(content(receive(), allowed)).toBe(content(message, allowed))
    seen.arrived++
  })
  await fc.assert(property, { seed: 1, numRuns: 1_000 })
  expect(seen.arrived).toBeGreaterThan(300)
  expect(seen.refused).toBeGreaterThan(10)
}

async function remoteActor(reply: (message: unknown) => unknown) {
  const schema = {
    '~standard': { version: 1, vendor: 'test', validate: () => ({ issues: [] }) },
  } as const
  const cluster = await TestCluster.start({
    nodes: 2,
    settings: { messageTypes: [{ type: 'Invalid', schema }] },
  })
  const [a, b] = cluster.nodes
  const behavior = Behaviors.receive<{ message: unknown; replyTo: ActorRef<unknown> }>(
    ({ message, replyTo }) => {
      replyTo.tell(reply(message))
      return Behaviors.same
    },
  )
  const ref = b.refFor(a, b.system.systemActorOf(behavior, 'echo'))
  const ask = (message: unknown) =>
    cluster.run(ref.ask<unknown>((replyTo) => ({ message, replyTo }), { timeoutMs: 5_000 }))
  return Object.assign(cluster, { ask })
}

describe('a value arrives as it was sent, or the sender is told', () => {
  const json = { dropsUndefinedFields: true, dropsSignOfZero: true }

  it('in a message', async () => {
    await using echo = await remoteActor((message) => message)
    await check({}, /not serializable/, async (message) => {
      const reply = await echo.ask(message)
      return () => reply
    })
  })

  it('in a replicated value', () =>
    check({ dropsUndefinedFields: true, dropsBufferClass: true }, /cannot hold this/, (value) => {
      const replica = (id: string) =>
        LWWRegister.create<unknown>(new HybridClock(id, { wallMs: () => 1 }))
      const [a, b] = [replica('a'), replica('b')]
      a.set(value)
      return () => {
        mergeState(b, encodeState(a))
        return b.value
      }
    }))

  it('in stored state', () =>
    check(json, /JSON/, (value) => {
      const stored = stateCodec().encode(value)
      return () => stateCodec().decode(stored)
    }))

  it('in a durable queue', () =>
    check(json, /JSON/, (value) => {
      const stored = queueCodec().encode(value)
      return () => queueCodec().decode(stored)
    }))
})

it.each([
  ['MESSAGE_TOO_LARGE', 'x'.repeat(400_000)],
  ['NOT_SERIALIZABLE', { callback: () => 1 }],
  ['INVALID_MESSAGE', { type: 'Invalid' }],
])('a reply that cannot be delivered fails the ask with %s', async (code, reply) => {
  await using actor = await remoteActor(() => reply)

  // The first reply is encoded for the queue of a link that is not open yet.
  await expect(actor.ask(1)).rejects.toMatchObject({ code })
  await expect(actor.ask(2)).rejects.toMatchObject({ code })
})
