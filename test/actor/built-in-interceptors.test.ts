import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

const noting = (notes: unknown[]): Behavior<string> =>
  Behaviors.receive((message) => {
    if (message === 'fail') throw new Error('as told')
    notes.push(message)
    return Behaviors.same
  })

// MonitorSpec
describe('Behaviors.monitor', () => {
  it('sends the monitor a copy of each message, even if the behavior then throws', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const notes: unknown[] = []
    const ref = kit.spawn(Behaviors.monitor(probe.ref, noting(notes)))

    ref.tell('a')
    ref.tell('fail')

    expect(await probe.receiveMessages(2)).toEqual(['a', 'fail'])
    expect(notes).toEqual(['a'])
  })

  it('sends one copy of each message, even if the behavior wraps itself in the monitor again on every message', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const recursive = (): Behavior<string> =>
      Behaviors.monitor(
        probe.ref,
        Behaviors.receive(() => recursive()),
      )
    const ref = kit.spawn(recursive())

    for (const message of ['a', 'b', 'c']) ref.tell(message)

    expect(await probe.receiveMessages(3)).toEqual(['a', 'b', 'c'])
    await probe.expectNoMessage()
  })

  it('sends a copy of each message to every monitor when several are nested', async () => {
    await using kit = ActorTestKit.create()
    const probes = [kit.createProbe<string>(), kit.createProbe<string>()] as const
    const ref = kit.spawn(
      Behaviors.monitor(probes[0].ref, Behaviors.monitor(probes[1].ref, noting([]))),
    )

    ref.tell('a')

    for (const probe of probes) await probe.expectMessage('a')
  })

  it('keeps sending one copy of each message after a restart', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const ref = kit.spawn(
      Behaviors.monitor(
        probe.ref,
        Behaviors.supervise(noting([])).onFailure(SupervisorStrategy.restart()),
      ),
    )

    for (const message of ['a', 'fail', 'b']) ref.tell(message)

    expect(await probe.receiveMessages(3)).toEqual(['a', 'fail', 'b'])
    await probe.expectNoMessage()
  })
})

// LogMessagesSpec
describe('Behaviors.logMessages', () => {
  it("logs each message at debug level with the actor's path, and also logs signals", async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(Behaviors.logMessages(noting([])), 'me')

    ref.tell('hello')
    await kit.settle()
    await kit.stop(ref)

    expect(kit.logs.withPhrase('message')).toEqual([
      {
        level: 'debug',
        phrase: 'message',
        fields: { actor: '/user/me', messageType: 'string', message: 'hello' },
      },
    ])
    expect(kit.logs.withPhrase('signal').map(({ fields }) => fields['signal'])).toEqual([
      'PostStop',
    ])
  })

  it('logs at the configured level', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(Behaviors.logMessages(noting([]), { level: 'info' }))

    ref.tell('hello')
    await kit.settle()

    expect(kit.logs.withPhrase('message').map(({ level }) => level)).toEqual(['info'])
  })
})

