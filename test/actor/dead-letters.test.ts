import {
  type ActorRef,
  type ActorSettings,
  ActorSystem,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
  type Logger,
  SUPPRESS_DEAD_LETTER,
  SuppressedDeadLetterEvents,
} from '@troupe/actor'
import { ActorTestKit, CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it, vi } from 'vitest'

describe('dead letters', () => {
  it('are published, and counted by their reason', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<DeadLetter>()
    kit.system.eventStream.subscribe(DeadLetterEvents, probe.ref)
    const ref = kit.spawn<string>(Behaviors.stopped)
    await kit.settle()

    ref.tell('a')
    ref.tell('b')
    kit.system.deadLetters.drop('c', ref, 'NoSuchActor')

    await probe.expectMessage({
      type: 'DeadLetter',
      message: 'a',
      recipient: ref,
      reason: 'ActorStopped',
    })
    expect(await probe.receiveMessages(2)).toMatchObject([{ message: 'b' }, { message: 'c' }])
    expect(Object.fromEntries(kit.system.deadLetters.counts)).toEqual({
      ActorStopped: 2,
      NoSuchActor: 1,
    })
    expect(kit.system.deadLetters.total).toBe(3)
    expect(kit.system.metrics.deadLetters).toBe(kit.system.deadLetters.counts)
  })

  it('are logged, without the message content, up to ten times and then not for five minutes', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn<{ type: 'Secret'; password: string }>(Behaviors.stopped, 'gone')
    await kit.settle()
    const burst = (count: number): void => {
      for (let i = 0; i < count; i++) ref.tell({ type: 'Secret', password: 'x' })
    }

    burst(25)
    const logged = kit.logs.withPhrase('dead letter')
    expect(logged).toHaveLength(10)
    expect(logged[0]?.fields).toEqual({
      recipient: '/user/gone',
      messageType: 'Secret',
      reason: 'ActorStopped',
    })
    expect(logged.at(-1)?.fields['quietMs']).toBe(300_000)

    await kit.clock.advance('299s')
    burst(1)
    expect(kit.logs.withPhrase('dead letter')).toHaveLength(10)
    await kit.clock.advance('1s')
    burst(1)
    expect(kit.logs.withPhrase('dead letter')).toHaveLength(11)
    expect(kit.system.deadLetters.total).toBe(27)
  })

  it('of a new message type are still logged once after another type has reached the log limit', async () => {
    await using f = await gone()
    const typesAfter = (burst: unknown[]): unknown[] => {
      const before = f.logged().length
      for (const message of burst) f.ref.tell(message as never)
      return f
        .logged()
        .slice(before)
        .map(({ fields }) => fields['messageType'])
    }
    const copies = Array.from({ length: 50 }, () => ({ type: 'Copy' }))

    expect(typesAfter(copies)).toHaveLength(10)
    expect(typesAfter([...copies, { type: 'Order' }, { type: 'Order' }])).toEqual(['Order'])
    await f.kit.clock.advance('5m')
    expect(typesAfter([...copies, { type: 'Order' }])).toHaveLength(11)
    // Types made of data do not fill the log.
    expect(typesAfter(Array.from({ length: 200 }, (_, i) => ({ type: `${i}` })))).toHaveLength(98)
  })

  it('that were left out of the log are counted in the first log line after the five-minute logging pause', async () => {
    await using f = await gone()
    for (let i = 0; i < 25; i++) f.ref.tell('x')

    await f.kit.clock.advance('5m')
    f.ref.tell('x')
    f.ref.tell('x')

    const [first, second] = f.logged().slice(10)
    expect(first?.fields['unlogged']).toBe(15)
    expect(second?.fields).not.toHaveProperty('unlogged')
  })

  it('are logged up to ten times again after each five-minute logging pause', async () => {
    await using f = await gone()

    for (let minutes = 0; minutes < 15; minutes++) {
      for (let i = 0; i < 100; i++) f.ref.tell('x')
      await f.kit.clock.advance('1m')
    }

    expect(f.logged()).toHaveLength(30)
  })

  it.each([
    [{ deadLettersLoggedMax: 2, deadLettersQuietMs: 1_000 }, 4],
    [{ deadLettersLoggedMax: 0 }, 0],
    [{ deadLettersLoggedMax: Infinity }, 20],
  ])(
    'are logged as often as deadLettersLoggedMax and deadLettersQuietMs allow: %j',
    async (settings, count) => {
      await using f = await gone(settings)

      for (let i = 0; i < 10; i++) f.ref.tell('x')
      await f.kit.clock.advance('1s')
      for (let i = 0; i < 10; i++) f.ref.tell('x')

      expect(f.logged()).toHaveLength(count)
      expect(f.kit.system.deadLetters.total).toBe(20)
    },
  )

  it.each([
    [{}, 0],
    [{ deadLettersLoggedInShutdown: true }, 1],
  ])(
    'are logged during shutdown only if deadLettersLoggedInShutdown is set: %j',
    async (settings, count) => {
      const f = await gone(settings)
      f.kit.system.coordinatedShutdown.addTask('service-stop', 'tell', () => f.ref.tell('x'))

      await f.kit.shutdown()

      expect(f.logged()).toHaveLength(count)
      expect(f.kit.system.deadLetters.total).toBe(1)
      expect(f.kit.deadLetters).toHaveLength(1)
    },
  )

  it('that are marked as suppressed are counted and published separately, and are not logged', async () => {
    await using f = await gone()
    const probe = f.kit.createProbe<DeadLetter>()
    f.kit.system.eventStream.subscribe(SuppressedDeadLetterEvents, probe.ref)
    const heartbeat = { type: 'Heartbeat', [SUPPRESS_DEAD_LETTER]: true }

    f.ref.tell(heartbeat)
    f.kit.system.deadLetters.suppress('other', f.ref, 'Expired')

    expect(await probe.receiveMessages(2)).toMatchObject([
      { message: heartbeat, reason: 'ActorStopped' },
      { message: 'other', reason: 'Expired' },
    ])
    expect(Object.fromEntries(f.kit.system.deadLetters.suppressed)).toEqual({
      ActorStopped: 1,
      Expired: 1,
    })
    expect(f.kit.system.deadLetters.total).toBe(0)
    expect(f.kit.deadLetters).toEqual([])
    expect(f.logged()).toEqual([])
  })

  it("do not cause a loop of further dead letters when a subscriber's mailbox is full", async () => {
    await using f = await gone()
    const full = f.kit.spawn(
      Behaviors.receive<DeadLetter>(() => new Promise(() => {})),
      'full',
      { mailboxCapacity: 1 },
    )
    f.kit.system.eventStream.subscribe(DeadLetterEvents, full)
    f.ref.tell('taken')
    await f.kit.settle()
    for (let i = 0; i < 10; i++) f.ref.tell('x')

    const { counts, suppressed } = f.kit.system.deadLetters
    expect(Object.fromEntries(counts)).toEqual({ ActorStopped: 11 })
    expect(suppressed.get('MailboxFull')).toBeGreaterThanOrEqual(8)
    expect(f.kit.deadLetters).toHaveLength(11)
  })

  it("do not cause a loop of further dead letters at a subscriber's full mailbox, even if messageCheck copies each message", async () => {
    const platform = manualPlatform()
    const system = ActorSystem.create(
      Behaviors.setup<string>((context) => {
        const full = context.spawn(
          Behaviors.receive<DeadLetter>(() => new Promise(() => {})),
          'full',
          { mailboxCapacity: 1 },
        )
        context.system.eventStream.subscribe(DeadLetterEvents, full)
        return Behaviors.empty
      }),
      'sys',
      {
        platform,
        logger: new CapturedLogs().logger,
        messageCheck: (message) =>
          typeof message === 'object' ? { ...(message as object) } : message,
      },
    )
    await platform.clock.settle()
    const lose = (): void => system.deadLetters.drop('x', system, 'NoSuchActor')
    lose()
    await platform.clock.settle()

    for (let i = 0; i < 10; i++) lose()

    expect([...system.deadLetters.counts]).toEqual([['NoSuchActor', 11]])
    expect(system.deadLetters.suppressed.get('MailboxFull')).toBe(9)
    await system.terminate()
  })

  it('are not wrapped in further dead letters when a subscriber stops before it has handled them', async () => {
    await using f = await gone()
    const reader = f.kit.spawn(Behaviors.receive<DeadLetter>(() => Behaviors.stopped))
    f.kit.system.eventStream.subscribe(DeadLetterEvents, reader)
    await f.kit.settle()

    for (let i = 0; i < 5; i++) f.ref.tell(i)
    await f.kit.settle()

    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual([0, 1, 2, 3, 4])
    expect(f.kit.system.deadLetters.suppressed.get('ActorStopped')).toBe(4)
  })

  it('do not make tell throw, even for unusual message values or a logger that throws', async () => {
    using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const logs = new CapturedLogs()
    const broken: Logger = {
      ...logs.logger,
      info: () => {
        throw new Error('disk full')
      },
    }
    const platform = manualPlatform()
    const system = ActorSystem.create(Behaviors.empty, 'sys', { platform, logger: broken })
    const ref: ActorRef<unknown> = system.systemActorOf(Behaviors.stopped, 'gone')
    await platform.clock.settle()
    const circle: { self?: unknown } = {}
    circle.self = circle
    const trapped = new Proxy(
      {},
      {
        get: () => {
          throw new Error('a trap')
        },
        has: () => {
          throw new Error('another trap')
        },
      },
    )

    for (const message of [circle, trapped, null, Symbol('x'), () => {}, 10n, { type: 7 }]) {
      expect(() => ref.tell(message)).not.toThrow()
    }

    expect(system.deadLetters.total).toBe(7)
    await system.terminate()
    expect(warning).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('disk full'), {
      code: 'TROUPE_LOGGER_FAILED',
    })
  })

  it('are logged with only the message type, truncated to 100 characters', async () => {
    await using f = await gone()

    f.ref.tell({ type: 'x'.repeat(1_000), secret: 'y' })
    f.ref.tell({ type: { toString: () => 'z' } })
    f.ref.tell({ constructor: { name: 'z' } })
    f.ref.tell(new RangeError('z'))
    f.ref.tell(Object.create(null))

    expect(f.logged().map(({ fields }) => fields['messageType'])).toEqual([
      'x'.repeat(100),
      'object',
      'object',
      'RangeError',
      'object',
    ])
  })

  it('are counted under at most 100 distinct reasons, and further reasons are counted as OtherReasons', async () => {
    await using f = await gone()

    for (let i = 0; i < 1_000; i++) f.kit.system.deadLetters.drop('x', f.ref, `reason ${i}`)

    expect(f.kit.system.deadLetters.counts.size).toBe(101)
    expect(f.kit.system.deadLetters.counts.get('OtherReasons')).toBe(900)
    expect(f.kit.system.deadLetters.total).toBe(1_000)
  })
})

/** A kit with an actor that has stopped. */
async function gone(settings: Partial<ActorSettings> = {}) {
  const kit = ActorTestKit.create({ settings })
  const ref: ActorRef<unknown> = kit.spawn(Behaviors.stopped, 'gone')
  await kit.settle()
  const logged = () => kit.logs.withPhrase('dead letter')
  return { kit, ref, logged, [Symbol.asyncDispose]: () => kit.shutdown() }
}
