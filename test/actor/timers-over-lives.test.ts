import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Message = string | ((context: ActorContext<Message>) => unknown)

/** An actor that notes what it hears, does what it is told, and fails when that fails. */
function fixture(onStart: (context: ActorContext<Message>) => void = () => {}) {
  const kit = ActorTestKit.create()
  const heard: string[] = []
  let life = 0
  const inner: Behavior<Message> = Behaviors.setup((context) => {
    life++
    const name = `life ${life}`
    onStart(context)
    return Behaviors.receive((message) => {
      if (message === 'stop') return Behaviors.stopped
      if (typeof message === 'string') heard.push(`${kit.clock.monotonicMs()} ${name}: ${message}`)
      else message(context)
      return Behaviors.same
    })
  })
  const start = (behavior: Behavior<Message>): ActorRef<Message> => kit.spawn(behavior, 'timed')
  return {
    kit,
    heard,
    restarting: () => start(Behaviors.supervise(inner).onFailure(SupervisorStrategy.restart())),
    resuming: () => start(Behaviors.supervise(inner).onFailure(SupervisorStrategy.resume)),
    backingOff: () =>
      start(
        Behaviors.supervise(inner).onFailure(
          SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 100, randomFactor: 0 }),
        ),
      ),
    unsupervised: () => start(inner),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

function fail(): never {
  throw new Error('told to fail')
}

describe('the timers of a supervised actor that fails', () => {
  it('are cancelled by a restart, and timers started by the new behavior run', async () => {
    await using f = fixture(({ timers }) => timers.startTimerAtFixedRate('k', 'tick', 100))
    const ref = f.restarting()
    await f.kit.clock.advance(150)
    ref.tell(({ timers }) => timers.startSingleTimer('l', 'ring', 10))

    ref.tell(fail)
    await f.kit.clock.advance(250)

    expect(f.heard).toEqual(['100 life 1: tick', '250 life 2: tick', '350 life 2: tick'])
  })

  it('deliver no messages that were queued before the restart, even if the new behavior reuses their keys', async () => {
    await using f = fixture()
    let go: () => void = () => {}
    const gate = new Promise<void>((resolve) => (go = resolve))
    const ref = f.kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>(({ timers }) => {
          timers.startSingleTimer('k', 'early', 10)
          timers.startSingleTimer('l', 'early', 10)
          timers.startTimerAtFixedRate('m', 'early', 10)
          return Behaviors.receive(async (message) => {
            f.heard.push(message)
            if (message !== 'hold') return Behaviors.same
            timers.startSingleTimer('k', 'late', 10)
            await gate
            return fail()
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    ref.tell('hold')
    // All of them fire while the handler waits, and lie behind the message that is going to fail.
    await f.kit.clock.advance(35)

    go()
    await f.kit.settle()

    expect(f.heard).toEqual(['hold'])
    await f.kit.clock.advance(10)
    expect(f.heard).toEqual(['hold', 'early', 'early', 'early'])
  })

  it('are cancelled at the start of a backoff delay, and deliver nothing afterward', async () => {
    await using f = fixture()
    const ref = f.backingOff()
    ref.tell(({ timers }) => timers.startTimerWithFixedDelay('k', 'tick', 10))
    await f.kit.clock.advance(25)

    ref.tell(fail)
    await f.kit.settle()

    // What is left is the pause.
    expect(f.kit.clock.timers.size).toBe(1)
    await f.kit.clock.advance(1_000)
    expect(f.heard).toEqual(['10 life 1: tick', '20 life 1: tick'])
    expect(f.kit.clock.timers.size).toBe(0)
  })

  it('keep running if the actor resumes', async () => {
    await using f = fixture(({ timers }) => timers.startTimerAtFixedRate('k', 'tick', 100))
    const ref = f.resuming()
    await f.kit.clock.advance(50)

    ref.tell(fail)
    await f.kit.clock.advance(60)

    expect(f.heard).toEqual(['100 life 1: tick'])
  })
})

describe('the timers of an actor that stops', () => {
  it.each([
    ['it stops itself', 'stop' as const],
    ['it fails', fail],
  ])(
    'are cancelled without dead letters, whatever the reason for the stop: %s',
    async (_, message) => {
      await using f = fixture(({ timers }) => {
        timers.startTimerAtFixedRate('k', 'tick', 10)
        timers.startSingleTimer('l', 'ring', 15)
      })
      const ref = f.unsupervised()
      await f.kit.clock.advance(12)

      ref.tell(message)
      await f.kit.clock.advance(1_000)

      expect(f.heard).toEqual(['10 life 1: tick'])
      expect(f.kit.clock.timers.size).toBe(0)
      expect(f.kit.deadLetters).toEqual([])
    },
  )

  it('are cancelled even if they are started in the PostStop handler', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.setup<string>(({ timers }) =>
        Behaviors.receive(
          () => Behaviors.stopped,
          () => {
            timers.startTimerAtFixedRate('k', 'too late', 10)
            return Behaviors.same
          },
        ),
      ),
    )

    ref.tell('stop')
    await kit.clock.advance(100)

    expect(kit.clock.timers.size).toBe(0)
    expect(kit.deadLetters).toEqual([])
  })

  it('do not include a scheduleOnce message, which is still sent after the stop and becomes a dead letter', async () => {
    await using f = fixture()
    const ref = f.unsupervised()
    ref.tell((context) => context.scheduleOnce(50, context.self, 'much later'))
    ref.tell('stop')

    await f.kit.clock.advance(50)

    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['much later', 'ActorStopped'],
    ])
  })
})