// ActorLoggingSpec: fields for what an actor logs (MDC).
describe('log fields of an actor', () => {
  type Request = { readonly id: number; readonly work?: Promise<void> }

  const logging: Behavior<Request> = Behaviors.setup((context) => {
    context.log.info({}, 'start')
    return Behaviors.receive<Request>(
      async ({ work }) => {
        context.log.info({}, 'begin')
        await work
        context.log.info({ own: true }, 'end')
        return Behaviors.same
      },
      (signal) => {
        context.log.info({ signal: signal.type }, 'signal')
        return Behaviors.same
      },
    )
  })

  it('withLogFields adds fixed fields to every line, and per-message fields while that message is handled', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.withLogFields(logging, {
        fixed: { tenant: 'a' },
        perMessage: ({ id }) => ({ request: id }),
      }),
      'me',
    )

    ref.tell({ id: 7, work: Promise.resolve() })
    await kit.settle()
    await kit.stop(ref)

    const fields = kit.logs.records
      .filter(({ phrase }) => ['start', 'begin', 'end', 'signal'].includes(phrase))
      .map((record) => record.fields)
    expect(fields).toEqual([
      { actor: '/user/me', tenant: 'a' },
      { actor: '/user/me', tenant: 'a', request: 7 },
      { actor: '/user/me', tenant: 'a', request: 7, own: true },
      { actor: '/user/me', tenant: 'a', signal: 'PostStop' },
    ])
  })

  it('per-message fields do not leak into the lines of later messages or of other actors', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.withLogFields(logging, { perMessage: ({ id }) => ({ request: id }) }),
      'mine',
    )
    const other = kit.spawn(logging, 'other')

    ref.tell({ id: 1 })
    ref.tell({ id: 2 })
    other.tell({ id: 3 })
    await kit.settle()

    const requestsOf = (path: string): unknown[] =>
      kit.logs
        .withPhrase('begin')
        .filter(({ fields }) => fields['actor'] === path)
        .map(({ fields }) => fields['request'])
    expect(requestsOf('/user/mine')).toEqual([1, 2])
    expect(requestsOf('/user/other')).toEqual([undefined])
  })

  it('fixed fields survive a restart, whether the supervisor is inside or outside withLogFields', async () => {
    await using kit = ActorTestKit.create()
    const failing: Behavior<'fail'> = Behaviors.setup((context) => {
      context.log.info({}, 'start')
      return Behaviors.receive(() => {
        throw new Error('as told')
      })
    })
    const strategy = SupervisorStrategy.restart()
    const fields = { fixed: { tenant: 'a' } }
    const refs = [
      kit.spawn(Behaviors.withLogFields(Behaviors.supervise(failing).onFailure(strategy), fields)),
      kit.spawn(Behaviors.supervise(Behaviors.withLogFields(failing, fields)).onFailure(strategy)),
    ]

    for (const ref of refs) ref.tell('fail')
    await kit.settle()

    expect(kit.logs.withPhrase('start').map((record) => record.fields['tenant'])).toEqual([
      'a',
      'a',
      'a',
      'a',
    ])
  })

  it('nested withLogFields calls merge their fields, and the inner value wins a conflict', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.withLogFields(
        Behaviors.withLogFields(logging, { fixed: { a: 'inner', b: 'inner' } }),
        { fixed: { b: 'outer', c: 'outer' } },
      ),
    )

    ref.tell({ id: 1 })
    await kit.settle()

    expect(kit.logs.withPhrase('begin')[0]?.fields).toMatchObject({
      a: 'inner',
      b: 'inner',
      c: 'outer',
    })
  })

  it("a timed-out async handler still logs its own message's fields if it obtained the logger before awaiting", async () => {
    await using kit = ActorTestKit.create()
    const late = new Map<number, () => void>()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.withLogFields<{ id: number }>(
          Behaviors.receive(async ({ id }, { log }) => {
            await new Promise<void>((resolve) => late.set(id, resolve))
            log.info({}, 'at last')
            return Behaviors.same
          }),
          { perMessage: ({ id }) => ({ id }) },
        ),
      ).onFailure(SupervisorStrategy.resume),
      'me',
      { handlerTimeoutMs: 1_000 },
    )

    ref.tell({ id: 1 })
    await kit.clock.advance(1_500)
    ref.tell({ id: 2 })
    await kit.settle()
    late.get(1)?.()
    late.get(2)?.()
    await kit.settle()

    expect(kit.logs.withPhrase('at last').map(({ fields }) => fields['id'])).toEqual([1, 2])
  })

  it("setLoggerName adds the name to the actor's log lines in the `logger` field", async () => {
    await using kit = ActorTestKit.create()
    kit.spawn(
      Behaviors.setup<never>((context) => {
        context.setLoggerName('billing')
        context.log.info({}, 'named')
        return Behaviors.empty
      }),
      'me',
    )
    await kit.settle()

    expect(kit.logs.withPhrase('named')[0]?.fields).toEqual({
      actor: '/user/me',
      logger: 'billing',
    })
  })
})

// TransformMessagesSpec
describe('Behaviors.transformMessages', () => {
  const parsing = (notes: unknown[]): Behavior<number> =>
    Behaviors.transformMessages<number, string>(noting(notes), (value) => {
      if (value < 0) throw new RangeError('cannot be negative')
      return value === 13 ? 'fail' : `number ${value}`
    })

  it('passes the transformed messages to the inner behavior', async () => {
    await using kit = ActorTestKit.create()
    const notes: unknown[] = []
    const ref: ActorRef<number> = kit.spawn(parsing(notes))

    ref.tell(1)
    ref.tell(2)
    await kit.settle()

    expect(notes).toEqual(['number 1', 'number 2'])
  })

  it('fails the actor if the transform function throws, and the supervisor strategy applies', async () => {
    await using kit = ActorTestKit.create()
    const notes: unknown[] = []
    const ref = kit.spawn(
      Behaviors.supervise(parsing(notes)).onFailure(SupervisorStrategy.resume, RangeError),
    )

    ref.tell(-1)
    ref.tell(1)
    await kit.settle()

    expect(notes).toEqual(['number 1'])
  })

  it('still transforms each message once after a restart', async () => {
    await using kit = ActorTestKit.create()
    const notes: unknown[] = []
    const ref = kit.spawn(
      Behaviors.supervise(parsing(notes)).onFailure(SupervisorStrategy.restart()),
    )

    for (const value of [1, 13, 2]) ref.tell(value)
    await kit.settle()

    expect(notes).toEqual(['number 1', 'number 2'])
  })

  it('fails the actor with INVALID_BEHAVIOR if it is nested in another transformMessages', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()

    const ref = kit.spawn(
      Behaviors.transformMessages<string, number>(parsing([]), (text) => text.length),
    )

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'INVALID_BEHAVIOR',
      message: expect.stringContaining('second transformMessages'),
    })
  })
})
