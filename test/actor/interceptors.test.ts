import { type ActorRef, type Behavior, Behaviors, type Interceptor } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// InterceptSpec: what stands around a behavior sees everything once, and may change it.

const noting = (notes: string[], name = 'behavior'): Behavior<string> =>
  Behaviors.receive<string>(
    (message) => {
      if (message === 'fail') throw new Error('as told')
      notes.push(`${name}: ${message}`)
      if (message === 'stop') return Behaviors.stopped
      return message === 'change' ? noting(notes, 'changed') : Behaviors.same
    },
    (signal) => {
      notes.push(`${name}: ${signal.type}`)
      return Behaviors.same
    },
  )

/** Notes what passes before and after it has passed. */
const watching = (notes: string[], name: string): Interceptor<string> => ({
  aroundStart: (_, start) => {
    notes.push(`${name} before start`)
    const behavior = start()
    notes.push(`${name} after start`)
    return behavior
  },
  aroundReceive: (message, _, receive) => {
    notes.push(`${name} before ${message}`)
    const next = receive(message)
    notes.push(`${name} after ${message}`)
    return next
  },
  aroundSignal: (signal, _, handle) => {
    notes.push(`${name} before ${signal.type}`)
    const next = handle(signal)
    notes.push(`${name} after ${signal.type}`)
    return next
  },
})

describe('an interceptor', () => {
  it('wraps the start of the behavior, each message and each signal', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.setup<string>(() => {
          notes.push('start')
          return noting(notes)
        }),
        watching(notes, 'i'),
      ),
    )

    ref.tell('stop')
    await kit.settle()

    expect(notes).toEqual([
      'i before start',
      'start',
      'i after start',
      'i before stop',
      'behavior: stop',
      'i after stop',
      'i before PostStop',
      'behavior: PostStop',
      'i after PostStop',
    ])
  })

  it('stays in place when the behavior changes', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(Behaviors.intercept(noting(notes), watching(notes, 'i')))

    ref.tell('change')
    ref.tell('hello')
    await kit.settle()

    expect(notes.slice(-3)).toEqual(['i before hello', 'changed: hello', 'i after hello'])
  })

  it('wraps any interceptor that was applied to the behavior earlier, and so sees each message first', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.intercept(noting(notes), watching(notes, 'inner')),
        watching(notes, 'outer'),
      ),
    )
    await kit.settle()
    notes.length = 0

    ref.tell('x')
    await kit.settle()

    expect(notes).toEqual([
      'outer before x',
      'inner before x',
      'behavior: x',
      'inner after x',
      'outer after x',
    ])
  })

  it('can suppress messages and signals, and can modify messages', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(noting(notes), {
        aroundReceive: (message, _, receive) =>
          message === 'swallow' ? Behaviors.same : receive(`changed ${message}`),
        aroundSignal: () => Behaviors.same,
      }),
    )

    ref.tell('swallow')
    ref.tell('x')
    await kit.settle()
    await kit.stop(ref)

    expect(notes).toEqual(['behavior: changed x'])
    expect(kit.unhandled).toEqual([])
  })

  it('can stop the actor or replace the behavior', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(noting(notes), {
        aroundReceive: (message, _, receive) => {
          if (message === 'other') return noting(notes, 'other')
          return message === 'end' ? Behaviors.stopped : receive(message)
        },
      }),
    )

    for (const message of ['a', 'other', 'b', 'end', 'late']) ref.tell(message)
    await kit.settle()

    expect(notes).toEqual(['behavior: a', 'other: b', 'other: PostStop'])
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['late'])
  })

  it('receives the context in aroundStart, and can stop the actor without starting the behavior', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const paths: string[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.setup<string>(() => {
          starts++
          return Behaviors.empty
        }),
        {
          aroundStart: (context) => {
            paths.push(context.self.path)
            return Behaviors.stopped
          },
        },
      ),
      'refused',
    )

    await probe.expectTerminated(ref)

    expect(paths).toEqual(['/user/refused'])
    expect(starts).toBe(0)
  })

  it('sees the user-level messages that result from timers, adapters, pipeToSelf and watchWith', async () => {
    await using kit = ActorTestKit.create()
    const seen: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    let adapter: ActorRef<number> | undefined
    kit.spawn(
      Behaviors.intercept(
        Behaviors.setup<string>((context) => {
          adapter = context.messageAdapter<number>((value) => `adapted ${value}`)
          context.timers.startSingleTimer('k', 'timer', 10)
          context.watchWith(target, 'gone')
          context.pipeToSelf(
            Promise.resolve('piped'),
            (value) => value,
            () => 'lost',
          )
          return Behaviors.ignore
        }),
        {
          aroundReceive: (message, _, receive) => {
            seen.push(message)
            return receive(message)
          },
        },
      ),
    )
    await kit.settle()

    adapter?.tell(1)
    await kit.clock.advance(10)
    await kit.stop(target)

    expect(seen).toEqual(['piped', 'adapted 1', 'timer', 'gone'])
  })

  it('passes on Behaviors.unhandled from both synchronous and async handlers', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.receive<string>((message) =>
          message === 'late' ? Promise.resolve(Behaviors.unhandled) : Behaviors.unhandled,
        ),
        { aroundReceive: (message, _, receive) => receive(message) },
      ),
    )

    ref.tell('now')
    ref.tell('late')
    await kit.settle()

    expect(kit.unhandled.map(({ message }) => message)).toEqual(['now', 'late'])
  })

  it('can be async, and the actor handles no other message until it completes', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    let open: () => void = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    const ref = kit.spawn(
      Behaviors.intercept(noting(notes), {
        aroundReceive: async (message, _, receive) => {
          if (message === 'slow') await gate
          return receive(message)
        },
      }),
    )
    ref.tell('slow')
    ref.tell('next')
    await kit.settle()
    expect(notes).toEqual([])

    open()
    await kit.settle()

    expect(notes).toEqual(['behavior: slow', 'behavior: next'])
  })

  it('does not prevent a DEATH_PACT failure when the behavior does not handle Terminated', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const seen: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.setup<string>((context) => {
          context.watch(target)
          return Behaviors.empty
        }),
        {
          aroundSignal: (signal, _, handle) => {
            seen.push(signal.type)
            return handle(signal)
          },
        },
      ),
    )
    await kit.settle()

    await kit.stop(target)

    await probe.expectTerminated(ref)
    expect(seen[0]).toBe('Terminated')
    expect(kit.logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      code: 'DEATH_PACT',
    })
  })
})

