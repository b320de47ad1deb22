import { type ActorContext, type ActorRef, Behaviors } from '@troupe/actor'
import { ActorTestKit, type TestProbe } from '@troupe/testkit'
import { describe, expect, expectTypeOf, it } from 'vitest'

// Defects of mailboxes, timers, watches, refs and types that users of other actor systems reported;
// see edge-cases-supervision.test.ts.

/** Resolves when a test says so. */
class Gate {
  open: () => void = () => {}
  readonly passed: Promise<void> = new Promise((resolve) => (this.open = resolve))
}

describe('mailbox regressions from other actor libraries', () => {
  it("a sender does not fail when the recipient's mailbox is full (actor-ts #919)", async () => {
    await using kit = ActorTestKit.create()
    const notes: unknown[] = []
    const slow = kit.spawn<number>(Behaviors.ignore, 'slow', { mailboxCapacity: 1 })
    const sender = kit.spawn(
      Behaviors.receive<'go'>(() => {
        for (let i = 0; i < 100; i++) slow.tell(i)
        notes.push('the sender goes on')
        return Behaviors.same
      }),
    )

    sender.tell('go')
    await kit.settle()

    expect(notes).toEqual(['the sender goes on'])
    expect(kit.system.metrics.failures).toBe(0)
    expect(kit.system.deadLetters.counts.get('MailboxFull')).toBe(99)
  })

  it('a full mailbox drops the newest message by default, but not a Terminated signal (actor-ts #1148)', async () => {
    await using kit = ActorTestKit.create()
    const notes: unknown[] = []
    const gate = new Gate()
    const target = kit.spawn<never>(Behaviors.empty)
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.watch(target)
        return Behaviors.receive(
          async (message) => {
            if (message === 'wait') await gate.passed
            notes.push(message)
            return Behaviors.same
          },
          (signal) => {
            notes.push(signal.type)
            return Behaviors.same
          },
        )
      }),
      'small',
      { mailboxCapacity: 2 },
    )
    ref.tell('wait')
    await kit.settle()
    for (const message of ['a', 'b', 'c']) ref.tell(message)
    await kit.stop(target)
    ref.tell('d')

    gate.open()
    await kit.settle()

    expect(notes).toEqual(['wait', 'a', 'b', 'Terminated'])
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['c', 'd'])
  })

  it('an actor can ask itself with context.ask without a deadlock (actor-ts)', async () => {
    await using kit = ActorTestKit.create()
    type Message =
      | { readonly replyTo: ActorRef<string> }
      | 'ask yourself'
      | { readonly got: string }
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<Message>((message, context) => {
        if (message === 'ask yourself') {
          context.ask(
            context.self,
            (replyTo: ActorRef<string>) => ({ replyTo }),
            { timeoutMs: 100 },
            (got) => ({ got }),
            () => ({ got: 'nothing' }),
          )
        } else if ('replyTo' in message) message.replyTo.tell('myself')
        else notes.push(message.got)
        return Behaviors.same
      }),
    )

    ref.tell('ask yourself')
    await kit.settle()

    expect(notes).toEqual(['myself'])
  })

  it('an async handler that awaits an ask to its own actor gets a timeout, and the actor does not fail (actor-ts)', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.receive<ActorRef<string> | 'ask yourself'>(async (message, context) => {
        if (message !== 'ask yourself') message.tell('myself')
        else {
          const answer = context.self.ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
          notes.push(await answer.catch((error: { code: string }) => error.code))
        }
        return Behaviors.same
      }),
    )

    ref.tell('ask yourself')
    await kit.clock.advance(100)

    expect(notes).toEqual(['ASK_TIMED_OUT'])
    expect(kit.system.metrics.failures).toBe(0)
  })

  it('an actor whose async handler never settles is stopped after handlerTimeoutMs (Effect #6516)', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const ref = kit.spawn(Behaviors.receive<string>(() => new Promise<never>(() => {})))

    ref.tell('x')
    await kit.clock.advance(kit.system.settings.handlerTimeoutMs)

    await probe.expectTerminated(ref)
  })
})

describe('timer regressions from other actor libraries', () => {
  it('ticks of a fixed-delay timer do not accumulate while a handler is slow (actor-ts #921)', async () => {
    await using kit = ActorTestKit.create()
    const ticks: number[] = []
    const gate = new Gate()
    const ref = kit.spawn(
      Behaviors.setup<'tick' | 'wait'>((context) => {
        context.timers.startTimerWithFixedDelay('k', 'tick', 10)
        return Behaviors.receive(async (message) => {
          if (message === 'wait') await gate.passed
          else ticks.push(kit.clock.monotonicMs())
          return Behaviors.same
        })
      }),
    )
    ref.tell('wait')
    await kit.clock.advance(800)

    gate.open()
    await kit.settle()

    expect(ticks).toEqual([800])
  })

  it('a timer message that is already in the mailbox is not delivered after the timer is cancelled (pekko #3086)', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const gate = new Gate()
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.timers.startSingleTimer('single', 'single', 10)
        context.timers.startTimerWithFixedDelay('delay', 'delay', 10)
        context.timers.startTimerAtFixedRate('rate', 'rate', 10)
        return Behaviors.receive(async (message) => {
          if (message === 'wait') await gate.passed
          else if (message === 'cancel') context.timers.cancelAll()
          else notes.push(message)
          return Behaviors.same
        })
      }),
    )
    ref.tell('wait')
    ref.tell('cancel')
    await kit.clock.advance(35)

    gate.open()
    await kit.clock.advance(100)

    expect(notes).toEqual([])
  })

  it.each([1, 2, 5])(
    'replaced and cancelled timers are removed from the scheduler at once (timer keys: %i)',
    async (keys) => {
      await using kit = ActorTestKit.create()
      const sizes: number[] = []
      const ref = kit.spawn(
        Behaviors.receive<'start' | 'cancel' | 'cancel all'>((message, { timers }) => {
          for (let key = 0; key < keys; key++) {
            if (message === 'start') timers.startSingleTimer(`k${key}`, 'cancel', 60_000)
            else if (message === 'cancel') timers.cancel(`k${key}`)
          }
          if (message === 'cancel all') timers.cancelAll()
          return Behaviors.same
        }),
      )

      for (const message of ['start', 'start', 'cancel', 'start', 'cancel all'] as const) {
        ref.tell(message)
        await kit.settle()
        sizes.push(kit.clock.timers.size)
      }

      expect(sizes).toEqual([keys, keys, 0, keys, 0])
    },
  )

  it('a receive timeout that is cancelled after its deadline has passed is not delivered (pekko #3086)', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const gate = new Gate()
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.setReceiveTimeout(10, 'too quiet')
        return Behaviors.receive(async (message) => {
          if (message === 'wait') await gate.passed
          else if (message === 'cancel') context.cancelReceiveTimeout()
          else notes.push(message)
          return Behaviors.same
        })
      }),
    )
    ref.tell('wait')
    await kit.settle()
    ref.tell('cancel')
    await kit.clock.advance(35)

    gate.open()
    await kit.clock.advance(100)

    expect(notes).toEqual([])
  })
})

