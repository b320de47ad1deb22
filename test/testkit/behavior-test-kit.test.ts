import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { BehaviorTestKit, TestInbox } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

type Account =
  | { readonly type: 'Deposit'; readonly amount: number }
  | { readonly type: 'GetBalance'; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Close' }

const account = (balance = 0): Behavior<Account> =>
  Behaviors.receive((message) => {
    switch (message.type) {
      case 'Deposit':
        if (message.amount < 0) throw new RangeError(`negative amount ${message.amount}`)
        return message.amount === 0 ? Behaviors.unhandled : account(balance + message.amount)
      case 'GetBalance':
        message.replyTo.tell(balance)
        return Behaviors.same
      case 'Close':
        return Behaviors.stopped
      default:
        return message satisfies never
    }
  })

const deposit = (amount: number): Account => ({ type: 'Deposit', amount })
const failureOf = (work: () => unknown): string => {
  try {
    work()
  } catch (error) {
    expect(error).toMatchObject({ name: 'TestKitError', code: 'EXPECTATION_FAILED' })
    return (error as Error).message
  }
  throw new Error('the expectation was met')
}

describe('BehaviorTestKit', () => {
  it('handles each message synchronously within run()', () => {
    const kit = BehaviorTestKit.create(account())

    kit.run(deposit(5))
    kit.run(deposit(2))

    kit.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).expectMessage(7)
    kit.expectNoEffects()
  })

  it("exposes the handler's result as returnedBehavior and the active behavior as currentBehavior", () => {
    const next: Behavior<number> = Behaviors.empty
    const kit = BehaviorTestKit.create(
      Behaviors.receive<number>((n) =>
        n === 0 ? Behaviors.same : n < 0 ? Behaviors.unhandled : next,
      ),
    )

    kit.run(0)
    expect(kit.returnedBehavior).toBe(Behaviors.same)
    kit.run(-1)
    expect(kit.returnedBehavior).toBe(Behaviors.unhandled)
    expect(kit.unhandled).toEqual([-1])
    kit.run(1)
    expect(kit.returnedBehavior).toBe(next)
    expect(kit.currentBehavior).toBe(next)
  })

  it('runs setup in create(), and throws if the behavior cannot start', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.setup<string>((context) => {
        context.log.info({ n: 1 }, 'started')
        return Behaviors.ignore
      }),
      { name: 'greeter' },
    )

    expect(kit.ref.path).toBe('/user/greeter')
    expect(kit.logs.records).toEqual([
      { level: 'info', phrase: 'started', fields: { actor: '/user/greeter', n: 1 } },
    ])
    expect(() =>
      BehaviorTestKit.create(
        Behaviors.setup<string>(() => {
          throw new RangeError('no room')
        }),
      ),
    ).toThrow('no room')
    expect(() => BehaviorTestKit.create(Behaviors.same)).toThrow('no behavior to keep yet')
  })

  it('delivers PostStop when the behavior stops, and throws ACTOR_STOPPED for later messages', () => {
    const notes: string[] = []
    const kit = BehaviorTestKit.create(
      Behaviors.receive<'stop'>(
        () => Behaviors.stopped,
        (signal) => {
          notes.push(signal.type)
          return Behaviors.same
        },
      ),
    )
    expect(kit.isAlive).toBe(true)

    kit.run('stop')

    expect(kit.isAlive).toBe(false)
    expect(notes).toEqual(['PostStop'])
    expect(() => kit.run('stop')).toThrow(
      expect.objectContaining({
        code: 'ACTOR_STOPPED',
        message: '/user/test has stopped and handles no more messages',
      }),
    )
  })

  it('rethrows an unsupervised failure from run(), and stops the behavior', () => {
    const kit = BehaviorTestKit.create(account())

    expect(() => kit.run(deposit(-1))).toThrow(new RangeError('negative amount -1'))
    expect(kit.isAlive).toBe(false)
  })

  it('applies resume and restart supervision, and records a Failed effect', () => {
    const supervised = (strategy: SupervisorStrategy): BehaviorTestKit<Account> =>
      BehaviorTestKit.create(Behaviors.supervise(account(1)).onFailure(strategy))
    const balanceOf = (kit: BehaviorTestKit<Account>): number =>
      kit.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).receiveMessage()

    const resumed = supervised(SupervisorStrategy.resume)
    resumed.run(deposit(4))
    resumed.run(deposit(-1))
    expect(resumed.expectEffectType('Failed')).toEqual({
      type: 'Failed',
      decision: 'Resume',
      cause: new RangeError('negative amount -1'),
    })
    expect(balanceOf(resumed)).toBe(5)

    const restarted = supervised(SupervisorStrategy.restart({ limit: 1 }))
    restarted.run(deposit(4))
    restarted.run(deposit(-1))
    restarted.expectEffect({ type: 'Failed', decision: 'Restart' })
    expect(balanceOf(restarted)).toBe(1)
    expect(() => restarted.run(deposit(-2))).toThrow('negative amount -2')
  })

  it('restarts a behavior with backoff once the test has advanced time by the delay', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.supervise(account(1)).onFailure(
        SupervisorStrategy.restartWithBackoff({ minMs: 200, maxMs: 1_000, randomFactor: 0 }),
      ),
    )
    kit.run(deposit(-1))
    const replies = kit.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo }))

    kit.advance(199)
    replies.expectNoMessage()
    kit.advance(1)

    replies.expectMessage(1)
  })

  it('supports Behaviors.intercept and Behaviors.orElse', () => {
    const seen: unknown[] = []
    const first = Behaviors.receive<string>((message) => {
      if (message !== 'first') return Behaviors.unhandled
      seen.push('first')
      return Behaviors.same
    })
    const second = Behaviors.receive<string>((message) => {
      seen.push(`second got ${message}`)
      return Behaviors.same
    })
    const kit = BehaviorTestKit.create<string>(
      Behaviors.intercept(Behaviors.orElse(first, second), {
        aroundReceive: (message, _, receive) => {
          seen.push(`around ${message}`)
          return receive(message)
        },
      }),
    )

    kit.run('first')
    kit.run('other')

    expect(seen).toEqual(['around first', 'first', 'around other', 'second got other'])
  })

  it('queues messages that the behavior sends to itself until runOne() or runAll()', () => {
    const seen: number[] = []
    const kit = BehaviorTestKit.create(
      Behaviors.receive<number>((n, context) => {
        seen.push(n)
        if (n > 0) context.self.tell(n - 1)
        return Behaviors.same
      }),
    )

    kit.run(2)
    expect(kit.selfInbox.messages).toEqual([1])
    kit.runOne()
    expect(seen).toEqual([2, 1])
    kit.selfInbox.expectMessage(0)
    expect(failureOf(() => kit.runOne())).toBe(
      '/user/test expected a message in its inbox to run, but there is none',
    )
    kit.run(5)
    kit.runAll()
    expect(seen).toEqual([2, 1, 5, 4, 3, 2, 1, 0])
  })

  it('throws NEVER_SETTLES from runAll() if the behavior keeps sending messages to itself', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.receive<'again'>((message, context) => {
        context.self.tell(message)
        return Behaviors.same
      }),
    )
    kit.run('again')

    expect(() => kit.runAll()).toThrow(expect.objectContaining({ code: 'NEVER_SETTLES' }))
  })

  it('handles unstashed messages within the same run(), and records the stash effects', () => {
    const seen: string[] = []
    const kit = BehaviorTestKit.create(
      Behaviors.setup<string>((context) => {
        const stash = context.stash(5)
        const open: Behavior<string> = Behaviors.receive((message) => {
          seen.push(message)
          return Behaviors.same
        })
        return Behaviors.receive((message) => {
          if (message === 'open') return stash.unstashAll(open)
          stash.stash(message)
          return Behaviors.same
        })
      }),
    )

    kit.run('a')
    kit.run('b')
    expect(seen).toEqual([])
    kit.run('open')

    expect(seen).toEqual(['a', 'b'])
    expect(kit.retrieveEffects()).toEqual([
      { type: 'Stashed', message: 'a' },
      { type: 'Stashed', message: 'b' },
      { type: 'Unstashed', messages: ['a', 'b'] },
    ])
  })

  it('throws OUTSIDE_OF_TURN if the context is used outside of a handler', () => {
    let leaked: (() => void) | undefined
    const kit = BehaviorTestKit.create(
      Behaviors.setup<string>((context) => {
        leaked = () => context.watch(context.self)
        return Behaviors.ignore
      }),
    )

    expect(leaked).toThrow(expect.objectContaining({ code: 'OUTSIDE_OF_TURN' }))
    kit.expectNoEffects()
  })

  it('checks log output with expectLogs, and fails if no line matches', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.receive<number>((n, context) => {
        context.log.warn({ n }, 'odd number')
        return Behaviors.same
      }),
    )

    kit.expectLogs({ level: 'warn', phrase: 'odd number', fields: { n: 3 } }, () => kit.run(3))
    expect(failureOf(() => kit.expectLogs({ level: 'error' }, () => kit.run(3)))).toContain(
      "expected 1 line in the log like { level: 'error' }, but there were 0",
    )
  })
})

