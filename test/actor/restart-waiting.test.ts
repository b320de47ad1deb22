import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// SupervisionSpec: what happens between a failure and the fresh behavior.

class Broken extends Error {}

const backoff = (minMs: number, maxMs: number, more: object = {}): SupervisorStrategy =>
  SupervisorStrategy.restartWithBackoff({ minMs, maxMs, randomFactor: 0, ...more })

/** Notes what it hears, with the number of the incarnation that hears it. */
function fixture(
  strategy: SupervisorStrategy,
  prepare: (context: ActorContext<string>, incarnation: number) => void = () => {},
  options?: { readonly mailboxCapacity: number },
) {
  const kit = ActorTestKit.create()
  const notes: string[] = []
  let starts = 0
  const ref = kit.spawn(
    Behaviors.supervise(
      Behaviors.setup<string>((context) => {
        const incarnation = ++starts
        prepare(context, incarnation)
        const note = (what: string): void => void notes.push(`${incarnation} ${what}`)
        return Behaviors.receive(
          (message) => {
            if (message === 'fail') throw new Broken()
            note(message)
            return Behaviors.same
          },
          (signal) => {
            if (signal.type !== 'PreRestart') note(signal.type)
            return Behaviors.same
          },
        )
      }),
    ).onFailure(strategy),
    'me',
    options,
  )
  const tell = (...messages: string[]): void => {
    for (const message of messages) ref.tell(message)
  }
  return { kit, notes, ref, tell, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('an actor that is waiting to restart', () => {
  it('keeps incoming messages, and delivers them in order to the new behavior', async () => {
    await using f = fixture(backoff(100, 100))

    f.tell('a', 'fail', 'b')
    await f.kit.clock.advance(50)
    f.tell('c', 'd')
    await f.kit.clock.advance(50)

    expect(f.notes).toEqual(['1 a', '2 b', '2 c', '2 d'])
    expect(f.kit.deadLetters).toEqual([])
  })

  it('keeps Terminated signals, watchWith messages and adapted messages in order with other messages', async () => {
    const refs: ActorRef<number>[] = []
    let target: ActorRef<never> | undefined
    let other: ActorRef<never> | undefined
    await using f = fixture(backoff(100, 100), (context, incarnation) => {
      if (incarnation > 1) return
      refs.push(context.messageAdapter<number>((value) => `adapted ${value}`))
      context.watch(target as ActorRef<never>)
      context.watchWith(other as ActorRef<never>, 'other is gone')
    })
    target = f.kit.spawn<never>(Behaviors.empty, 'target')
    other = f.kit.spawn<never>(Behaviors.empty, 'other')
    await f.kit.settle()
    f.tell('fail')
    await f.kit.settle()

    f.tell('b')
    await f.kit.stop(target)
    refs[0]?.tell(7)
    await f.kit.stop(other)
    expect(f.notes).toEqual([])
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['2 b', '2 Terminated', '2 adapted 7', '2 other is gone'])
  })

  it('keeps the results of pipeToSelf and context.ask for the new behavior', async () => {
    const answerer: Behavior<ActorRef<string>> = Behaviors.receive((replyTo) => {
      replyTo.tell('answer')
      return Behaviors.same
    })
    let resolve: (value: string) => void = () => {}
    let asked: ActorRef<ActorRef<string>> | undefined
    await using f = fixture(backoff(100, 100), (context, incarnation) => {
      if (incarnation > 1) return
      context.pipeToSelf(
        new Promise<string>((done) => (resolve = done)),
        (value) => value,
        () => 'lost',
      )
      context.ask(
        asked as ActorRef<ActorRef<string>>,
        (replyTo: ActorRef<string>) => replyTo,
        { timeoutMs: 1_000 },
        (reply) => reply,
        () => 'no answer',
      )
    })
    asked = f.kit.spawn(answerer)
    f.tell('fail')
    await f.kit.settle()

    resolve('piped')
    await f.kit.clock.advance(100)

    expect(f.notes.toSorted()).toEqual(['2 answer', '2 piped'])
  })

  it('still enforces its mailbox capacity, and turns excess messages into dead letters', async () => {
    await using f = fixture(backoff(100, 100), () => {}, { mailboxCapacity: 2 })
    f.tell('fail')
    await f.kit.settle()

    f.tell('a', 'b', 'c')
    await f.kit.clock.advance(100)

    expect(f.notes).toEqual(['2 a', '2 b'])
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['c', 'MailboxFull'],
    ])
  })

  it('loses only the messages that caused its failures', async () => {
    await using f = fixture(SupervisorStrategy.restart())

    f.tell('a', 'fail', 'b', 'fail', 'fail', 'c')
    await f.kit.settle()

    expect(f.notes).toEqual(['1 a', '2 b', '4 c'])
    expect(f.kit.system.metrics.failures).toBe(3)
  })

  it('can be stopped during the backoff delay, and its queued messages become dead letters', async () => {
    await using f = fixture(backoff(1_000, 1_000), (context) => void context.spawn(Behaviors.empty))
    f.tell('fail', 'waiting')
    await f.kit.settle()

    await f.kit.stop(f.ref)
    await f.kit.clock.advance('1h')

    // The behavior that failed has heard PreRestart; no other one has begun, so nobody hears PostStop.
    expect(f.notes).toEqual([])
    expect(f.kit.deadLetters.map(({ message }) => message)).toEqual(['waiting'])
  })
})

