import { type ActorRef, Behaviors, type DeadLetter } from '@troupe/actor'
import { GCounter } from '@troupe/crdt'
import { EntityRef } from '@troupe/sharding'
import { ActorTestKit, checkSerialization } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

class Money {
  readonly cents: number
  constructor(cents: number) {
    this.cents = cents
  }
}
class Overdrawn extends Error {}

const circle: Record<string, unknown> = { name: 'circle' }
circle['self'] = circle
const text = (message: unknown): string => {
  try {
    checkSerialization(message)
  } catch (error) {
    expect(error).toMatchObject({ name: 'TestKitError', code: 'NOT_SERIALIZABLE' })
    return (error as Error).message
  }
  return 'it survives'
}
const problemsOf = (message: unknown): string[] =>
  text(message)
    .split('\n')
    .slice(1)
    .map((line) => line.trim())

describe('checkSerialization', () => {
  it.each([
    ['plain data', { type: 'A', n: 1.5, b: true, s: 'ä𝄞', list: [1, [2]], nothing: null }],
    ['undefined', { a: undefined, list: [undefined] }],
    ['NaN and infinities', [Number.NaN, Infinity, -Infinity]],
    ['bigints', 2n ** 70n],
    ['valid and invalid dates', [new Date(5), new Date(Number.NaN)]],
    ['maps and sets', new Map<unknown, unknown>([['a', new Set([1, { deep: [1] }])]])],
    [
      'typed arrays and ArrayBuffers',
      { bytes: Uint8Array.of(1, 2), floats: Float64Array.of(1.5), buffer: new ArrayBuffer(2) },
    ],
    ['negative zero', { zero: -0 }],
    ['a lone surrogate', { s: 'a\uD800' }],
    ['a Buffer', Buffer.from('a')],
    [
      'an error with extra fields',
      Object.assign(new AggregateError([new Error('a')], 'no'), { code: 'E' }),
    ],
    ['a regular expression', /a+/gi],
    ['errors', { err: new TypeError('no', { cause: 'because' }) }],
    ['the same object in two places', ((shared) => ({ a: shared, b: shared }))({ n: 1 })],
    ['records without a prototype', Object.assign(Object.create(null) as object, { a: 1 })],
  ])('returns an equal copy of a serializable message: %s', (_, message) => {
    const arrived = checkSerialization(message)

    expect(arrived).toEqual(message)
    if (typeof message === 'object') expect(arrived).not.toBe(message)
  })

  it('accepts CRDTs and entity refs', async () => {
    await using kit = ActorTestKit.create()
    const counter = GCounter.create({
      id: 'r',
      stamp: () => ({ wallMs: 0, counter: 0, replica: 'r' }),
      observe: () => true,
    })
    const entity = new EntityRef(kit.system, 'account', '42', {} as never)

    expect(checkSerialization({ counter, entity })).toEqual({ counter, entity })
  })

  it('returns working refs for actors, actor systems and the replyTo of an ask', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<ActorRef<number>>(
      Behaviors.receive((replyTo) => {
        checkSerialization({ replyTo }).replyTo.tell(7)
        return Behaviors.same
      }),
    )

    const arrived = checkSerialization({ ref, deep: [new Map([[ref, ref]])], system: kit.system })
    const answer = ref.ask<number>((replyTo) => replyTo, { timeoutMs: 1_000 })

    expect(arrived.ref).toBe(ref)
    expect(arrived.deep[0]?.get(ref)).toBe(ref)
    expect(arrived.system.equals(kit.system)).toBe(true)
    expect(await answer).toBe(7)
  })

  it.each([
    ['a function', { done: () => 1 }, ['done: is a function']],
    ['a symbol', { tag: Symbol('x') }, ['tag: is a symbol']],
    [
      'a field with a symbol key',
      { at: { [Symbol('x')]: 1 } },
      ['at: has fields named by symbols, which would not arrive'],
    ],
    [
      'a class instance',
      { order: { total: new Money(5) } },
      ['order.total: an instance of Money would arrive without its class'],
    ],
    [
      'an instance of a custom Error subclass',
      [new Overdrawn('no')],
      ['[0]: an instance of Overdrawn would arrive without its class'],
    ],
    ['a circular reference', circle, ['self: is a circular reference']],
    [
      'a URL',
      { url: new URL('http://a/') },
      ['url: an instance of URL would arrive without its class'],
    ],
    [
      'a promise',
      { later: Promise.resolve() },
      ['later: an instance of Promise would arrive without its class'],
    ],
    [
      'an object as a Map key',
      { m: new Map([[{ a: 1 }, 1]]) },
      ['m.keys(): { a: 1 } would arrive as another object, and find nothing'],
    ],
    [
      'an extra property on an array',
      Object.assign([1], { sum: 1 }),
      ['[sum]: 1 would not arrive'],
    ],
    ['a function as the whole message', () => 1, ['the message: is a function']],
  ])(
    'reports the path and the reason for a value that would not arrive intact: %s',
    (_, message, expected) => {
      expect(problemsOf(message)).toEqual(expected)
    },
  )

  it('names the message type in its error, and lists at most ten unserializable fields', () => {
    const fields = Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`f${i}`, Symbol('s')]))

    const lines = text({ type: 'Order', ...fields }).split('\n')

    expect(lines[0]).toBe('the message Order does not survive the way to another node:')
    expect(lines).toHaveLength(12)
    expect(lines[1]).toBe('  f0: is a symbol')
    expect(lines.at(-1)).toBe('  and 2 more')
  })
})

