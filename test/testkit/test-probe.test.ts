import { type ActorRef, Behaviors } from '@troupe/actor'
import { ActorTestKit, TestKitError, type TestProbe } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Message =
  | { readonly type: 'Number'; readonly value: number }
  | {
      readonly type: 'Order'
      readonly order: { readonly id: string; readonly lines: readonly Line[] }
    }
  | { readonly type: 'Ref'; readonly ref: ActorRef<never> }
interface Line {
  readonly item: string
  readonly count?: number
}
const number = (value: number): Message => ({ type: 'Number', value })

function fixture() {
  const kit = ActorTestKit.create({ waitMs: 20 })
  return { kit, probe: kit.createProbe<Message>(), [Symbol.asyncDispose]: () => kit.shutdown() }
}

/** Sends `message` to `to` when `delayMs` have passed. */
const later = (kit: ActorTestKit, to: ActorRef<Message>, message: Message, delayMs: number): void =>
  void kit.spawn(
    Behaviors.setup<never>((context) => {
      context.scheduleOnce(delayMs, to, message)
      return Behaviors.empty
    }),
  )

const failureOf = async (work: Promise<unknown>): Promise<string> => {
  try {
    await work
  } catch (error) {
    expect(error).toBeInstanceOf(TestKitError)
    expect(error).toMatchObject({ code: 'EXPECTATION_FAILED' })
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('TestProbe', () => {
  it('returns messages in arrival order', async () => {
    await using f = fixture()
    for (let i = 0; i < 6; i++) f.probe.ref.tell(number(i))

    expect(await f.probe.expectMessage()).toEqual(number(0))
    await f.probe.expectMessage(number(1))
    expect((await f.probe.expectMessageType('Number')).value).toBe(2)
    expect(await f.probe.receiveMessage()).toEqual(number(3))
    expect(await f.probe.receiveMessages(2)).toEqual([number(4), number(5)])
    await f.probe.expectNoMessage()
    expect(f.probe.received).toEqual([0, 1, 2, 3, 4, 5].map(number))
  })

  it('reports on failure the expected and actual message, their differences, and the messages received before and after', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(1))
    f.probe.ref.tell(number(2))
    f.probe.ref.tell(number(3))
    await f.probe.expectMessage(number(1))

    expect(await failureOf(f.probe.expectMessage(number(7)))).toBe(
      [
        "/system/probe-1 expected { type: 'Number', value: 7 }, but got { type: 'Number', value: 2 }",
        'different:',
        '  value: expected 7, got 2',
        'earlier messages, oldest first:',
        "  { type: 'Number', value: 1 }",
        'still waiting:',
        "  { type: 'Number', value: 3 }",
      ].join('\n'),
    )
  })

  it('reports the path of each differing field in a nested message', async () => {
    await using f = fixture()
    const lines: Line[] = [{ item: 'pear', count: 2 }, { item: 'apple' }, { item: 'fig' }]
    f.probe.ref.tell({ type: 'Order', order: { id: 'a', lines } })
    const text = await failureOf(
      f.probe.expectMessage({
        type: 'Order',
        order: {
          id: 'b',
          lines: [
            { item: 'pear', count: 3 },
            { item: 'apple', count: 1 },
          ],
        },
      }),
    )

    expect(text.split('\n')).toEqual([
      '/system/probe-1 expected {',
      "  type: 'Order',",
      "  order: { id: 'b', lines: [ { item: 'pear', count: 3 }, { item: 'apple', count: 1 } ] }",
      '}',
      'but got {',
      "  type: 'Order',",
      "  order: { id: 'a', lines: [ { item: 'pear', count: 2 }, { item: 'apple' }, { item: 'fig' } ] }",
      '}',
      'different:',
      "  order.id: expected 'b', got 'a'",
      '  order.lines[0].count: expected 3, got 2',
      '  order.lines[1].count: expected 1, is missing',
      "  order.lines[2]: not expected, got { item: 'fig' }",
      'no earlier messages',
    ])
  })

  it('lists on failure at most ten of the earlier messages and ten of the messages still queued', async () => {
    await using f = fixture()
    for (let i = 0; i < 30; i++) f.probe.ref.tell(number(i))
    await f.probe.receiveMessages(15)

    const lines = (await failureOf(f.probe.expectMessage(number(-1)))).split('\n')

    expect(lines.slice(4, 6)).toEqual(['  (5 earlier ones)', "  { type: 'Number', value: 5 }"])
    expect(lines.at(-2)).toBe("  { type: 'Number', value: 25 }")
    expect(lines.at(-1)).toBe('  (4 more)')
  })

  it('consumes a message even if the expectation fails', async () => {
    await using f = fixture()
    for (let i = 1; i <= 5; i++) f.probe.ref.tell(number(i))

    await failureOf(f.probe.expectMessage(number(2)))
    await f.probe.expectMessage(number(2))
    await failureOf(f.probe.expectMessageType('Ref'))
    await failureOf(f.probe.expectNoMessage())

    await f.probe.expectMessage(number(5))
  })

  it('fails after waitMs of real time if no message arrives and the manual clock is not advanced', async () => {
    await using f = fixture()

    expect(await failureOf(f.probe.expectMessage())).toBe(
      '/system/probe-1 expected a message, but none arrived within 20 ms while the clock was stopped\nno earlier messages',
    )
  })

  it('fails expectMessageType if the message has another type', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(1))

    expect(await failureOf(f.probe.expectMessageType('Ref'))).toBe(
      "/system/probe-1 expected a message of type 'Ref', but got { type: 'Number', value: 1 }\nno earlier messages",
    )
  })

  it('matches a message by its class in expectMessageType', async () => {
    class Ping {
      readonly n: number
      constructor(n: number) {
        this.n = n
      }
    }
    class Pong {}
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Ping | Pong>()
    probe.ref.tell(new Ping(1))
    probe.ref.tell(new Pong())

    expect((await probe.expectMessageType(Ping)).n).toBe(1)
    expect(await failureOf(probe.expectMessageType(Ping))).toContain(
      'expected an instance of Ping, but got Pong {}',
    )
  })

  it('matches a message by a predicate, and reports the description or source of the predicate on failure', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(4))
    f.probe.ref.tell(number(5))
    const isEven = (message: Message): boolean =>
      message.type === 'Number' && message.value % 2 === 0

    expect(await f.probe.expectMessageWhere(isEven, 'an even number')).toEqual(number(4))
    expect(await failureOf(f.probe.expectMessageWhere(isEven, 'an even number'))).toContain(
      "/system/probe-1 expected an even number, but got { type: 'Number', value: 5 }",
    )
    f.probe.ref.tell(number(7))
    expect(await failureOf(f.probe.expectMessageWhere(isEven))).toMatch(
      /expected one for which .*value % 2 === 0, but got/s,
    )
  })

  it('supports asymmetric matchers such as expect.any in an expected message', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(4))
    f.probe.ref.tell(number(5))

    await f.probe.expectMessage({ type: 'Number', value: expect.any(Number) as number })
    expect(
      await failureOf(
        f.probe.expectMessage({ type: 'Number', value: expect.closeTo(6) as number }),
      ),
    ).toBe(
      [
        "/system/probe-1 expected { type: 'Number', value: NumberCloseTo 6 (2 digits) }, but got { type: 'Number', value: 5 }",
        'different:',
        '  value: expected NumberCloseTo 6 (2 digits), got 5',
        'earlier messages, oldest first:',
        "  { type: 'Number', value: 4 }",
      ].join('\n'),
    )
  })

  it('fails expectNoMessage if a message has arrived', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(1))

    expect(await failureOf(f.probe.expectNoMessage())).toBe(
      "/system/probe-1 expected no message, but got { type: 'Number', value: 1 }\nno earlier messages",
    )
  })

  it('matches a ref only to the same actor, and prints refs by path on failure', async () => {
    await using f = fixture()
    const a = f.kit.spawn<never>(Behaviors.empty, 'a')
    const b = f.kit.spawn<never>(Behaviors.empty, 'b')
    f.probe.ref.tell({ type: 'Ref', ref: a })
    f.probe.ref.tell({ type: 'Ref', ref: a })

    await f.probe.expectMessage({ type: 'Ref', ref: a })
    expect(await failureOf(f.probe.expectMessage({ type: 'Ref', ref: b }))).toMatch(
      /expected \{ type: 'Ref', ref: ActorRef\(\/user\/b#\d+\) \}, but got \{ type: 'Ref', ref: ActorRef\(\/user\/a#\d+\) \}/,
    )
  })

  it('compares dates and maps by their content', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<Date | Map<string, number>>()
    probe.ref.tell(new Date(1))
    probe.ref.tell(new Map([['a', 1]]))

    expect(await failureOf(probe.expectMessage(new Date(2)))).toContain(
      'expected 1970-01-01T00:00:00.002Z, but got 1970-01-01T00:00:00.001Z',
    )
    expect(await failureOf(probe.expectMessage(new Map()))).toContain(
      "different:\n  .get('a'): not expected, got 1",
    )
  })
})

