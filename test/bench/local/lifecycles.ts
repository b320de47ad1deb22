import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { BenchCase } from '../harness/bench-case.ts'
import { BenchSystem } from '../harness/bench-system.ts'
import { valueAtMost } from '../harness/goals.ts'
import { heapAfterCollection } from '../harness/heap.ts'
import { nsPer, verify } from '../harness/measure.ts'

/** What it costs to have an actor: to start it, to stop it, and to keep it while it has nothing to do. */
export function lifecycleCases(quick: boolean): readonly BenchCase[] {
  const ordinary = spawn(quick ? 5_000 : 100_000)
  return [
    ordinary,
    // The same with more room for young objects (default: 16 MiB): what a server that is started so can expect.
    {
      ...ordinary,
      name: 'spawn-semi-space-64',
      nodeOptions: ['--max-semi-space-size=64'],
    },
    spawnAndStop(quick ? 5_000 : 50_000),
    idleBytes(quick ? 10_000 : 1_000_000),
  ]
}

/** Starts children with a name and a closure of their own. The floor keeps both in a Map. */
function spawn(count: number): BenchCase {
  const bench = new BenchSystem()
  return {
    name: 'spawn',
    unit: 'ns/actor',
    rawName: 'a closure in a Map under its name',
    goals: [valueAtMost(1_000)],
    open: () => bench.open(),
    ours: async () => {
      const family = new Family(bench, count)
      const ns = await family.start()
      await family.verifyAndStop()
      return ns
    },
    raw: async () => {
      let heard = 0
      const functions = new Map<string, (value: number) => void>()
      const ns = await nsPer(count, () => {
        for (let i = 0; i < count; i++) {
          functions.set(`idle-${i}`, (value) => {
            heard += value + i
          })
        }
      })
      functions.get(`idle-${count - 1}`)?.(1)
      verify('heard by the last', heard, count)
      return ns
    },
    close: () => bench.close(),
  }
}

/**
 * Heap bytes for each idle actor with a name and a closure of its own, its entry at its parent
 * included. The floor is the name and the closure in a Map.
 */
function idleBytes(count: number): BenchCase {
  const bench = new BenchSystem()
  return {
    name: 'idle-actor-bytes',
    unit: 'bytes/actor',
    rawName: 'a closure in a Map under its name',
    goals: [valueAtMost(300)],
    rounds: { rounds: 5, warmUps: 1 },
    open: () => bench.open(),
    ours: async () => {
      const before = heapAfterCollection()
      const family = new Family(bench, count)
      await family.start()
      const bytes = (heapAfterCollection() - before) / count
      await family.verifyAndStop()
      return bytes
    },
    raw: () => {
      let heard = 0
      const before = heapAfterCollection()
      const functions = new Map<string, (value: number) => void>()
      for (let i = 0; i < count; i++) {
        functions.set(`idle-${i}`, (value) => {
          heard += value + i
        })
      }
      const bytes = (heapAfterCollection() - before) / count
      functions.get(`idle-${count - 1}`)?.(1)
      verify('heard by the last', heard, count)
      return bytes
    },
    close: () => bench.close(),
  }
}

/** A parent with `count` children that wait for a message which may never come. */
class Family {
  readonly #bench: BenchSystem
  readonly #count: number
  readonly #startedBefore: number
  #heard = 0
  #last: ActorRef<number> | undefined
  #parent: ActorRef<'Stop'> | undefined

  constructor(bench: BenchSystem, count: number) {
    this.#bench = bench
    this.#count = count
    this.#startedBefore = bench.system.metrics.actorsStarted
  }

  /** Nanoseconds for each child. */
  async start(): Promise<number> {
    let ns = 0
    await new Promise<void>((started) => {
      this.#parent = this.#bench.start(
        Behaviors.setup<'Stop'>((context) => {
          const startedAt = performance.now()
          for (let i = 0; i < this.#count; i++) {
            this.#last = context.spawn(
              Behaviors.receive<number>((value) => {
                this.#heard += value + i
                return Behaviors.same
              }),
              `idle-${i}`,
            )
          }
          ns = ((performance.now() - startedAt) * 1e6) / this.#count
          started()
          return Behaviors.receive(() => Behaviors.stopped)
        }),
      )
    })
    return ns
  }

  async verifyAndStop(): Promise<void> {
    const { actorsStarted } = this.#bench.system.metrics
    verify('actors started', actorsStarted - this.#startedBefore, this.#count + 1)
    this.#last?.tell(1)
    // After slow runs, the dispatcher leaves several turns of the event loop to I/O.
    const deadline = performance.now() + 10_000
    while (this.#heard === 0 && performance.now() < deadline) await this.#bench.turn()
    verify('heard by the last', this.#heard, this.#count)
    const parent = this.#parent as ActorRef<'Stop'>
    parent.tell('Stop')
    await this.#bench.terminated(parent)
  }
}

type Command =
  | { readonly type: 'Begin'; readonly count: number; readonly done: () => void }
  | { readonly type: 'Finish' }

/**
 * A parent starts its children by name, each answers one message, and is then stopped; over when the
 * last of them has gone. The floor keeps a function per name in a Map and takes it out again: nothing
 * has a mailbox, nothing tells anyone that it is gone.
 */
function spawnAndStop(count: number): BenchCase {
  const bench = new BenchSystem()
  let heard = 0
  let parent: ActorRef<Command>
  return {
    name: 'spawn-stop',
    unit: 'ns/actor',
    rawName: 'a closure in a Map under its name, and out of it',
    open: () => {
      bench.open()
      parent = bench.start(spawning(() => heard++))
    },
    ours: async () => {
      heard = 0
      const before = bench.system.metrics.actorsStarted
      const ns = await nsPer(
        count,
        () => new Promise<void>((done) => parent.tell({ type: 'Begin', count, done })),
      )
      verify('messages heard', heard, count)
      verify('actors started', bench.system.metrics.actorsStarted - before, count)
      return ns
    },
    raw: async () => {
      heard = 0
      const functions = new Map<string, (value: number) => void>()
      const ns = await nsPer(count, () => {
        for (let i = 0; i < count; i++) {
          functions.set(`child-${i}`, (value) => {
            heard += value
          })
        }
        for (let i = 0; i < count; i++) functions.get(`child-${i}`)?.(1)
        for (let i = 0; i < count; i++) functions.delete(`child-${i}`)
      })
      verify('messages heard', heard, count)
      return ns
    },
    close: () => bench.close(),
  }
}

/** Starts `count` children at once and is done when all have stopped. */
function spawning(hear: () => void): Behavior<Command> {
  let left = 0
  let finish: () => void = () => {}
  return Behaviors.setup((context) =>
    Behaviors.receive((message) => {
      if (message.type === 'Begin') {
        left = message.count
        finish = message.done
        for (let i = 0; i < message.count; i++) {
          const child = context.spawn(
            Behaviors.receive<'Hear'>(() => {
              hear()
              return Behaviors.stopped
            }),
            `child-${i}`,
          )
          context.watchWith(child, { type: 'Finish' })
          child.tell('Hear')
        }
      } else if (--left === 0) finish()
      return Behaviors.same
    }),
  )
}