describe('async handlers in BehaviorTestKit', () => {
  const saving = (save: (n: number) => Promise<string>): Behavior<number> =>
    Behaviors.receive(async (n, context) => {
      const name = await save(n)
      context.self.tell(name.length)
      return n === 0 ? Behaviors.stopped : Behaviors.same
    })

  it('have finished when runAsync resolves', async () => {
    const kit = BehaviorTestKit.create(saving((n) => Promise.resolve('x'.repeat(n))))

    await kit.runAsync(3)
    kit.selfInbox.expectMessage(3)
    await kit.runAsync(0)

    expect(kit.isAlive).toBe(false)
  })

  it('can await an ask that the test replies to while runAsync is pending', async () => {
    const oracle = TestInbox.create<{ readonly replyTo: ActorRef<string> }>('oracle')
    const kit = BehaviorTestKit.create(
      saving(() => oracle.ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 1_000 })),
    )

    const done = kit.runAsync(1)
    oracle.receiveMessage().replyTo.tell('answer')
    await done

    kit.selfInbox.expectMessage(6)
  })

  it("time out by the kit's simulated clock, and so do the asks that they await", async () => {
    const asking = (timeoutMs: number) =>
      BehaviorTestKit.create(
        Behaviors.receive<ActorRef<never>>(async (ref, context) => {
          const question = (ref as ActorRef<unknown>).ask((replyTo) => replyTo, { timeoutMs })
          await question.catch((error: unknown) => context.log.warn({ err: error }, 'no answer'))
          return Behaviors.same
        }),
      )
    const kit = asking(1_000)
    const other = kit.createInbox<never>('other').ref

    const done = kit.runAsync(other)
    kit.advance('1s')
    await done

    expect(kit.logs.matching({ phrase: 'no answer', cause: 'did not answer' })).toHaveLength(1)
    const late = asking(60_000)
    const failed = late.runAsync(late.createInbox<never>('other').ref)
    late.advance('30s')
    await expect(failed).rejects.toMatchObject({ code: 'HANDLER_TIMED_OUT' })
  })

  it('make runAsync reject, and stop the behavior, if their promise rejects', async () => {
    const kit = BehaviorTestKit.create(saving(() => Promise.reject(new Error('disk full'))))

    await expect(kit.runAsync(1)).rejects.toThrow('disk full')
    expect(kit.isAlive).toBe(false)
  })

  it('make run() throw ASYNC_HANDLER with a hint to use runAsync', () => {
    const kit = BehaviorTestKit.create(saving(() => Promise.resolve('')))

    expect(() => kit.run(1)).toThrow(
      expect.objectContaining({
        code: 'ASYNC_HANDLER',
        message: 'a handler of /user/test returned a promise; use await kit.runAsync(message)',
      }),
    )
  })

  it('make runAsync reject if they are still pending after waitMs of real time', async () => {
    const kit = BehaviorTestKit.create(
      saving(() => new Promise(() => {})),
      { waitMs: 5 },
    )

    await expect(kit.runAsync(1)).rejects.toThrow(
      'expected the async handler of /user/test to finish, but its promise was still open after 5 ms of real time',
    )
    await expect(kit.runAsync(1)).rejects.toMatchObject({ code: 'ASYNC_HANDLER' })
  })
})