describe('a restart of an actor with children', () => {
  it('also stops and waits for children that were spawned in the PreRestart handler', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const child = Behaviors.receiveSignal<never>((signal, context) => {
      notes.push(`${context.self.path} ${signal.type}`)
      return Behaviors.same
    })
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<'fail'>((context) => {
          notes.push(`start with ${context.children.length}`)
          return Behaviors.receive(
            () => {
              throw new Broken()
            },
            () => {
              context.spawn(child, 'last')
              return Behaviors.same
            },
          )
        }),
      ).onFailure(SupervisorStrategy.restart()),
      'me',
    )

    ref.tell('fail')
    await kit.settle()

    expect(notes).toEqual(['start with 0', '/user/me/last PostStop', 'start with 0'])
  })

  it('waits for all descendants to stop, and for the backoff delay', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const family = (depth: number): Behavior<never> =>
      Behaviors.setup((context) => {
        if (depth > 0) context.spawn(family(depth - 1))
        return Behaviors.receiveSignal((signal) => {
          notes.push(`${signal.type} at depth ${depth}`)
          return Behaviors.same
        })
      })
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<'fail'>((context) => {
          notes.push(`start at ${kit.clock.monotonicMs()}`)
          if (context.children.length === 0) context.spawn(family(3))
          return Behaviors.receive(() => {
            throw new Broken()
          })
        }),
      ).onFailure(backoff(100, 100)),
    )

    ref.tell('fail')
    await kit.clock.advance(100)

    expect(notes).toEqual([
      'start at 0',
      'PostStop at depth 0',
      'PostStop at depth 1',
      'PostStop at depth 2',
      'PostStop at depth 3',
      'start at 100',
    ])
  })

  it('keeps watching the children if stopChildren is false', async () => {
    await using f = fixture(SupervisorStrategy.restart({ stopChildren: false }), (context) => {
      if (context.child('a') !== undefined) return
      const child = context.spawn(
        Behaviors.receive<'stop'>(() => Behaviors.stopped),
        'a',
      )
      context.watch(child)
      context.scheduleOnce(50, child, 'stop')
    })
    f.tell('fail')

    await f.kit.clock.advance(50)

    expect(f.notes).toEqual(['2 Terminated'])
  })
})

describe('a restart with backoff', () => {
  /** When the actor started, which fails at each start until the given one. */
  async function startsOf(strategy: SupervisorStrategy, failures: number): Promise<number[]> {
    const kit = ActorTestKit.create()
    const starts: number[] = []
    kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<never>(() => {
          starts.push(kit.clock.monotonicMs())
          if (starts.length <= failures) throw new Broken()
          return Behaviors.empty
        }),
      ).onFailure(strategy),
    )
    await kit.clock.advance('10m')
    await kit.shutdown()
    return starts
  }

  it('also applies to startup failures, and doubles the delay up to maxMs', async () => {
    expect(await startsOf(backoff(100, 500), 5)).toEqual([0, 100, 300, 700, 1_200, 1_700])
  })

  it('is not attempted again once the number of consecutive restarts has reached the `limit` option', async () => {
    expect(await startsOf(backoff(100, 500, { limit: 2 }), 10)).toEqual([0, 100, 300])
  })

  it('adds jitter of at most randomFactor times the delay', async () => {
    const starts = await startsOf(backoff(1_000, 1_000, { randomFactor: 0.5 }), 50)

    const pauses = starts.slice(1).map((at, i) => at - (starts[i] ?? 0))
    expect(pauses).toHaveLength(50)
    expect(Math.min(...pauses)).toBeGreaterThanOrEqual(1_000)
    expect(Math.max(...pauses)).toBeLessThanOrEqual(1_500)
    expect(Math.max(...pauses) - Math.min(...pauses)).toBeGreaterThan(300)
  })

  it('resets the delay after (minMs + maxMs) / 2 without a failure by default', async () => {
    await using f = fixture(backoff(100, 300))
    const failAfter = async (quietMs: number): Promise<number> => {
      await f.kit.clock.advance(quietMs)
      f.tell('fail')
      await f.kit.settle()
      const failedAt = f.kit.clock.monotonicMs()
      f.tell('probe')
      const before = f.notes.length
      while (f.notes.length === before) await f.kit.clock.advance(1)
      return f.kit.clock.monotonicMs() - failedAt
    }

    expect(await failAfter(0)).toBe(100)
    expect(await failAfter(199)).toBe(200)
    expect(await failAfter(200)).toBe(100)
  })
})

describe('the stash across restarts', () => {
  it('keeps its messages through two consecutive restarts (pekko #669)', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          const isLast = ++starts === 3
          const stash = context.stash(10)
          return Behaviors.receive((message) => {
            if (message === 'fail') throw new Broken()
            if (isLast) heard.push(message)
            else stash.stash(message)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    for (const message of ['a', 'b', 'fail', 'c', 'fail', 'd']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(['a', 'b', 'c', 'd'])
    expect(kit.deadLetters).toEqual([])
  })

  it('loses only the failing message if a handler throws on an unstashed message', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          const stash = context.stash(10)
          const open = Behaviors.receive<string>((message) => {
            if (message === 'bad') throw new Broken()
            heard.push(message)
            return Behaviors.same
          })
          return Behaviors.receive((message) => {
            if (message === 'open') return stash.unstashAll(open)
            stash.stash(message)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )

    for (const message of ['a', 'bad', 'b', 'open', 'open']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(['a', 'b'])
    expect(kit.deadLetters).toEqual([])
  })
})
