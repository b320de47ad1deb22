import { type Behavior, Behaviors, nodePlatform } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Level = 'info' | 'warn' | 'error'

/** Logs a phrase at a level, with the number of messages so far. */
const chatty = (count = 1): Behavior<{ readonly level: Level; readonly phrase: string }> =>
  Behaviors.receive(({ level, phrase }, context) => {
    context.log[level]({ count, err: new RangeError('out of range') }, phrase)
    return chatty(count + 1)
  })

function fixture() {
  const kit = ActorTestKit.create()
  return { kit, actor: kit.spawn(chatty(), 'chatty'), [Symbol.asyncDispose]: () => kit.shutdown() }
}

const textOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'as expected',
    (error: unknown) => (error as Error).message,
  )

describe('ActorTestKit.expectLogs', () => {
  it.each([
    ['its level', { level: 'warn' }],
    ['its phrase', { phrase: 'disk is full' }],
    ['a pattern in its phrase', { pattern: /full$/ }],
    ['some of its fields', { fields: { actor: '/user/chatty', count: 1 } }],
    ['an asymmetric matcher for a field', { fields: { count: expect.any(Number) as number } }],
    ['the class of its cause', { cause: RangeError }],
    ["a substring of its cause's message", { cause: 'of range' }],
    ["a pattern in its cause's message", { cause: /^out/ }],
    ['a `where` predicate', { where: ({ phrase }: { phrase: string }) => phrase.length === 12 }],
  ] as const)('matches a log line by %s', async (_, expected) => {
    await using f = fixture()
    f.actor.tell({ level: 'info', phrase: 'before' })
    await f.kit.settle()
    f.kit.logs.clear()
    await using other = fixture()

    const result = await other.kit.expectLogs(expected, () => {
      other.actor.tell({ level: 'warn', phrase: 'disk is full' })
      return 'returned'
    })

    expect(result).toBe('returned')
  })

  it.each([
    ['its level', { level: 'error' }],
    ['its phrase', { phrase: 'disk' }],
    ['the pattern of its phrase', { pattern: /^full/ }],
    ['a field', { fields: { count: 2 } }],
    ['the class of its cause', { cause: SyntaxError }],
    ['the message of its cause', { cause: 'syntax' }],
  ] as const)('fails if the log line differs in %s', async (_, expected) => {
    await using f = fixture()

    expect(
      await textOf(
        f.kit.expectLogs(expected, () => f.actor.tell({ level: 'warn', phrase: 'disk is full' })),
      ),
    ).toContain('but there were 0')
  })

  it('reports the expected line and all lines logged during the callback when it fails', async () => {
    await using f = fixture()
    await f.kit.expectLogs({ phrase: 'before' }, () =>
      f.actor.tell({ level: 'info', phrase: 'before' }),
    )

    const text = await textOf(
      f.kit.expectLogs({ level: 'warn', phrase: 'disk is full' }, () =>
        f.actor.tell({ level: 'info', phrase: 'disk is full' }),
      ),
    )

    expect(text).toMatch(
      /^expected 1 line in the log like \{ level: 'warn', phrase: 'disk is full' \}, but there were 0\nlogged meanwhile \(\* matches\):\n {4}info 'disk is full' \{/,
    )
    expect(text).toContain("actor: '/user/chatty'")
    expect(text).not.toContain('before')
  })

  it('states in its failure that nothing was logged during the callback', async () => {
    await using f = fixture()

    expect(await textOf(f.kit.expectLogs({ level: 'warn' }, () => {}))).toBe(
      "expected 1 line in the log like { level: 'warn' }, but there were 0\nnothing was logged meanwhile",
    )
  })

  it('requires exactly the given number of occurrences, and one by default', async () => {
    await using f = fixture()
    const twice = (): void => {
      f.actor.tell({ level: 'warn', phrase: 'disk is full' })
      f.actor.tell({ level: 'warn', phrase: 'disk is full' })
    }

    await f.kit.expectLogs({ level: 'warn', occurrences: 2 }, twice)
    await f.kit.expectLogs({ level: 'error', occurrences: 0 }, twice)
    const text = await textOf(f.kit.expectLogs({ level: 'warn' }, twice))
    expect(text).toContain('expected 1 line in the log')
    expect(text).toContain('but there were 2')
    expect(text.match(/ {2}\* warn 'disk is full'/g)).toHaveLength(2)
    expect(await textOf(f.kit.expectLogs({ level: 'warn', occurrences: 3 }, twice))).toContain(
      'expected 3 lines in the log',
    )
  })

  it('waits for a late log line on a real platform, and fails if none arrives', async () => {
    await using kit = ActorTestKit.create({ platform: nodePlatform(), waitMs: 10 })
    const actor = kit.spawn(chatty())

    await kit.expectLogs({ level: 'warn' }, () => {
      setTimeout(() => actor.tell({ level: 'warn', phrase: 'late' }), 2)
    })
    expect(await textOf(kit.expectLogs({ level: 'warn' }, () => {}))).toContain('were 0')
  })
})
