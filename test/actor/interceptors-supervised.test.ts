import {
  type ActorContext,
  type Behavior,
  Behaviors,
  type Interceptor,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// InterceptSpec, SupervisionSpec: interceptors and strategies around one behavior.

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

describe('an interceptor with supervision', () => {
  const failing = (notes: string[], name: string): Interceptor<string> => ({
    aroundReceive: (message, _, receive) => {
      notes.push(`${name} ${message}`)
      if (message === 'fail in between') throw new RangeError('as told')
      return receive(message)
    },
  })

  it('sees each message once before and after a restart, whether it is inside or outside the supervisor', async () => {
    await using kit = ActorTestKit.create()
    for (const [name, wrap] of [
      [
        'inside',
        (behavior: Behavior<string>, interceptor: Interceptor<string>) =>
          Behaviors.supervise(Behaviors.intercept(behavior, interceptor)).onFailure(
            SupervisorStrategy.restart(),
          ),
      ],
      [
        'outside',
        (behavior: Behavior<string>, interceptor: Interceptor<string>) =>
          Behaviors.intercept(
            Behaviors.supervise(behavior).onFailure(SupervisorStrategy.restart()),
            interceptor,
          ),
      ],
    ] as const) {
      const notes: string[] = []
      const ref = kit.spawn(wrap(noting(notes), watching(notes, name)))
      for (const message of ['a', 'fail', 'b']) ref.tell(message)
      await kit.settle()

      expect(
        notes.filter((note) => !/(before|after) start$/.test(note)),
        name,
      ).toEqual([
        `${name} before a`,
        'behavior: a',
        `${name} after a`,
        `${name} before fail`,
        `${name} before PreRestart`,
        'behavior: PreRestart',
        `${name} after PreRestart`,
        `${name} before b`,
        'behavior: b',
        `${name} after b`,
      ])
    }
  })

  it('has its aroundStart hook run again on a restart, whether the interceptor is inside or outside the supervisor', async () => {
    await using kit = ActorTestKit.create()
    const starts: string[] = []
    const interceptor = (name: string): Interceptor<string> => ({
      aroundStart: (_, start) => {
        starts.push(name)
        return start()
      },
    })
    const ref = kit.spawn(
      Behaviors.intercept(
        Behaviors.supervise(
          Behaviors.intercept(
            Behaviors.setup<string>(() => {
              starts.push('start')
              return noting([])
            }),
            interceptor('inside'),
          ),
        ).onFailure(SupervisorStrategy.restart()),
        interceptor('outside'),
      ),
    )

    ref.tell('fail')
    await kit.settle()

    expect(starts).toEqual(['outside', 'inside', 'start', 'outside', 'inside', 'start'])
  })

  it('is applied only once, even if the behavior wraps itself in the interceptor and supervisor on every message', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const interceptor: Interceptor<string> = {
      aroundStart: (_, start) => {
        notes.push('start')
        return start()
      },
      aroundReceive: (message, _, receive) => {
        notes.push(message)
        return receive(message)
      },
    }
    const recursive = (): Behavior<string> =>
      Behaviors.supervise(
        Behaviors.intercept(
          Behaviors.receive<string>((message) => {
            if (message === 'fail') throw new Error('as told')
            return recursive()
          }),
          interceptor,
        ),
      ).onFailure(SupervisorStrategy.restart())
    const ref = kit.spawn(recursive())
    for (const message of ['a', 'b', 'c']) ref.tell(message)
    await kit.settle()
    notes.length = 0

    ref.tell('fail')
    ref.tell('d')
    await kit.settle()

    expect(notes).toEqual(['fail', 'start', 'd', 'start'])
  })

  it('fails the actor if it throws, and the enclosing supervisor strategy applies', async () => {
    await using kit = ActorTestKit.create()
    const notes: string[] = []
    const ref = kit.spawn(
      Behaviors.supervise(Behaviors.intercept(noting(notes), failing(notes, 'i'))).onFailure(
        SupervisorStrategy.resume,
        RangeError,
      ),
    )

    ref.tell('fail in between')
    ref.tell('x')
    await kit.settle()

    expect(notes).toEqual(['i fail in between', 'i x', 'behavior: x'])
    expect(kit.system.metrics.failures).toBe(1)
  })

  it('receives the actor context, and can spawn children with it', async () => {
    await using kit = ActorTestKit.create()
    const children: string[] = []
    const ref = kit.spawn(
      Behaviors.intercept(noting([]), {
        aroundReceive: (message, context: ActorContext<string>, receive) => {
          children.push(context.spawn(Behaviors.empty, message).path)
          return receive(message)
        },
      }),
      'me',
    )

    ref.tell('a')
    await kit.settle()

    expect(children).toEqual(['/user/me/a'])
  })
})
