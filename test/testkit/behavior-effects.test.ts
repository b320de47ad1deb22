import { type ActorContext, type ActorRef, Behaviors, SupervisorStrategy } from '@troupe/actor'
import {
  BehaviorTestKit,
  type Effect,
  type EffectType,
  TestInbox,
  type TimerScheduled,
} from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

type Message = 'tick' | 'gone' | 'late' | { readonly do: (context: ActorContext<Message>) => void }

/** A behavior that does what it is told, and remembers what else it handles. */
function obedient() {
  const seen: Message[] = []
  const kit = BehaviorTestKit.create<Message>(
    Behaviors.receive(
      (message, context) => {
        if (typeof message === 'object') message.do(context)
        else seen.push(message)
        return Behaviors.same
      },
      () => Behaviors.same,
    ),
  )
  return {
    kit,
    seen,
    perform: (work: (context: ActorContext<Message>) => void) => kit.run({ do: work }),
  }
}

const other = TestInbox.create<unknown>('other').ref
const child = Behaviors.ignore
const failureOf = (work: () => unknown): string => {
  try {
    work()
  } catch (error) {
    expect(error).toMatchObject({ name: 'TestKitError', code: 'EXPECTATION_FAILED' })
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('the effects recorded by BehaviorTestKit', () => {
  const cases: readonly [
    EffectType,
    (context: ActorContext<Message>) => void,
    readonly object[],
  ][] = [
    [
      'Spawned',
      (context) => context.spawn(child, 'a', { mailboxCapacity: 3 }),
      [{ type: 'Spawned', name: 'a', behavior: child, options: { mailboxCapacity: 3 } }],
    ],
    [
      'SpawnedAnonymous',
      (context) => context.spawn(child),
      [{ type: 'SpawnedAnonymous', name: '$a', behavior: child, options: undefined }],
    ],
    [
      'Stopped',
      (context) => context.stop(context.spawn(child, 'a')),
      [{ type: 'Spawned' }, { type: 'Stopped' }],
    ],
    ['Watched', (context) => context.watch(other), [{ type: 'Watched', ref: other }]],
    [
      'WatchedWith',
      (context) => context.watchWith(other, 'gone'),
      [{ type: 'WatchedWith', ref: other, message: 'gone' }],
    ],
    ['Unwatched', (context) => context.unwatch(other), [{ type: 'Unwatched', ref: other }]],
    [
      'TimerScheduled',
      ({ timers }) => {
        timers.startSingleTimer('k', 'tick', 10)
        timers.startTimerWithFixedDelay('k', 'tick', 20)
        timers.startTimerAtFixedRate('r', 'tick', 30, 5)
      },
      [
        {
          mode: 'Single',
          key: 'k',
          message: 'tick',
          delayMs: 10,
          initialDelayMs: 10,
          replaced: false,
        },
        {
          mode: 'FixedDelay',
          key: 'k',
          message: 'tick',
          delayMs: 20,
          initialDelayMs: 20,
          replaced: true,
        },
        {
          mode: 'FixedRate',
          key: 'r',
          message: 'tick',
          delayMs: 30,
          initialDelayMs: 5,
          replaced: false,
        },
      ],
    ],
    ['TimerCancelled', ({ timers }) => timers.cancel('k'), [{ type: 'TimerCancelled', key: 'k' }]],
    ['AllTimersCancelled', ({ timers }) => timers.cancelAll(), [{ type: 'AllTimersCancelled' }]],
    [
      'ReceiveTimeoutSet',
      (context) => context.setReceiveTimeout(50, 'late'),
      [{ type: 'ReceiveTimeoutSet', delayMs: 50, message: 'late' }],
    ],
    [
      'ReceiveTimeoutCancelled',
      (context) => context.cancelReceiveTimeout(),
      [{ type: 'ReceiveTimeoutCancelled' }],
    ],
    [
      'Scheduled',
      (context) => context.scheduleOnce(50, other, 'x'),
      [{ type: 'Scheduled', delayMs: 50, target: other, message: 'x' }],
    ],
    [
      'MessageAdapterCreated',
      (context) => context.messageAdapter<number>(() => 'tick'),
      [{ type: 'MessageAdapterCreated' }],
    ],
    [
      'Stashed',
      (context) => {
        const stash = context.stash(2)
        stash.stash('tick')
        stash.clear()
      },
      [{ type: 'Stashed', message: 'tick' }, { type: 'StashCleared' }],
    ],
  ]

  it.each(cases)(
    'describe each context call with its arguments (effect type: %s)',
    (_, work, expected) => {
      const { kit, perform } = obedient()

      perform(work)

      expect(kit.retrieveEffects()).toMatchObject(expected)
      kit.expectNoEffects()
    },
  )

  it('are returned in order, and each effect is returned only once', () => {
    const { kit, perform } = obedient()
    perform((context) => {
      context.watch(other)
      context.unwatch(other)
    })

    expect(kit.hasEffects).toBe(true)
    kit.expectEffect({ type: 'Watched' })
    expect(kit.retrieveEffect()).toEqual({ type: 'Unwatched', ref: other })
    expect(kit.retrieveEffect()).toBeUndefined()
    expect(kit.hasEffects).toBe(false)
  })
})

describe('effect assertions of BehaviorTestKit', () => {
  it('expectEffect matches on the given fields only, and returns the whole effect with its precise type', () => {
    const { kit, perform } = obedient()
    perform(({ timers }) => timers.startSingleTimer('k', 'tick', 10))

    const effect = kit.expectEffect({ type: 'TimerScheduled', key: 'k' })

    expect(effect.delayMs).toBe(10)
    expectTypeOf(effect).toEqualTypeOf<TimerScheduled<Message>>()
    expectTypeOf(kit.retrieveEffect()).toEqualTypeOf<Effect<Message> | undefined>()
    const mistakes = (): void => {
      // @ts-expect-error no effect is called that
      kit.expectEffect({ type: 'Spwned' })
      // @ts-expect-error a timer has no name
      kit.expectEffect({ type: 'TimerScheduled', name: 'k' })
      // @ts-expect-error no message of this behavior
      kit.expectEffect({ type: 'TimerScheduled', message: 'tock' })
    }
    expect(mistakes).toBeTypeOf('function')
  })

  it('a failing expectEffect reports the fields that differ and the effects recorded after the mismatch', () => {
    const { kit, perform } = obedient()
    perform(({ timers }) => {
      timers.startSingleTimer('k', 'tick', 10)
      timers.cancel('k')
    })

    expect(
      failureOf(() => kit.expectEffect({ type: 'TimerScheduled', key: 'k', delayMs: 20 })),
    ).toBe(
      [
        "/user/test expected the effect { type: 'TimerScheduled', key: 'k', delayMs: 20 }, but got {",
        "  type: 'TimerScheduled',",
        "  key: 'k',",
        "  message: 'tick',",
        "  mode: 'Single',",
        '  delayMs: 10,',
        '  initialDelayMs: 10,',
        '  replaced: false',
        '}',
        'different:',
        '  delayMs: expected 20, got 10',
        'effects after it:',
        "  { type: 'TimerCancelled', key: 'k' }",
      ].join('\n'),
    )
    expect(failureOf(() => kit.expectEffectType('Watched'))).toBe(
      "/user/test expected the effect { type: 'Watched' }, but got { type: 'TimerCancelled', key: 'k' }",
    )
    expect(failureOf(() => kit.expectEffectType('Watched'))).toBe(
      "/user/test expected the effect { type: 'Watched' }, but no unchecked effect is left",
    )
  })

  it('expectNoEffects fails with a list of the unchecked effects', () => {
    const { kit, perform } = obedient()
    perform((context) => context.cancelReceiveTimeout())

    expect(failureOf(() => kit.expectNoEffects())).toBe(
      "/user/test expected no effects, but there is one:\n  { type: 'ReceiveTimeoutCancelled' }",
    )
  })
})

describe('timers and adapters in BehaviorTestKit', () => {
  it('fire() delivers the message of a single timer and advances the clock, and fails if called again', () => {
    const { kit, seen, perform } = obedient()
    perform(({ timers }) => timers.startSingleTimer('k', 'tick', 60_000))
    const timer = kit.expectEffectType('TimerScheduled')

    timer.fire()

    expect(seen).toEqual(['tick'])
    expect(kit.system.platform.clock.monotonicMs()).toBe(60_000)
    expect(failureOf(() => timer.fire())).toContain(
      'to be running, but it has fired, was cancelled or replaced',
    )
  })

  it('fire() delivers the message of a repeating timer on each call until the timer is canceled', () => {
    const { kit, seen, perform } = obedient()
    perform(({ timers }) => timers.startTimerAtFixedRate('k', 'tick', 1_000))
    const timer = kit.expectEffectType('TimerScheduled')

    timer.fire()
    timer.fire()

    expect(seen).toEqual(['tick', 'tick'])
    perform(({ timers }) => timers.cancel('k'))
    expect(() => timer.fire()).toThrow('was cancelled')
  })

  it('advance() fires the due timers in deadline order', () => {
    const { kit, seen, perform } = obedient()
    perform((context) => {
      context.timers.startTimerWithFixedDelay('k', 'tick', 40)
      context.timers.startSingleTimer('gone', 'gone', 100)
    })

    kit.advance('99ms')
    expect(seen).toEqual(['tick', 'tick'])
    kit.advance(21)

    expect(seen).toEqual(['tick', 'tick', 'gone', 'tick'])
  })

  it('a receive timeout is reset by a message, and is delivered by fire()', () => {
    const { kit, seen, perform } = obedient()
    perform((context) => context.setReceiveTimeout(50, 'late'))
    const timeout = kit.expectEffectType('ReceiveTimeoutSet')

    kit.advance(49)
    kit.run('tick')
    kit.advance(49)
    expect(seen).toEqual(['tick'])
    timeout.fire()

    expect(seen).toEqual(['tick', 'late'])
  })

  it('fire() delivers a scheduleOnce message to its target', () => {
    const { kit, perform } = obedient()
    const friend = kit.createInbox<string>('friend')
    perform((context) => context.scheduleOnce(50, friend.ref, 'hello'))

    friend.expectNoMessage()
    kit.expectEffectType('Scheduled').fire()

    friend.expectMessage('hello')
  })

  it('a message adapter puts the adapted messages into selfInbox', () => {
    const { kit, seen, perform } = obedient()
    let adapter: ActorRef<number> | undefined
    perform((context) => {
      adapter = context.messageAdapter<number>((n) => (n > 0 ? 'late' : 'gone'))
    })

    adapter?.tell(1)
    adapter?.tell(0)
    expect(kit.selfInbox.messages).toEqual(['late', 'gone'])
    kit.runOne()
    kit.selfInbox.expectMessage('gone')

    expect(seen).toEqual(['late'])
  })
})

describe('context.ask in BehaviorTestKit', () => {
  type Question = { readonly type: 'Question'; readonly replyTo: ActorRef<number> }

  function asking() {
    const { kit, seen, perform } = obedient()
    const oracle = kit.createInbox<Question>('oracle')
    perform((context) =>
      context.ask<Question, number>(
        oracle.ref,
        (replyTo) => ({ type: 'Question', replyTo }),
        { timeoutMs: 1_000 },
        (n) => (n === 42 ? 'tick' : 'gone'),
        (error) => {
          expect(error).toMatchObject({ code: 'ASK_TIMED_OUT' })
          expect((error as Error).message).toBe(
            '/user/oracle did not answer Question within 1000 ms',
          )
          return 'late'
        },
      ),
    )
    return { kit, seen, oracle, effect: kit.expectEffectType('AskInitiated') }
  }

  it('puts the request into the inbox of the target and into the AskInitiated effect', () => {
    const { oracle, effect } = asking()

    const question = oracle.expectMessageType('Question')

    expect(effect.target).toBe(oracle.ref)
    expect(effect.question).toBe(question)
    expect(effect.timeoutMs).toBe(1_000)
  })

  it('is completed by calling respond() on the AskInitiated effect, and cannot be completed again', () => {
    const { seen, effect } = asking()

    effect.respond(42)

    expect(seen).toEqual(['tick'])
    expect(failureOf(() => effect.respond(1))).toContain('has already settled')
    expect(failureOf(() => effect.timeout())).toContain('has already settled')
    expect(seen).toEqual(['tick'])
  })

  it('times out when the test calls timeout() on its effect, and a later reply becomes a LateReply dead letter', () => {
    const { kit, seen, oracle, effect } = asking()

    effect.timeout()
    oracle.receiveMessage().replyTo.tell(42)

    expect(seen).toEqual(['late'])
    kit.selfInbox.expectNoMessage()
    expect(kit.system.deadLetters.counts.get('LateReply')).toBe(1)
  })

  it('queues a reply sent to replyTo until the test calls runOne()', () => {
    const { kit, seen, oracle } = asking()

    oracle.receiveMessage().replyTo.tell(42)
    expect(seen).toEqual([])
    kit.runOne()

    expect(seen).toEqual(['tick'])
  })
})

describe('pipeToSelf in BehaviorTestKit', () => {
  const piping = (promise: Promise<number>) => {
    const { kit, seen, perform } = obedient()
    perform((context) =>
      context.pipeToSelf(
        promise,
        (n) => (n === 1 ? 'tick' : 'gone'),
        () => 'late',
      ),
    )
    return { kit, seen, effect: kit.expectEffectType('PipeToSelfInitiated') }
  }

  it("delivers the value that the test passes to succeed() on its effect, and ignores the promise's real result", async () => {
    const { kit, seen, effect } = piping(Promise.resolve(2))

    effect.succeed(1)
    await effect.promise

    expect(seen).toEqual(['tick'])
    kit.selfInbox.expectNoMessage()
    expect(failureOf(() => effect.fail(new Error('no')))).toBe(
      'expected the promise to be open, but it has already settled',
    )
  })

  it('delivers the failure message when the test calls fail() on its effect', () => {
    const { seen, effect } = piping(new Promise(() => {}))

    effect.fail(new Error('disk full'))

    expect(seen).toEqual(['late'])
  })

  it('queues the real result of the promise in selfInbox if the test does not settle the effect', async () => {
    const { kit, seen, effect } = piping(Promise.resolve(1))

    await effect.promise
    kit.runOne()

    expect(seen).toEqual(['tick'])
  })

  it('queues the failure message in selfInbox if the promise rejects', async () => {
    const { kit, effect } = piping(Promise.reject(new Error('disk full')))

    await effect.promise.catch(() => undefined)

    kit.selfInbox.expectMessage('late')
  })
})

describe('a supervised restart in BehaviorTestKit', () => {
  it('cancels the old timers and records the timers of the restarted behavior', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.supervise(
        Behaviors.setup<'fail' | 'tick'>((context) => {
          context.timers.startSingleTimer('k', 'tick', 10)
          return Behaviors.receive((message) => {
            if (message === 'fail') throw new Error('a fault')
            return Behaviors.stopped
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    const first = kit.expectEffectType('TimerScheduled')

    kit.run('fail')

    kit.expectEffect({ type: 'Failed', decision: 'Restart' })
    const second = kit.expectEffectType('TimerScheduled')
    expect(second.replaced).toBe(false)
    expect(() => first.fire()).toThrow('was cancelled')
    second.fire()
    expect(kit.isAlive).toBe(false)
  })
})