describe('TestProbe.fishForMessage', () => {
  it('collects messages until the callback returns Complete, omitting those marked Ignore', async () => {
    await using f = fixture()
    for (let i = 0; i < 7; i++) f.probe.ref.tell(number(i))

    const caught = await f.probe.fishForMessage((message) => {
      if (message.type !== 'Number' || message.value % 2 === 0) return 'Ignore'
      return message.value === 5 ? 'Complete' : 'Continue'
    })

    expect(caught).toEqual([number(1), number(3), number(5)])
    await f.probe.expectMessage(number(6))
  })

  it('fails with the reason that the callback returns', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(1))
    f.probe.ref.tell(number(2))

    const text = await failureOf(
      f.probe.fishForMessage((message) =>
        message.type === 'Number' && message.value > 1 ? { fail: 'more than one' } : 'Continue',
      ),
    )

    expect(text).toBe(
      [
        "/system/probe-1 expected a message that completes fishForMessage, but got { type: 'Number', value: 2 }: more than one",
        'earlier messages, oldest first:',
        "  { type: 'Number', value: 1 }",
      ].join('\n'),
    )
  })

  it('rejects if the callback throws', async () => {
    await using f = fixture()
    f.probe.ref.tell(number(1))

    await expect(
      f.probe.fishForMessage(() => {
        throw new Error('a boot')
      }),
    ).rejects.toThrow('a boot')
  })

  it.each([
    ['2h', 7_199, 'found'],
    ['59m', 10_000, 'found'],
    ['2h', 7_200, 'only others arrived for an hour or more, 7200 in all'],
  ] as const)(
    'gives up only once an hour has passed and 7,200 messages were ignored (elapsed: %s; messages: %i; outcome: %s)',
    async (time, others, outcome) => {
      await using kit = ActorTestKit.create({ waitMs: 30_000 })
      const probe = kit.createProbe<number>()
      probe.ref.tell(0)
      const sendRest = () => {
        for (let i = 1; i <= others; i++) probe.ref.tell(i)
      }
      const fishing = probe.fishForMessage((value) => {
        if (value === 0) void kit.clock.advance(time).then(sendRest)
        return value === others ? 'Complete' : 'Ignore'
      })

      expect(await fishing.then(() => 'found', String)).toContain(outcome)
    },
  )

  it('applies its timeout to all inspected messages together, not to each message', async () => {
    await using f = fixture()
    for (const at of [40, 80, 120]) later(f.kit, f.probe.ref, number(at), at)

    const text = await failureOf(f.probe.fishForMessage(() => 'Continue', 100))

    expect(text).toContain('none arrived within 20 ms of manual time')
    expect(text).toContain("  { type: 'Number', value: 80 }")
    expect(f.kit.clock.monotonicMs()).toBe(100)
  })
})