describe('ActorTestKit with serializeMessages', () => {
  type Message = {
    readonly type: 'Keep'
    readonly list: number[]
    readonly replyTo: ActorRef<unknown>
  }

  it('gives each actor and probe its own copy of a message', async () => {
    await using kit = ActorTestKit.create({ serializeMessages: true })
    const probe = kit.createProbe<unknown>()
    const kept: Message[] = []
    const ref = kit.spawn<Message>(
      Behaviors.receive((message) => {
        kept.push(message)
        message.replyTo.tell(message.list)
        return Behaviors.same
      }),
    )
    const list = [1]

    ref.tell({ type: 'Keep', list, replyTo: probe.ref })
    const reply = await probe.receiveMessage()

    expect(kept[0]?.list).toEqual([1])
    expect(kept[0]?.list).not.toBe(list)
    expect(reply).toEqual([1])
    expect(reply).not.toBe(kept[0]?.list)
    expect(kept[0]?.replyTo).toBe(probe.ref)
  })

  it('turns an unserializable message into a dead letter, and logs the reason', async () => {
    await using kit = ActorTestKit.create({ serializeMessages: true })
    const probe = kit.createProbe<unknown>()
    const dropped = kit.createDroppedProbe()
    const ref = kit.spawn<unknown>(Behaviors.ignore, 'target')
    const bad = { type: 'Bad', done: () => {} }

    await kit.expectLogs(
      {
        level: 'error',
        phrase: 'message is not serializable',
        fields: { messageType: 'Bad' },
        cause: 'done: is a function',
        occurrences: 2,
      },
      () => {
        ref.tell(bad)
        probe.ref.tell(bad)
      },
    )

    const letter = { type: 'DeadLetter', message: bad, reason: 'NotSerializable' } as const
    await dropped.expectMessage({ ...letter, recipient: ref } as DeadLetter)
    await dropped.expectMessage({ ...letter, recipient: probe.ref } as DeadLetter)
    await probe.expectNoMessage()
  })

  it('does not copy messages that the serializeMessages predicate excludes', async () => {
    const staysHere = (message: unknown): boolean =>
      (message as { type?: unknown }).type === 'Spawn'
    await using kit = ActorTestKit.create({ serializeMessages: (message) => !staysHere(message) })
    const probe = kit.createProbe<unknown>()
    const spawn = { type: 'Spawn', behavior: Behaviors.setup(() => Behaviors.empty) }
    const other = { type: 'Other' }

    probe.ref.tell(spawn)
    probe.ref.tell(other)

    expect(await probe.receiveMessage()).toBe(spawn)
    expect(await probe.receiveMessage()).not.toBe(other)
  })

  it('still supports ask and expectTerminated', async () => {
    await using kit = ActorTestKit.create({ serializeMessages: true })
    const probe = kit.createProbe<string>()
    const ref = kit.spawn<{ readonly replyTo: ActorRef<string> }>(
      Behaviors.receive(({ replyTo }) => {
        replyTo.tell('answer')
        return Behaviors.stopped
      }),
    )

    const answer = ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 1_000 })

    expect(await answer).toBe('answer')
    await probe.expectTerminated(ref)
  })
})

it('checkSerialization reports an extra property on a Set, which serialization would drop', () => {
  const seen = Object.assign(new Set(), { total: 1 })

  expect(() => checkSerialization({ seen })).toThrow('value.seen.total is dropped')
})
