import { type ActorRef, Behaviors } from '@troupe/actor'
import type { BenchCase, Figure } from '../harness/bench-case.ts'
import { BenchSystem } from '../harness/bench-system.ts'
import { alsoAtMost, ratioAtMost, valueAtMost } from '../harness/goals.ts'
import { nsPer, verify } from '../harness/measure.ts'
import { Trampoline } from '../harness/trampoline.ts'

/** Questions and answers: each ask brings its own address and its own timeout. */
export function askCases(quick: boolean): BenchCase[] {
  const asks = quick ? 10_000 : 200_000
  return [sequential(asks), concurrent(asks, 500)]
}

interface Question {
  readonly type: 'Question'
  readonly value: number
  readonly replyTo: ActorRef<number>
}

/**
 * One ask after the other. The floor is a promise that is resolved before anyone awaits it; a promise
 * that is resolved one turn of the microtask queue later, as an answer must be, is measured beside it.
 * The loops are written out, so that no contender runs in code that was compiled for another.
 */
function sequential(asks: number): BenchCase {
  const oracle = new Oracle()
  return {
    name: 'ask-sequential',
    unit: 'ns/ask',
    rawName: 'a bare awaited promise',
    goals: [ratioAtMost(2), alsoAtMost('p50 (ns)', 1_250)],
    open: () => oracle.open(),
    ours: async (): Promise<Figure> => {
      const { ref } = oracle
      let sum = 0
      const value = await nsPer(asks, async () => {
        for (let i = 0; i < asks; i++) {
          sum += await ref.ask<number>(
            (replyTo) => ({ type: 'Question', value: i, replyTo }),
            TIMEOUT,
          )
        }
      })
      verifySum(sum, asks)
      const oneTurn = await keptOneTurn(asks)
      const { p50, p99 } = await latencies(ref, Math.ceil(asks / 4))
      return { value, also: { 'p50 (ns)': p50, 'p99 (ns)': p99, 'x kept a turn': value / oneTurn } }
    },
    raw: async () => {
      let sum = 0
      const ns = await nsPer(asks, async () => {
        for (let i = 0; i < asks; i++) sum += await new Promise<number>((reply) => reply(i + 1))
      })
      verifySum(sum, asks)
      return ns
    },
    close: () => oracle.close(),
  }
}

/** Awaits promises that are resolved in the turn after the one in which they were made. */
async function keptOneTurn(count: number): Promise<number> {
  const resolved = Promise.resolve()
  let sum = 0
  let reply: (value: number) => void = () => {}
  let value = 0
  const answer = (): void => reply(value)
  const ns = await nsPer(count, async () => {
    for (let i = 0; i < count; i++) {
      sum += await new Promise<number>((resolve) => {
        reply = resolve
        value = i + 1
        void resolved.then(answer)
      })
    }
  })
  verifySum(sum, count)
  return ns
}

/** The clock is read twice for each, so they are a little longer than the mean of the round. */
async function latencies(
  ref: ActorRef<Question>,
  count: number,
): Promise<{ readonly p50: number; readonly p99: number }> {
  const tookMs = new Float64Array(count)
  for (let i = 0; i < count; i++) {
    const startedAt = performance.now()
    await ref.ask<number>((replyTo) => ({ type: 'Question', value: i, replyTo }), TIMEOUT)
    tookMs[i] = performance.now() - startedAt
  }
  tookMs.sort()
  const ns = (share: number): number => (tookMs[Math.floor(count * share)] ?? Number.NaN) * 1e6
  return { p50: ns(0.5), p99: ns(0.99) }
}

/**
 * `inFlight` asks at a time. The floor is a promise whose function travels over a trampoline: it has
 * no address anyone else could answer to, no timeout, and no actor behind it.
 */
function concurrent(asks: number, inFlight: number): BenchCase {
  const oracle = new Oracle()
  const trampoline = new Trampoline()
  const answer = (question: {
    readonly value: number
    readonly reply: (n: number) => void
  }): void => question.reply(question.value + 1)
  return {
    name: 'ask-concurrent',
    unit: 'ns/ask',
    rawName: 'promises over a trampoline',
    goals: [valueAtMost(250)],
    open: () => oracle.open(),
    ours: () =>
      inBatches(asks, inFlight, (value) =>
        oracle.ref.ask<number>((replyTo) => ({ type: 'Question', value, replyTo }), TIMEOUT),
      ),
    raw: () =>
      inBatches(
        asks,
        inFlight,
        (value) => new Promise((reply) => trampoline.send(answer, { value, reply })),
      ),
    close: () => oracle.close(),
  }
}

async function inBatches(
  asks: number,
  inFlight: number,
  ask: (value: number) => Promise<number>,
): Promise<number> {
  let sum = 0
  const ns = await nsPer(asks, async () => {
    for (let i = 0; i < asks; i += inFlight) {
      const batch: Promise<number>[] = []
      for (let j = i; j < i + inFlight; j++) batch.push(ask(j))
      for (const reply of await Promise.all(batch)) sum += reply
    }
  })
  verifySum(sum, asks)
  return ns
}

function verifySum(sum: number, asks: number): void {
  verify('sum of the replies', sum, (asks * (asks + 1)) / 2)
}

/** An actor that answers with the next number. */
class Oracle {
  readonly #bench = new BenchSystem()
  #ref: ActorRef<Question> | undefined

  open(): void {
    this.#bench.open()
    this.#ref = this.#bench.start<Question>(
      Behaviors.receive(({ value, replyTo }) => {
        replyTo.tell(value + 1)
        return Behaviors.same
      }),
    )
  }

  get ref(): ActorRef<Question> {
    if (this.#ref === undefined) throw new Error('the oracle is started in open')
    return this.#ref
  }

  close(): Promise<void> {
    return this.#bench.close()
  }
}

const TIMEOUT = { timeoutMs: 5_000 }
