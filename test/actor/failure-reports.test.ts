import {
  type ActorFailed,
  ActorFailedEvents,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// SupervisionSpec, ActorLoggingSpec: how loudly a failure is logged, and who else hears of it.

class Broken extends Error {}

const failing: Behavior<string> = Behaviors.receive((message) => {
  if (message === 'fail') throw new Broken()
  return Behaviors.same
})

/** An actor under `strategy`, its failures as they are published, and the levels they are logged at. */
function fixture(strategy: SupervisorStrategy | undefined) {
  const kit = ActorTestKit.create()
  const probe = kit.createProbe<ActorFailed>()
  kit.system.eventStream.subscribe(ActorFailedEvents, probe.ref)
  const ref = kit.spawn(
    strategy === undefined ? failing : Behaviors.supervise(failing).onFailure(strategy),
    'failing',
  )
  const levels = (): string[] => kit.logs.withPhrase('actor failed').map(({ level }) => level)
  return { kit, probe, ref, levels, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('an actor failure', () => {
  it.each([
    ['Stop', undefined],
    ['Stop', SupervisorStrategy.stop],
    ['Resume', SupervisorStrategy.resume],
    ['Restart', SupervisorStrategy.restart()],
    ['Restart', SupervisorStrategy.restartWithBackoff({ minMs: 10, maxMs: 10 })],
  ] as const)(
    "is published and logged with its cause and the supervisor's decision: %s (akka #30836)",
    async (decision, strategy) => {
      await using f = fixture(strategy)

      f.ref.tell('fail')

      const event = await f.probe.expectMessage()
      expect(event).toEqual({
        type: 'ActorFailed',
        ref: f.ref,
        cause: expect.any(Broken),
        decision,
      })
      expect(f.kit.logs.withPhrase('actor failed')).toEqual([
        {
          level: 'error',
          phrase: 'actor failed',
          fields: { actor: '/user/failing', err: event.cause, messageType: 'string', decision },
        },
      ])
    },
  )

  it.each(['error', 'warn', 'info', 'debug'] as const)(
    'is logged at level %s if the strategy sets that level',
    async (level) => {
      await using f = fixture(SupervisorStrategy.withLogLevel(SupervisorStrategy.resume, level))

      f.ref.tell('fail')
      await f.kit.settle()

      expect(f.levels()).toEqual([level])
    },
  )

  it("is counted and published but not logged if the strategy's log level is off", async () => {
    await using f = fixture(SupervisorStrategy.withLogLevel(SupervisorStrategy.restart(), 'off'))

    f.ref.tell('fail')

    await f.probe.expectMessage()
    expect(f.levels()).toEqual([])
    expect(f.kit.system.metrics).toMatchObject({ failures: 1, restarts: 1 })
  })

  it('is logged at criticalLogLevel once consecutive failures reach the criticalAfter count, until a failure-free period resets it', async () => {
    await using f = fixture(
      SupervisorStrategy.withLogLevel(
        SupervisorStrategy.restartWithBackoff({
          minMs: 10,
          maxMs: 10,
          randomFactor: 0,
          resetAfterMs: 100,
          criticalAfter: 3,
          criticalLogLevel: 'error',
        }),
        'warn',
      ),
    )

    for (let i = 0; i < 4; i++) {
      f.ref.tell('fail')
      await f.kit.clock.advance(10)
    }
    await f.kit.clock.advance(100)
    f.ref.tell('fail')
    await f.kit.settle()

    expect(f.levels()).toEqual(['warn', 'warn', 'error', 'error', 'warn'])
  })

  it('still counts the failing message in messagesProcessed', async () => {
    await using f = fixture(SupervisorStrategy.resume)
    const before = f.kit.system.metrics.messagesProcessed

    for (const message of ['fail', 'a', 'fail', 'b']) f.ref.tell(message)
    await f.kit.settle()

    // Two events reached the probe as well.
    expect(f.kit.system.metrics.messagesProcessed - before).toBe(4 + 2)
  })

  it('is published with the decision Stop once the restart limit is reached', async () => {
    await using f = fixture(SupervisorStrategy.restart({ limit: 1 }))

    f.ref.tell('fail')
    f.ref.tell('fail')

    const events = await f.probe.receiveMessages(2)
    expect(events.map(({ decision }) => decision)).toEqual(['Restart', 'Stop'])
  })

  it('is logged with the user-level message type if the message came from a timer or from pipeToSelf', async () => {
    await using kit = ActorTestKit.create()
    type Message = { readonly type: 'Tick' | 'Piped' | 'Slow' }
    kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<Message>((context) => {
          context.timers.startSingleTimer('k', { type: 'Tick' }, 10)
          context.timers.startSingleTimer('l', { type: 'Slow' }, 20)
          context.pipeToSelf(
            Promise.resolve(),
            () => ({ type: 'Piped' }),
            () => ({ type: 'Piped' }),
          )
          const adapter = context.messageAdapter<number>(() => {
            throw new Broken()
          })
          context.scheduleOnce(5, adapter, 7)
          return Behaviors.receive(({ type }) => {
            if (type === 'Slow') return Promise.reject(new Broken())
            throw new Broken()
          })
        }),
      ).onFailure(SupervisorStrategy.resume),
    )

    await kit.clock.advance(20)

    expect(kit.logs.withPhrase('actor failed').map(({ fields }) => fields['messageType'])).toEqual([
      'Piped',
      'MessageAdaptionFailure',
      'Tick',
      'Slow',
    ])
  })

  it('still restarts the actor when subscribers to failure events throw, stop or have a full mailbox', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const subscribers = [
      kit.spawn<ActorFailed>(
        Behaviors.receive(() => {
          throw new Error('cannot bear it')
        }),
      ),
      kit.spawn<ActorFailed>(Behaviors.stopped),
      kit.spawn<ActorFailed>(Behaviors.ignore, 'full', { mailboxCapacity: 1 }),
    ]
    for (const each of subscribers) kit.system.eventStream.subscribe(ActorFailedEvents, each)
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<string>((message) => {
          if (message === 'fail') throw new Broken()
          heard.push(message)
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    for (const message of ['fail', 'fail', 'fail', 'hello']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(['hello'])
  })
})
