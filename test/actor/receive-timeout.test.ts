import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// ReceiveTimeoutSpec, CancelReceiveTimeoutSpec.

/** Notes what it hears and when; `handle` says what to do about a message. */
function fixture(
  prepare: (context: ActorContext<string>) => void,
  handle: (
    message: string,
    context: ActorContext<string>,
  ) => Behavior<string> | Promise<Behavior<string>> = () => Behaviors.same,
) {
  const kit = ActorTestKit.create()
  const notes: string[] = []
  const note = (what: string): void => void notes.push(`${kit.clock.monotonicMs()} ${what}`)
  const ref = kit.spawn(
    Behaviors.setup<string>((context) => {
      prepare(context)
      return Behaviors.receive(
        (message) => {
          note(message)
          return handle(message, context)
        },
        (signal) => {
          note(signal.type)
          return Behaviors.same
        },
      )
    }),
    'quiet',
  )
  return { kit, notes, note, ref, [Symbol.asyncDispose]: () => kit.shutdown() }
}

const after100 = (context: ActorContext<string>): void => context.setReceiveTimeout(100, 'quiet')

describe('a receive timeout', () => {
  it('fires repeatedly while no message arrives', async () => {
    await using f = fixture(after100)

    await f.kit.clock.advance(350)

    expect(f.notes).toEqual(['100 quiet', '200 quiet', '300 quiet'])
  })

  it('is reset by each message', async () => {
    await using f = fixture(after100)

    for (let i = 0; i < 3; i++) {
      await f.kit.clock.advance(99)
      f.ref.tell('hello')
      await f.kit.settle()
    }
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['99 hello', '198 hello', '297 hello', '397 quiet'])
  })

  it('is reset by a signal', async () => {
    let target: ActorRef<never> | undefined
    await using f = fixture((context) => {
      context.watch(target as ActorRef<never>)
      after100(context)
    })
    target = f.kit.spawn<never>(Behaviors.empty)
    await f.kit.clock.advance(60)

    await f.kit.stop(target)
    await f.kit.clock.advance(99)
    expect(f.notes).toEqual(['60 Terminated'])
    await f.kit.clock.advance(1)

    expect(f.notes).toEqual(['60 Terminated', '160 quiet'])
  })

  it('is reset by messages from timers and adapters', async () => {
    let adapter: ActorRef<number> | undefined
    await using f = fixture((context) => {
      after100(context)
      context.timers.startSingleTimer('k', 'timer', 80)
      adapter = context.messageAdapter<number>((value) => `adapted ${value}`)
    })

    await f.kit.clock.advance(150)
    adapter?.tell(1)
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['80 timer', '150 adapted 1', '250 quiet'])
  })

  it('is reset by an unhandled message', async () => {
    await using f = fixture(after100, (message) =>
      message === 'strange' ? Behaviors.unhandled : Behaviors.same,
    )

    await f.kit.clock.advance(60)
    f.ref.tell('strange')
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['60 strange', '160 quiet'])
  })

  it('is not reset by messages that match its `ignoring` predicate', async () => {
    await using f = fixture((context) =>
      context.setReceiveTimeout(100, 'quiet', { ignoring: (message) => message === 'tick' }),
    )

    for (const message of ['tick', 'other', 'tick']) {
      await f.kit.clock.advance(40)
      f.ref.tell(message)
    }
    await f.kit.clock.advance(60)

    expect(f.notes).toEqual(['40 tick', '80 other', '120 tick', '180 quiet'])
  })

  it('is not reset by messages that match its `ignoring` predicate, even if the handler is async', async () => {
    await using f = fixture(
      (context) =>
        context.setReceiveTimeout(100, 'quiet', { ignoring: (message) => message === 'tick' }),
      async () => Behaviors.same,
    )

    for (const message of ['tick', 'other', 'tick']) {
      await f.kit.clock.advance(40)
      f.ref.tell(message)
    }
    await f.kit.clock.advance(60)

    expect(f.notes).toEqual(['40 tick', '80 other', '120 tick', '180 quiet'])
  })

  it('does not fire while an async handler is pending, and restarts when the handler settles', async () => {
    let open: () => void = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    await using f = fixture(after100, async (message) => {
      if (message === 'slow') await gate
      return Behaviors.same
    })
    f.ref.tell('slow')
    await f.kit.clock.advance(250)
    expect(f.notes).toEqual(['0 slow'])

    open()
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['0 slow', '350 quiet'])
  })

  it('is replaced when setReceiveTimeout is called again', async () => {
    await using f = fixture(after100, (message, context) => {
      if (message === 'longer') context.setReceiveTimeout(300, 'very quiet')
      return Behaviors.same
    })

    await f.kit.clock.advance(50)
    f.ref.tell('longer')
    await f.kit.clock.advance(300)

    expect(f.notes).toEqual(['50 longer', '350 very quiet'])
  })

  it.each([
    ['for the first time', (): void => {}],
    ['replacing an earlier timeout', after100],
  ])('is reset by each message and signal after a handler has set it (%s)', async (_, prepare) => {
    let target: ActorRef<never> | undefined
    await using f = fixture(
      (context) => {
        context.watch(target as ActorRef<never>)
        prepare(context)
      },
      (message, context) => {
        if (message === 'set') context.setReceiveTimeout(100, 'late')
        return Behaviors.same
      },
    )
    target = f.kit.spawn<never>(Behaviors.empty)
    f.ref.tell('set')
    await f.kit.clock.advance(60)
    f.ref.tell('hello')
    await f.kit.clock.advance(60)
    await f.kit.stop(target)

    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['0 set', '60 hello', '120 Terminated', '220 late'])
  })

  it('is delivered only once, both to an interceptor and to the behavior, after 2,000 calls that set or cancel it', async () => {
    await using kit = ActorTestKit.create()
    const seen: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.receive<string>((message, context) => {
          if (message === 'quiet') seen.push('handled')
          else if (message === 'cancel') context.cancelReceiveTimeout()
          else context.setReceiveTimeout(100, 'quiet')
          return Behaviors.same
        }),
        {
          aroundReceive: (message, _, receive) => {
            if (message === 'quiet') seen.push('intercepted')
            return receive(message)
          },
        },
      ),
    )

    for (let i = 0; i < 2_000; i++) ref.tell(i % 3 === 0 ? 'cancel' : 'set')
    ref.tell('set')
    await kit.clock.advance(100)

    expect(seen).toEqual(['intercepted', 'handled'])
    expect(kit.system.metrics.failures).toBe(0)
  })

  it('stays active when the behavior changes', async () => {
    const notes: string[] = []
    await using f = fixture(after100, () =>
      Behaviors.receive((message) => {
        notes.push(`${f.kit.clock.monotonicMs()} second ${message}`)
        return Behaviors.same
      }),
    )
    f.ref.tell('change')
    await f.kit.clock.advance(60)

    f.ref.tell('hello')
    await f.kit.clock.advance(100)

    expect(notes).toEqual(['60 second hello', '160 second quiet'])
  })

  it('does not fire again after it is cancelled', async () => {
    await using f = fixture(after100, (message, context) => {
      if (message === 'quiet') context.cancelReceiveTimeout()
      return Behaviors.same
    })

    await f.kit.clock.advance('1h')

    expect(f.notes).toEqual(['100 quiet'])
    expect(f.kit.clock.timers.size).toBe(0)
  })

  it('is not delivered if it is cancelled after its deadline passed while the actor was busy', async () => {
    let open: () => void = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    await using f = fixture(after100, async (message, context) => {
      if (message === 'slow') await gate
      if (message === 'cancel') context.cancelReceiveTimeout()
      return Behaviors.same
    })
    // The timeout falls due behind a message that will cancel it.
    f.ref.tell('slow')
    f.ref.tell('cancel')
    await f.kit.clock.advance(150)

    open()
    await f.kit.clock.advance('1h')

    expect(f.notes).toEqual(['0 slow', '150 cancel'])
  })

  it('is not delivered if its deadline passed while another message was waiting in the mailbox', async () => {
    let open: () => void = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    await using f = fixture(after100, async (message) => {
      if (message === 'slow') await gate
      return Behaviors.same
    })
    f.ref.tell('slow')
    f.ref.tell('next')
    await f.kit.clock.advance(150)

    open()
    await f.kit.clock.advance(99)
    expect(f.notes).toEqual(['0 slow', '150 next'])
    await f.kit.clock.advance(1)

    expect(f.notes).toEqual(['0 slow', '150 next', '250 quiet'])
  })

  it('can be cancelled without effect when none is set', async () => {
    await using f = fixture((context) => context.cancelReceiveTimeout())

    f.ref.tell('hello')
    await f.kit.clock.advance('1h')

    expect(f.notes).toEqual(['0 hello'])
  })

  it('leaves no timer running after the actor stops', async () => {
    await using f = fixture(after100, () => Behaviors.stopped)

    f.ref.tell('stop')
    await f.kit.settle()

    expect(f.notes).toEqual(['0 stop', '0 PostStop'])
    expect(f.kit.clock.timers.size).toBe(0)
  })

  it('is cancelled by a restart', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          if (++starts === 1) context.setReceiveTimeout(100, 'quiet')
          return Behaviors.receive(
            (message) => {
              if (message === 'fail') throw new Error('as told')
              notes.push(message)
              return Behaviors.same
            },
            () => Behaviors.same,
          )
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    ref.tell('fail')
    ref.tell('hello')
    await kit.clock.advance('1h')

    expect(notes).toEqual(['hello'])
    expect(kit.clock.timers.size).toBe(0)
  })

  it('stays active when the actor resumes after a failure', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          context.setReceiveTimeout(100, 'quiet')
          return Behaviors.receive((message) => {
            if (message === 'fail') throw new Error('as told')
            notes.push(`${kit.clock.monotonicMs()} ${message}`)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.resume),
    )
    await kit.clock.advance(50)

    ref.tell('fail')
    await kit.clock.advance(150)

    expect(notes).toEqual(['150 quiet'])
  })

  it('is delivered, and displaces no message, if the mailbox is full at its deadline', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    let open: () => void = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.setReceiveTimeout(100, 'quiet', { ignoring: () => true })
        return Behaviors.receive(async (message) => {
          notes.push(message)
          if (message === 'slow') await gate
          return Behaviors.same
        })
      }),
      'small',
      { mailboxCapacity: 1 },
    )
    ref.tell('slow')
    await kit.settle()
    ref.tell('a')
    await kit.clock.advance(100)

    open()
    await kit.settle()

    expect(notes).toEqual(['slow', 'a', 'quiet'])
    expect(kit.deadLetters).toEqual([])
  })

  it.each([0, -1, Number.NaN])('fails the actor if its delay is %s ms', async (delayMs) => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()

    const ref = kit.spawn(
      Behaviors.setup<string>((context) => {
        context.setReceiveTimeout(delayMs, 'quiet')
        return Behaviors.empty
      }),
    )

    await probe.expectTerminated(ref)
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      message: `a receive timeout must be > 0 ms, got ${delayMs}`,
    })
  })
})
