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

describe('a behavior that is run by itself', () => {
  it('handles each message within the call', () => {
    const kit = BehaviorTestKit.create(account())

    kit.run(deposit(5))
    kit.run(deposit(2))

    kit.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).expectMessage(7)
    kit.expectNoEffects()
  })

  it('shows what its handler returned, and what handles the next message', () => {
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

  it('starts with the kit, and says what went wrong when it cannot', () => {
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

  it('stops, and handles nothing afterwards', () => {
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

  it('throws at the test what stops it', () => {
    const kit = BehaviorTestKit.create(account())

    expect(() => kit.run(deposit(-1))).toThrow(new RangeError('negative amount -1'))
    expect(kit.isAlive).toBe(false)
  })

  it('lives on where supervision says so, and notes it', () => {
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

  it('restarts after its pause when time passes', () => {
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

  it('understands what stands around behaviors, and two of them side by side', () => {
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

  it('keeps what it tells itself for the test to run', () => {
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

  it('says so when it never comes to rest', () => {
    const kit = BehaviorTestKit.create(
      Behaviors.receive<'again'>((message, context) => {
        context.self.tell(message)
        return Behaviors.same
      }),
    )
    kit.run('again')

    expect(() => kit.runAll()).toThrow(expect.objectContaining({ code: 'NEVER_SETTLES' }))
  })

  it('unstashes within the same run', () => {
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

  it('refuses the context outside of its turns, as everywhere', () => {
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

  it('captures and checks what is logged', () => {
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

describe('async handlers that are run by themselves', () => {
  const saving = (save: (n: number) => Promise<string>): Behavior<number> =>
    Behaviors.receive(async (n, context) => {
      const name = await save(n)
      context.self.tell(name.length)
      return n === 0 ? Behaviors.stopped : Behaviors.same
    })

  it('are done when the promise of the kit is', async () => {
    const kit = BehaviorTestKit.create(saving((n) => Promise.resolve('x'.repeat(n))))

    await kit.runAsync(3)
    kit.selfInbox.expectMessage(3)
    await kit.runAsync(0)

    expect(kit.isAlive).toBe(false)
  })

  it('may wait for what the test answers meanwhile', async () => {
    const oracle = TestInbox.create<{ readonly replyTo: ActorRef<string> }>('oracle')
    const kit = BehaviorTestKit.create(
      saving(() => oracle.ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 1_000 })),
    )

    const done = kit.runAsync(1)
    oracle.receiveMessage().replyTo.tell('answer')
    await done

    kit.selfInbox.expectMessage(6)
  })

  it('go by the time of the kit meanwhile', async () => {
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

  it('fail the test as others do', async () => {
    const kit = BehaviorTestKit.create(saving(() => Promise.reject(new Error('disk full'))))

    await expect(kit.runAsync(1)).rejects.toThrow('disk full')
    expect(kit.isAlive).toBe(false)
  })

  it('are not for the calls that do not wait, and say what is', () => {
    const kit = BehaviorTestKit.create(saving(() => Promise.resolve('')))

    expect(() => kit.run(1)).toThrow(
      expect.objectContaining({
        code: 'ASYNC_HANDLER',
        message: 'a handler of /user/test returned a promise; use await kit.runAsync(message)',
      }),
    )
  })

  it('may not take for ever', async () => {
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
