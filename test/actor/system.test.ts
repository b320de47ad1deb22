import {
  type ActorRef,
  ActorSystem,
  type ActorSystemOptions,
  Behaviors,
  type Logger,
  nodePlatform,
} from '@troupe/actor'
import { CapturedLogs, ManualClock, manualPlatform } from '@troupe/testkit'
import { inspect } from 'node:util'
import { describe, expect, it } from 'vitest'

function systemOf(guardian = Behaviors.empty, options: { readonly logger?: Logger } = {}) {
  const platform = manualPlatform()
  const logs = new CapturedLogs()
  const system = ActorSystem.create(guardian, 'sys', {
    platform,
    logger: options.logger ?? logs.logger,
  })
  return { system, clock: platform.clock, logs }
}

describe('an actor system', () => {
  it('acts as the ref of its guardian actor', async () => {
    const clock = new ManualClock()
    const system = ActorSystem.create(
      Behaviors.receive<{ readonly replyTo: ActorRef<string> }>(({ replyTo }, context) => {
        replyTo.tell(context.self.path)
        return Behaviors.same
      }),
      'sys',
      { platform: manualPlatform({ clock }), logger: new CapturedLogs().logger },
    )

    expect(await system.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 100 })).toBe('/user')
    expect(system.path).toBe('/user')
    await system.terminate()
  })

  it('terminates when its guardian stops', async () => {
    const { system, clock } = systemOf(Behaviors.receive(() => Behaviors.stopped))

    ;(system as ActorRef<string>).tell('stop')
    await clock.settle()

    await system.whenTerminated
    expect(system.coordinatedShutdown.reason).toBe('guardian stopped')
  })

  it('terminates with the reason "guardian failed" when its guardian fails', async () => {
    const { system, clock } = systemOf(
      Behaviors.receive(() => {
        throw new Error('no')
      }),
    )

    ;(system as ActorRef<string>).tell('fail')
    await clock.settle()

    await system.whenTerminated
    expect(system.coordinatedShutdown.reason).toBe('guardian failed')
  })

  it('stops user actors before system actors', async () => {
    const stopped: string[] = []
    const noting = Behaviors.receiveSignal<string>((signal, context) => {
      if (signal.type === 'PostStop') stopped.push(context.self.path)
      return Behaviors.same
    })
    const { system } = systemOf(
      Behaviors.setup((context) => {
        context.spawn(noting, 'a')
        return Behaviors.empty
      }),
    )
    system.systemActorOf(noting, 'replicator')

    await system.terminate()
    await system.whenTerminated

    expect(stopped).toEqual(['/user/a', '/system/replicator'])
  })

  it('throws SYSTEM_TERMINATED when asked to spawn an actor after it has terminated', async () => {
    const { system } = systemOf()
    await system.terminate()
    await system.whenTerminated

    expect(() => system.systemActorOf(Behaviors.empty, 'late')).toThrow(
      expect.objectContaining({ code: 'SYSTEM_TERMINATED' }),
    )
  })

  it.each(['', 'a b', '$x'])('rejects the invalid name %j', (name) => {
    expect(() => ActorSystem.create(Behaviors.empty, name)).toThrow(
      expect.objectContaining({ code: 'INVALID_NAME' }),
    )
  })

  it('rejects an unknown option, and lists the valid options', () => {
    const misplaced = { throughput: 64 } as ActorSystemOptions

    expect(() => ActorSystem.create(Behaviors.ignore, 'a', misplaced)).toThrow(
      'there is no setting throughput; there are platform, logger, settings, observer, messageCheck',
    )
  })

  it('rejects an invalid setting such as throughput: 0', () => {
    expect(() =>
      ActorSystem.create(Behaviors.empty, 'sys', { settings: { throughput: 0 } }),
    ).toThrow('throughput must be a number > 0, got 0')
  })

  it('gets a different uid on each start', async () => {
    const logger = new CapturedLogs().logger
    const systems = [1, 2].map(() =>
      ActorSystem.create(Behaviors.empty, 'sys', { platform: nodePlatform(), logger }),
    )

    expect(systems[0]?.uid).toHaveLength(21)
    expect(systems[0]?.uid).not.toBe(systems[1]?.uid)
    await Promise.all(systems.map((system) => system.terminate()))
  })

  it('counts started actors and processed messages in its metrics', async () => {
    const { system, clock } = systemOf()
    const before = system.metrics
    const ref = system.systemActorOf(
      Behaviors.receive<string>(() => Behaviors.same),
      'a',
    )

    for (let i = 0; i < 100; i++) ref.tell('x')
    await clock.settle()

    expect(system.metrics.actorsStarted - before.actorsStarted).toBe(1)
    expect(system.metrics.messagesProcessed - before.messagesProcessed).toBe(100)
    await system.terminate()
  })

  it('formats actor refs as their paths in util.inspect and JSON', async () => {
    const { system } = systemOf()
    const ref = system.systemActorOf(Behaviors.empty, 'a')

    expect(inspect(ref)).toMatch(/^ActorRef\(\/system\/a#\d+\)$/)
    expect(JSON.stringify({ ref })).toMatch(/^\{"ref":"\/system\/a#\d+"\}$/)
    expect(inspect({ system })).toBe('{ system: ActorRef(ActorSystem(sys)) }')
    await system.terminate()
  })
})
