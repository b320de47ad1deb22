import { type ActorRef, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorCell } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

describe('cleanup of actor resources', () => {
  it('an actor that creates a message adapter on each of 1,000 restarts retains only the one adapter that is being watched', async () => {
    await using kit = ActorTestKit.create()
    const handed: ActorRef<string>[] = []
    const actor = kit.spawn<string>(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          handed.push(context.messageAdapter<string>((reply) => reply))
          return Behaviors.receive(() => {
            throw new Error('as planned')
          })
        }),
      ).onFailure(SupervisorStrategy.withLogLevel(SupervisorStrategy.restart(), 'off')),
    )
    const probe = kit.createProbe<never>()
    await kit.settle()
    probe.watch(handed[0] as ActorRef<string>)
    await kit.settle()
    for (let i = 0; i < 1_000; i++) actor.tell('fail')
    await kit.settle()

    expect(handed).toHaveLength(1_001)
    expect((actor as unknown as ActorCell).extras?.adapters).toHaveLength(1)
    await kit.stop(actor)
    await probe.expectTerminated(handed[0] as ActorRef<string>)
  })

  it('per-message log fields are cleared even after an async handler has timed out', async () => {
    await using kit = ActorTestKit.create()
    const finish: (() => void)[] = []
    const actor = kit.spawn<{ readonly request: string; readonly hangs: boolean }>(
      Behaviors.supervise(
        Behaviors.withLogFields(
          Behaviors.receive<{ readonly request: string; readonly hangs: boolean }>(
            async (message, context) => {
              if (message.hangs) await new Promise<void>((resolve) => finish.push(resolve))
              context.log.info({}, 'done')
              return Behaviors.same
            },
          ),
          { perMessage: ({ request }) => ({ request }) },
        ),
      ).onFailure(SupervisorStrategy.resume),
      'worker',
      { handlerTimeoutMs: 1_000 },
    )
    actor.tell({ request: 'a', hangs: true })
    await kit.clock.advance('1s')
    actor.tell({ request: 'b', hangs: true })
    await kit.settle()
    finish[0]?.()
    await kit.settle()
    finish[1]?.()
    await kit.settle()
    actor.tell({ request: 'c', hangs: false })
    await kit.settle()

    const done = kit.logs.records.filter(({ phrase }) => phrase === 'done')
    // The logger is the actor's: what the abandoned handler logs carries the fields of the one that runs then.
    expect(done.map(({ fields }) => fields['request'])).toEqual(['b', 'b', 'c'])
    expect((actor as unknown as ActorCell).extras?.logFields).toBeUndefined()
  })

  it('a message pending in scheduleOnce becomes a dead letter, and its timer is cancelled, when the system terminates', async () => {
    const kit = ActorTestKit.create()
    kit.spawn(
      Behaviors.setup<string>((context) => {
        context.scheduleOnce(60_000, context.self, 'later')
        return Behaviors.ignore
      }),
    )
    await kit.settle()

    await kit.shutdown()

    expect(kit.clock.timers.size).toBe(0)
    expect(kit.system.deadLetters.counts.get('SystemTerminated')).toBe(1)
  })
})
