import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// ActorThreadSpec: one thread runs everything, but a callback of foreign asynchronous code is no turn.

/** Resolves when a test says so. */
class Gate {
  open: () => void = () => {}
  readonly passed: Promise<void> = new Promise((resolve) => (this.open = resolve))
}

const outside = (path: string): unknown =>
  expect.objectContaining({
    code: 'OUTSIDE_OF_TURN',
    message: expect.stringMatching(new RegExp(`^context\\.spawn of ${path} .*pipeToSelf`)),
  })

/** What `call` threw, or what it returned. */
const attempt = (call: () => unknown): unknown => {
  try {
    return call()
  } catch (error) {
    return error
  }
}

describe('the actor context in asynchronous and non-actor code', () => {
  it('throws OUTSIDE_OF_TURN when used in a promise callback that runs after the handler has returned', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const gate = new Gate()
    kit
      .spawn(
        Behaviors.receive<string>((_, context) => {
          void gate.passed.then(() => outcomes.push(attempt(() => context.spawn(Behaviors.empty))))
          return Behaviors.same
        }),
        'me',
      )
      .tell('go')
    await kit.settle()

    gate.open()
    await kit.settle()

    expect(outcomes).toEqual([outside('/user/me')])
  })

  it('throws OUTSIDE_OF_TURN when used in a setTimeout callback', async () => {
    await using kit = ActorTestKit.create()
    let outcome: unknown
    const passed = new Promise<void>((resolve) => {
      kit
        .spawn(
          Behaviors.receive<string>((_, context) => {
            setTimeout(() => {
              outcome = attempt(() => context.spawn(Behaviors.empty))
              resolve()
            }, 1)
            return Behaviors.same
          }),
          'me',
        )
        .tell('go')
    })

    await passed

    expect(outcome).toEqual(outside('/user/me'))
  })

  it('throws OUTSIDE_OF_TURN when used in a promise callback that runs after the async handler has settled', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const gate = new Gate()
    kit
      .spawn(
        Behaviors.receive<string>(async (_, context) => {
          void gate.passed.then(() => outcomes.push(attempt(() => context.spawn(Behaviors.empty))))
          await Promise.resolve()
          return Behaviors.same
        }),
        'me',
      )
      .tell('go')
    await kit.settle()

    gate.open()
    await kit.settle()

    expect(outcomes).toEqual([outside('/user/me')])
  })

  it('throws OUTSIDE_OF_TURN when used by an async handler that has timed out', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const gate = new Gate()
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<string>(async (_, context) => {
          await gate.passed
          outcomes.push(attempt(() => context.spawn(Behaviors.empty)))
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.resume),
      'me',
      { handlerTimeoutMs: 10 },
    )
    ref.tell('go')
    await kit.clock.advance(10)

    gate.open()
    await kit.settle()

    expect(outcomes).toEqual([outside('/user/me')])
  })

  it('throws OUTSIDE_OF_TURN when used by an async handler whose actor has since stopped or restarted', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const gate = new Gate()
    const waiting: Behavior<string> = Behaviors.receive(async (_, context) => {
      await gate.passed
      outcomes.push(attempt(() => context.spawn(Behaviors.empty)))
      return Behaviors.same
    })
    const stopped = kit.spawn(waiting, 'stopped')
    const restarted = kit.spawn(
      Behaviors.supervise(waiting).onFailure(SupervisorStrategy.restart()),
      'restarted',
      { handlerTimeoutMs: 10 },
    )
    stopped.tell('go')
    restarted.tell('go')
    await kit.clock.advance(10)
    await kit.stop(stopped)

    gate.open()
    await kit.settle()

    expect(outcomes).toEqual(
      expect.arrayContaining([outside('/user/stopped'), outside('/user/restarted')]),
    )
  })

  it('throws OUTSIDE_OF_TURN when used by another actor', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const owner = kit.spawn(
      Behaviors.receive<ActorRef<ActorContext<never>>>((thief, context) => {
        thief.tell(context)
        return Behaviors.same
      }),
      'owner',
    )
    const thief = kit.spawn(
      Behaviors.receive<ActorContext<never>>((context) => {
        outcomes.push(attempt(() => context.spawn(Behaviors.empty)))
        return Behaviors.same
      }),
    )

    owner.tell(thief)
    await kit.settle()

    expect(outcomes).toEqual([outside('/user/owner')])
  })

  it('throws OUTSIDE_OF_TURN when used by non-actor code that kept a reference to it', async () => {
    await using kit = ActorTestKit.create()
    let leaked: ActorContext<never> | undefined
    kit.spawn(
      Behaviors.setup<never>((context) => {
        leaked = context
        return Behaviors.empty
      }),
      'me',
    )
    await kit.settle()

    expect(attempt(() => leaked?.spawn(Behaviors.empty))).toEqual(outside('/user/me'))
  })

  it("allows reading self and children, and logging, outside the actor's turn", async () => {
    await using kit = ActorTestKit.create()
    let leaked: ActorContext<never> | undefined
    kit.spawn(
      Behaviors.setup<never>((context) => {
        leaked = context
        context.spawn(Behaviors.empty, 'a')
        return Behaviors.empty
      }),
      'me',
    )
    await kit.settle()
    const context = leaked as ActorContext<never>

    context.log.info({}, 'from outside')

    expect(context.self.path).toBe('/user/me')
    expect(context.children.map(({ path }) => path)).toEqual(['/user/me/a'])
    expect(kit.logs.withPhrase('from outside')).toHaveLength(1)
  })

  it('can be used by an async handler until its promise settles, but not afterward', async () => {
    await using kit = ActorTestKit.create()
    const outcomes: unknown[] = []
    const gate = new Gate()
    kit
      .spawn(
        Behaviors.receive<string>(async (_, context) => {
          await gate.passed
          outcomes.push(
            (attempt(() => context.spawn(Behaviors.empty, 'x')) as ActorRef<never>).path,
          )
          setImmediate(() => outcomes.push(attempt(() => context.spawn(Behaviors.empty))))
          return Behaviors.same
        }),
        'me',
      )
      .tell('go')
    gate.open()
    await kit.settle()
    await new Promise<void>((resolve) => void setImmediate(resolve))

    expect(outcomes).toEqual(['/user/me/x', outside('/user/me')])
  })
})