describe('an interceptor that is applied again by a running behavior', () => {
  it('still runs only once per message if it is the same object as the existing interceptor', async () => {
    await using kit = ActorTestKit.create()
    let passes = 0
    const counting: Interceptor<string> = {
      aroundReceive: (message, _, receive) => {
        passes++
        return receive(message)
      },
    }
    const recursive = (): Behavior<string> =>
      Behaviors.intercept(
        Behaviors.receive<string>(() => recursive()),
        counting,
      )
    const ref = kit.spawn(recursive())

    for (let i = 0; i < 1_000; i++) ref.tell('x')
    await kit.settle()

    expect(passes).toBe(1_000)
  })

  it('replaces the existing interceptor if isSame returns true', async () => {
    await using kit = ActorTestKit.create()
    const passes: number[] = []
    const numbered = (number: number): Interceptor<string> & { readonly kind: string } => ({
      kind: 'numbered',
      aroundReceive: (message, _, receive) => {
        passes.push(number)
        return receive(message)
      },
      isSame: (other) => (other as { kind?: string }).kind === 'numbered',
    })
    const recursive = (number: number): Behavior<string> =>
      Behaviors.intercept(
        Behaviors.receive<string>(() => recursive(number + 1)),
        numbered(number),
      )
    const ref = kit.spawn(recursive(0))

    for (let i = 0; i < 5; i++) ref.tell('x')
    await kit.settle()

    expect(passes).toEqual([0, 1, 2, 3, 4])
  })

  it('runs in addition to the existing interceptor if the two are different objects', async () => {
    await using kit = ActorTestKit.create()
    let passes = 0
    const fresh = (): Interceptor<string> => ({
      aroundReceive: (message, _, receive) => {
        passes++
        return receive(message)
      },
    })
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.receive<string>(() =>
          Behaviors.intercept(
            Behaviors.receive<string>(() => Behaviors.same),
            fresh(),
          ),
        ),
        fresh(),
      ),
    )

    ref.tell('x')
    ref.tell('x')
    await kit.settle()

    expect(passes).toBe(3)
  })
})
