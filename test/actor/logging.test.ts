import { ActorSystem, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

describe('context.log', () => {
  it("adds the actor's path to the fields of each line", async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.receive<string>((message, context) => {
        context.log.info({ message }, 'heard')
        context.log.debug({}, 'a detail')
        return Behaviors.same
      }),
      'talker',
    )

    ref.tell('hello')
    await kit.settle()

    expect(kit.logs.records).toEqual([
      { level: 'info', phrase: 'heard', fields: { actor: '/user/talker', message: 'hello' } },
      { level: 'debug', phrase: 'a detail', fields: { actor: '/user/talker' } },
    ])
  })

  it('works in setup, async handlers, callbacks and signal handlers, and across restarts', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          context.log.info({}, 'set up')
          return Behaviors.receive(
            async (message) => {
              await Promise.resolve()
              context.log.info({ message }, 'after a while')
              if (message === 'fail') throw new Error('as planned')
              void Promise.resolve().then(() => context.log.info({}, 'in a callback'))
              return Behaviors.same
            },
            (signal) => {
              context.log.info({}, signal.type)
              return Behaviors.same
            },
          )
        }),
      ).onFailure(SupervisorStrategy.restart()),
      'talker',
    )

    ref.tell('hello')
    ref.tell('fail')
    await kit.settle()
    await kit.stop(ref)

    const own = kit.logs.records.filter(({ level }) => level === 'info')
    expect(own.map(({ phrase }) => phrase)).toEqual([
      'set up',
      'after a while',
      'in a callback',
      'after a while',
      'PreRestart',
      'set up',
      'PostStop',
    ])
    expect(new Set(own.map(({ fields }) => fields['actor']))).toEqual(new Set(['/user/talker']))
  })

  it('logs a failure with the error, the message type and the decision, but not the message content', async () => {
    await using kit = ActorTestKit.create()
    const error = new Error('as planned', { cause: new Error('underneath') })
    const ref = kit.spawn(
      Behaviors.receive<{ readonly type: 'Pay'; readonly card: string }>(() => {
        throw error
      }),
      'cashier',
    )

    ref.tell({ type: 'Pay', card: '4111' })
    await kit.settle()

    expect(kit.logs.withPhrase('actor failed').map(({ level, fields }) => [level, fields])).toEqual(
      [['error', { actor: '/user/cashier', err: error, messageType: 'Pay', decision: 'Stop' }]],
    )
    expect(JSON.stringify(kit.logs.records)).not.toContain('4111')
  })

  it('creates one child logger for an actor that logs, and none for an actor that never logs', async () => {
    let children = 0
    const silent = { trace() {}, debug() {}, info() {}, warn() {}, error() {} }
    const platform = manualPlatform()
    const system = ActorSystem.create(Behaviors.empty, 'sys', {
      platform,
      logger: { ...silent, child: () => (children++, { ...silent, child: () => never() }) },
    })
    const talker = system.systemActorOf(
      Behaviors.receive<string>((_, context) => {
        context.log.info({}, 'heard')
        return Behaviors.same
      }),
      'talker',
    )
    const quiet = system.systemActorOf(
      Behaviors.receive<string>(() => Behaviors.same),
      'quiet',
    )

    for (let i = 0; i < 10; i++) {
      talker.tell('x')
      quiet.tell('x')
    }
    await platform.clock.settle()

    expect(children).toBe(1)
    await system.terminate()
  })
})

function never(): never {
  throw new Error('a child of a child logger was asked for')
}
