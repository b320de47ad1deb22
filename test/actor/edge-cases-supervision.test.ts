import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// Defects that users of other actor systems reported, each as a test that ours does not have it.
// Where the test is elsewhere, `test/actor/README.md` says where.

const failing: Behavior<string> = Behaviors.receive(() => {
  throw new Error('as told')
})

/** Runs `work` in its turn. */
type Work = (context: ActorContext<Work>) => void
const willing: Behavior<Work> = Behaviors.receive(
  (work, context) => {
    work(context)
    return Behaviors.same
  },
  () => Behaviors.same,
)

describe('startup regressions from other actor libraries', () => {
  it('an actor whose setup throws terminates, notifies its watchers and is removed from its parent (actor-ts #914)', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const seen: number[] = []
    const parent = kit.spawn(willing, 'parent')
    let child: ActorRef<string> | undefined

    parent.tell((context) => {
      child = context.spawn(
        Behaviors.setup<string>(() => {
          throw new Error('cannot start')
        }),
        'child',
      )
    })
    await kit.settle()
    parent.tell((context) => void seen.push(context.children.length))

    await probe.expectTerminated(child as ActorRef<string>)
    child?.tell('into the void')
    await kit.settle()
    expect(seen).toEqual([0])
    expect(kit.deadLetters.map(({ message }) => message)).toEqual(['into the void'])
  })

  it('deeply nested child actors use the clock of their system (xstate #4837)', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<number>()
    const nested = (depth: number): Behavior<never> =>
      Behaviors.setup((context) => {
        if (depth === 0) context.scheduleOnce(60_000, probe.ref, depth)
        else context.spawn(nested(depth - 1))
        return Behaviors.empty
      })
    kit.spawn(nested(3))

    await kit.clock.advance('1m')

    await probe.expectMessage(0)
  })
})

describe('supervision regressions from other actor libraries', () => {
  it('each failure of a crash loop is logged once at error level (actor-ts #916)', async () => {
    await using kit = ActorTestKit.create()
    const ref = kit.spawn(
      Behaviors.supervise(failing).onFailure(SupervisorStrategy.restart()),
      'looping',
    )

    for (let i = 0; i < 50; i++) ref.tell('x')
    await kit.settle()

    const lines = kit.logs.withPhrase('actor failed')
    expect(lines).toHaveLength(50)
    expect(new Set(lines.map(({ level }) => level))).toEqual(new Set(['error']))
    expect(kit.logs.records.filter(({ level }) => level === 'error')).toHaveLength(50)
  })

  it('children that share a supervised behavior each have their own restart limit (actor-ts #917)', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<string>()
    const child = Behaviors.supervise(
      Behaviors.receive<'fail' | 'hello'>((message, context) => {
        if (message === 'fail') throw new Error('as told')
        probe.ref.tell(context.self.path)
        return Behaviors.same
      }),
    ).onFailure(SupervisorStrategy.restart({ limit: 1, withinMs: 60_000 }))

    kit.spawn(
      Behaviors.setup<never>((context) => {
        for (const name of ['a', 'b', 'c', 'd', 'e']) {
          const ref = context.spawn(child, name)
          ref.tell('fail')
          ref.tell('hello')
        }
        return Behaviors.empty
      }),
      'p',
    )

    expect((await probe.receiveMessages(5)).toSorted()).toEqual(
      ['a', 'b', 'c', 'd', 'e'].map((name) => `/user/p/${name}`),
    )
  })

  it('the restart count is kept when a behavior wraps itself in a new but equal supervisor strategy on every message (actor-ts #1241)', async () => {
    await using kit = ActorTestKit.create()
    const probe = kit.createProbe<never>()
    const recursive = (): Behavior<'go' | 'fail'> =>
      Behaviors.supervise(
        Behaviors.receive<'go' | 'fail'>((message) => {
          if (message === 'fail') throw new Error('as told')
          return recursive()
        }),
        // Another object with the same settings each time.
      ).onFailure(SupervisorStrategy.restart({ limit: 2, withinMs: 60_000 }))
    const ref = kit.spawn(recursive())

    for (let i = 0; i < 3; i++) {
      ref.tell('go')
      ref.tell('fail')
    }

    await probe.expectTerminated(ref)
    expect(kit.system.metrics.restarts).toBe(2)
  })

  it('stashed messages are handled after a restart instead of being dropped (actor-ts #1244, #518)', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let isReady = false
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.supervise(
          Behaviors.setup<string>((context) => {
            const stash = context.stash(10)
            return Behaviors.receive((message) => {
              if (message === 'fail') {
                isReady = true
                throw new RangeError('as told')
              }
              if (isReady) heard.push(message)
              else stash.stash(message)
              return Behaviors.same
            })
          }),
        ).onFailure(SupervisorStrategy.restart(), RangeError),
      ).onFailure(SupervisorStrategy.restart()),
    )

    for (const message of ['a', 'b', 'fail', 'c']) ref.tell(message)
    await kit.settle()

    expect(heard).toEqual(['a', 'b', 'c'])
    expect(kit.deadLetters).toEqual([])
  })

  it('a stashed watchWith message is not lost in a restart (actor-ts #1098, #1319)', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    const target = kit.spawn<never>(Behaviors.empty)
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          const isFirst = ++starts === 1
          const stash = context.stash(10)
          if (isFirst) context.watchWith(target, 'target is gone')
          return Behaviors.receive((message) => {
            if (message === 'fail') throw new Error('as told')
            if (isFirst) stash.stash(message)
            else heard.push(message)
            return Behaviors.same
          })
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    await kit.settle()
    await kit.stop(target)

    ref.tell('fail')
    await kit.settle()

    expect(heard).toEqual(['target is gone'])
  })

  it('asks that are queued behind a failing message still get replies after the restart (Effect #2339)', async () => {
    await using kit = ActorTestKit.create()
    type Question = { readonly fail: boolean; readonly replyTo: ActorRef<string> }
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.receive<Question>(async ({ fail, replyTo }) => {
          await Promise.resolve()
          if (fail) throw new Error('as told')
          replyTo.tell('answer')
          return Behaviors.same
        }),
      ).onFailure(SupervisorStrategy.restart()),
    )
    const ask = (fail: boolean): Promise<string> =>
      ref
        .ask<string>((replyTo) => ({ fail, replyTo }), { timeoutMs: 1_000 })
        .catch((error: { code: string }) => error.code)

    const answers = [ask(false), ask(true), ask(false), ask(false)]
    await kit.clock.advance('1s')

    expect(await Promise.all(answers)).toEqual(['answer', 'HANDLER_FAILED', 'answer', 'answer'])
  })

  it('messages stashed before a restart with backoff are delivered after the delay (akka #31814)', async () => {
    await using kit = ActorTestKit.create()
    const heard: string[] = []
    let starts = 0
    const ref = kit.spawn(
      Behaviors.supervise(
        Behaviors.setup<string>((context) => {
          const isFirst = ++starts === 1
          const stash = context.stash(10)
          return Behaviors.receive((message) => {
            if (message === 'fail') throw new Error('as told')
            if (isFirst) stash.stash(message)
            else heard.push(message)
            return Behaviors.same
          })
        }),
      ).onFailure(
        SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 100, randomFactor: 0 }),
      ),
    )

    for (const message of ['a', 'b', 'fail', 'c']) ref.tell(message)
    await kit.clock.advance(100)

    expect(heard).toEqual(['a', 'b', 'c'])
  })
})
