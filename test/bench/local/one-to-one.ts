import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { BenchCase } from '../harness/bench-case.ts'
import { BenchSystem } from '../harness/bench-system.ts'
import { type Goal, ratioAtMost } from '../harness/goals.ts'
import { nsUntil, verify } from '../harness/measure.ts'
import { Trampoline } from '../harness/trampoline.ts'

/** Messages from one to one other: in batches, to and fro, and round a ring. */
export function oneToOneCases(count: (full: number) => number): readonly BenchCase[] {
  return [
    tellOneToOne(count(2_000_000)),
    ballGame('ping-pong', 2, 1, count(1_000_000), [ratioAtMost(2.5)]),
    ballGame('ring-1000', 1_000, 1, count(1_000_000), []),
    ballGame('ring-1000-1000', 1_000, 1_000, count(2_000_000), [ratioAtMost(2.5)]),
  ]
}

type Tick = { readonly type: 'Tick'; readonly value: number }
type Ball = { readonly type: 'Ball'; readonly left: number }

/** One actor is told in batches of a thousand; the next batch when this one is done. */
function tellOneToOne(messages: number): BenchCase {
  const bench = new BenchSystem()
  const trampoline = new Trampoline(BATCH)
  const tick: Tick = { type: 'Tick', value: 1 }
  let sink: ActorRef<Tick>
  let received = 0
  let batchEnds = 0
  let nextBatch: () => void = nothing
  const round = async (sendBatch: () => void): Promise<number> => {
    received = batchEnds = 0
    const ns = await nsUntil(messages, (done) => {
      nextBatch = () => {
        if (received >= messages) return done()
        batchEnds += BATCH
        sendBatch()
      }
      nextBatch()
    })
    verify('messages received', received, messages)
    return ns
  }
  // Written twice, so that what the compiler learns of one contender does not reach the other.
  const rawReceive = (message: Tick): void => {
    received += message.value
    if (received === batchEnds) nextBatch()
  }
  return {
    name: 'tell-1to1',
    unit: 'ns/message',
    goals: [ratioAtMost(2.5)],
    open: () => {
      bench.open()
      sink = bench.start<Tick>(
        Behaviors.receive((message) => {
          received += message.value
          if (received === batchEnds) nextBatch()
          return Behaviors.same
        }),
      )
    },
    ours: () =>
      round(() => {
        for (let i = 0; i < BATCH; i++) sink.tell(tick)
      }),
    raw: () =>
      round(() => {
        for (let i = 0; i < BATCH; i++) trampoline.send(rawReceive, tick)
      }),
    close: () => bench.close(),
  }
}

/** `tokens` balls go round a ring of `size` actors, a fresh object each time. */
function ballGame(
  name: string,
  size: number,
  tokens: number,
  hops: number,
  goals: readonly Goal[],
): BenchCase {
  const hopsEach = Math.round(hops / tokens)
  const bench = new BenchSystem()
  const trampoline = new Trampoline(tokens)
  const refs: ActorRef<Ball>[] = []
  const functions: ((ball: Ball) => void)[] = []
  let seen = 0
  let landed = 0
  let done: () => void = nothing
  const land = (): void => {
    if (++landed === tokens) done()
  }
  const player = (next: number): Behavior<Ball> =>
    Behaviors.receive((ball) => {
      seen++
      if (ball.left > 1) refs[next]?.tell({ type: 'Ball', left: ball.left - 1 })
      else land()
      return Behaviors.same
    })
  const rawPlayer = (next: number) => (ball: Ball) => {
    seen++
    const to = functions[next]
    if (ball.left > 1 && to) trampoline.send(to, { type: 'Ball', left: ball.left - 1 })
    else land()
  }
  const round = async (serve: (index: number) => void): Promise<number> => {
    seen = landed = 0
    const ns = await nsUntil(hopsEach * tokens, (resolve) => {
      done = resolve
      for (let i = 0; i < tokens; i++) serve(i % size)
    })
    verify('hops', seen, hopsEach * tokens)
    return ns
  }
  return {
    name,
    unit: 'ns/message',
    goals,
    open: () => {
      bench.open()
      for (let i = 0; i < size; i++) {
        refs.push(bench.start(player((i + 1) % size)))
        functions.push(rawPlayer((i + 1) % size))
      }
    },
    ours: () => round((i) => refs[i]?.tell({ type: 'Ball', left: hopsEach })),
    raw: () =>
      round((i) => {
        const to = functions[i]
        if (to) trampoline.send(to, { type: 'Ball', left: hopsEach })
      }),
    close: () => bench.close(),
  }
}

const BATCH = 1_000

function nothing(): void {}