describe('ref and watch regressions from other actor libraries', () => {
  it('actors, message adapters, ask reply refs and the guardian can all be watched (actor-ts #918)', async () => {
    await using kit = ActorTestKit.create()
    const ended: string[] = []
    const notingEnds = Behaviors.receive<ActorRef<never>>(
      (ref, context) => {
        context.watch(ref)
        return Behaviors.same
      },
      (signal) => {
        if (signal.type === 'Terminated') ended.push(signal.ref.path)
        return Behaviors.same
      },
    )
    const watcher = kit.system.systemActorOf(notingEnds, 'watcher')
    const asked = kit.createProbe<ActorRef<string>>()
    const actor = kit.spawn(
      Behaviors.setup<string>((context) => {
        watcher.tell(context.messageAdapter<number>(String))
        return Behaviors.empty
      }),
      'actor',
    )
    const answer = asked.ref.ask<string>((replyTo) => replyTo, { timeoutMs: 100 })
    const question = await asked.expectMessage()
    for (const ref of [actor, question, kit.system]) watcher.tell(ref)
    await kit.settle()

    question.tell('answer')
    await answer
    await kit.stop(actor)
    await kit.shutdown()

    expect(ended).toHaveLength(4)
    expect(ended[0]).toBe(question.path)
    expect(ended).toEqual(expect.arrayContaining(['/user/actor', '/user']))
  })

  it('the refs of two successive actors with the same path are not equal (actor-ts)', async () => {
    await using kit = ActorTestKit.create()
    const first = kit.spawn<never>(Behaviors.empty, 'a')
    await kit.stop(first)

    const second = kit.spawn<never>(Behaviors.empty, 'a')

    expect(second.path).toBe(first.path)
    expect(second.equals(first)).toBe(false)
    expect(second.equals(second)).toBe(true)
  })
})

// Nothing of this runs: the compiler is the test, and an error that no longer comes is one itself.
describe('type regressions from other actor libraries', () => {
  type Question = { readonly type: 'Ask'; readonly replyTo: ActorRef<number> }
  type Other = { readonly type: 'Other' }

  it('the reply type of an ask must match the replyTo ref of the message (actor-ts)', () => {
    const ask = (ref: ActorRef<Question>) =>
      ref.ask((replyTo: ActorRef<number>) => ({ type: 'Ask', replyTo }), { timeoutMs: 1 })
    expectTypeOf(ask).returns.toEqualTypeOf<Promise<number>>()

    const wrong = (ref: ActorRef<Question>): Promise<string> =>
      // @ts-expect-error -- the answer is a number, whatever the caller wishes it to be
      ref.ask<string>((replyTo) => ({ type: 'Ask', replyTo }), { timeoutMs: 1 })
    expect(wrong).toBeTypeOf('function')
  })

  it("context.ask, messageAdapter and pipeToSelf are typed by the actor's own message type (actor-ts #533)", () => {
    const use = (context: ActorContext<Other>, ref: ActorRef<Question>): void => {
      context.pipeToSelf(
        Promise.resolve(1),
        () => ({ type: 'Other' }),
        // @ts-expect-error -- not a message of this actor
        () => 'text',
      )
      // @ts-expect-error -- not a message of this actor
      context.messageAdapter<number>((value) => value)
      context.ask(
        ref,
        (replyTo: ActorRef<number>) => ({ type: 'Ask', replyTo }),
        { timeoutMs: 1 },
        (reply) => {
          expectTypeOf(reply).toEqualTypeOf<number>()
          return { type: 'Other' }
        },
        () => ({ type: 'Other' }),
      )
    }
    expect(use).toBeTypeOf('function')
  })

  it('a probe accepts only its declared message type (actor-ts)', () => {
    const use = (probe: TestProbe<Other>): void => {
      // @ts-expect-error -- not what the probe is for
      probe.ref.tell({ type: 'Ask' })
      expectTypeOf(probe.expectMessage()).resolves.toEqualTypeOf<Other>()
    }
    expect(use).toBeTypeOf('function')
  })

  it('ActorContext has no untyped sender property (nact #57)', () => {
    expectTypeOf<ActorContext<Other>>().not.toHaveProperty('sender')
  })
})