describe('the types of TestProbe', () => {
  it("use the probe's message type for ref, received and the receive methods", () => {
    type Probe = TestProbe<Message>

    expectTypeOf<ReturnType<Probe['receiveMessage']>>().resolves.toEqualTypeOf<Message>()
    expectTypeOf<Probe['ref']>().toEqualTypeOf<ActorRef<Message>>()
    expectTypeOf<Probe['received']>().toEqualTypeOf<readonly Message[]>()
    expectTypeOf<Parameters<Probe['expectMessage']>[0]>().toEqualTypeOf<Message | undefined>()
    expectTypeOf<TestProbe<Message>>().not.toExtend<TestProbe<string>>()
    expectTypeOf<TestProbe<'a'>>().not.toExtend<TestProbe<string>>()
  })

  it('narrow the result of expectMessageType and expectMessageWhere, and reject unknown messages', () => {
    const check = (probe: TestProbe<Message>): void => {
      expectTypeOf(probe.expectMessageType('Number')).resolves.toEqualTypeOf<
        Extract<Message, { type: 'Number' }>
      >()
      // @ts-expect-error no message has this type
      void probe.expectMessageType('Nmber')
      // @ts-expect-error no message looks like that
      void probe.expectMessage({ type: 'Number', value: 'five' })
      const isRef = (message: Message): message is Extract<Message, { type: 'Ref' }> =>
        message.type === 'Ref'
      expectTypeOf(probe.expectMessageWhere(isRef, 'a ref')).resolves.toEqualTypeOf<
        Extract<Message, { type: 'Ref' }>
      >()
    }
    expect(check).toBeTypeOf('function')
  })
})
