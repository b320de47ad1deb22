import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { type ActorCell, internal, printTree } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

/** An actor that has `counts[0]` children, each of which has `counts[1]`, and so on. */
const parent = (...counts: readonly number[]): Behavior<unknown> =>
  Behaviors.setup((context) => {
    const [count = 0, ...below] = counts
    for (let i = 1; i <= count; i++) context.spawn(parent(...below), `c${i}`)
    return Behaviors.ignore
  })

async function fixture() {
  const kit = ActorTestKit.create()
  const print = (ref: ActorRef<never>): string[] =>
    printTree(internal(ref) as ActorCell).split('\n')
  return { kit, print, [Symbol.asyncDispose]: () => kit.shutdown() }
}

describe('printTree', () => {
  it('prints the actor hierarchy, with the oldest child first', async () => {
    await using f = await fixture()
    const ref = f.kit.spawn(parent(2, 2), 'top')
    await f.kit.settle()

    expect(f.print(ref)).toEqual([
      'top  idle, 2 children',
      '├─ c1  idle, 2 children',
      '│  ├─ c1  idle',
      '│  └─ c2  idle',
      '└─ c2  idle, 2 children',
      '   ├─ c1  idle',
      '   └─ c2  idle',
    ])
  })

  it('shows the pending async handler, the mailbox size and the stash size of an actor', async () => {
    await using f = await fixture()
    const ref = f.kit.spawn(
      Behaviors.setup<{ readonly type: 'Aside' | 'Deposit' | 'Fail' }>((context) =>
        Behaviors.receive(({ type }) => {
          if (type === 'Deposit') return new Promise<never>(() => {})
          context.stash(5).stash({ type })
          return Behaviors.same
        }),
      ),
      'busy',
      { handlerTimeoutMs: 60_000 },
    )
    expect(f.print(ref)).toEqual(['busy  starting'])
    for (const type of ['Aside', 'Aside', 'Deposit', 'Aside', 'Aside', 'Aside'] as const) {
      ref.tell({ type })
    }
    expect(f.print(ref)).toEqual(['busy  starting, 6 waiting'])
    await f.kit.settle()

    expect(f.print(ref)).toEqual(['busy  awaiting the promise of Deposit, 3 waiting, 2 stashed'])
  })

  it('shows whether each actor is busy, waiting to restart, stopping or stopped', async () => {
    await using f = await fixture()
    const failing = Behaviors.receive<string>(() => {
      throw new Error('as planned')
    })
    const atTheEnd: string[] = []
    const backoff = SupervisorStrategy.restartWithBackoff({ minMs: 1_000, maxMs: 1_000 })
    const ref = f.kit.spawn(
      Behaviors.setup<string>((context) => {
        context.spawn(Behaviors.supervise(failing).onFailure(backoff), 'failing').tell('fail')
        const slow = context.spawn(
          Behaviors.receive<string>(
            () => new Promise<never>(() => {}),
            (signal) => {
              if (signal.type === 'PostStop') atTheEnd.push(...f.print(context.self))
              return Behaviors.same
            },
          ),
          'slow',
        )
        slow.tell('wait')
        return Behaviors.receive((message) =>
          message === 'stop' ? Behaviors.stopped : Behaviors.same,
        )
      }),
      'top',
    )
    await f.kit.settle()
    ref.tell('more')

    expect(f.print(ref)).toEqual([
      'top  busy, 1 waiting, 2 children',
      '├─ failing  restarting after a pause',
      '└─ slow  awaiting the promise of string',
    ])
    await f.kit.stop(ref)
    expect(atTheEnd).toEqual([
      'top  stopping, 1 waiting, 2 children',
      '├─ failing  stopped',
      '└─ slow  stopping',
    ])
    expect(f.print(ref)).toEqual(['top  stopped'])
  })

  it('prints the first 20 children of an actor, and the number of omitted children', async () => {
    await using f = await fixture()
    const ref = f.kit.spawn(parent(1_000), 'top')
    await f.kit.settle()

    expect(f.print(ref)).toEqual([
      'top  idle, 1000 children',
      ...Array.from({ length: 20 }, (_, i) => `├─ c${i + 1}  idle`),
      '└─ … 980 more',
    ])
  })

  it('prints at most 1,000 actors, and prefers actors near the root', async () => {
    await using f = await fixture()
    const ref = f.kit.spawn(parent(3, 20, 20), 'top')
    await f.kit.settle()

    const lines = f.print(ref)

    expect(lines.filter((line) => !line.includes('…'))).toHaveLength(1_000)
    expect(lines.filter((line) => /^[├└]─ c/.test(line))).toHaveLength(3)
    expect(lines.filter((line) => line.includes('…')).slice(0, 2)).toEqual([
      '   │  └─ … 4 more',
      '   │  └─ … 20 more',
    ])
  })

  it('does not throw if the type getter of a message throws', async () => {
    await using f = await fixture()
    const hostile = {
      get type(): string {
        throw new Error('a trap')
      },
    }
    const ref = f.kit.spawn(
      Behaviors.receive<unknown>(() => new Promise<never>(() => {})),
      'top',
    )
    ref.tell(hostile)
    await f.kit.settle()

    expect(f.print(ref)).toEqual(['top  awaiting the promise of object'])
  })
})
