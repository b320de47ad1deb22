import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { BenchCase, Figure } from '../harness/bench-case.ts'
import { BenchSystem } from '../harness/bench-system.ts'
import { alsoAtMost, ratioAtMost, valueAtMost } from '../harness/goals.ts'
import { heapAfterCollection } from '../harness/heap.ts'
import { nsPer, nsUntil, verify } from '../harness/measure.ts'

/** Timers of actors, each under a key, against timers of the host. */
export const manyTimerCases = (quick: boolean): BenchCase[] => [
  manyEach(quick ? 20 : 1_000, 1_000),
  oneEach(quick ? 10_000 : 1_000_000),
]

type Message = 'Start' | 'Cancel' | 'Look' | 'Ring'

/**
 * `keys` timers in each of `actors` actors: started, started anew under the same keys, cancelled. The
 * floor keeps timers of the host in a Map for each owner, under the same keys and with the same delays.
 */
function manyEach(actors: number, keys: number): BenchCase {
  const bench = new BenchSystem()
  const total = actors * keys
  const names = Array.from({ length: keys }, (_, i) => `key-${i}`)
  const delays = new Delays()
  let active = 0
  const crew = new Crew(bench, () =>
    Behaviors.receive<Message>((message, { timers }) => {
      for (const name of names) {
        if (message === 'Start') timers.startSingleTimer(name, 'Ring', delays.next())
        else if (message === 'Cancel') timers.cancel(name)
        else if (timers.isTimerActive(name)) active++
      }
      return crew.done()
    }),
  )
  let host: Costs | undefined
  return {
    name: 'timers',
    unit: 'ns/start',
    rawName: 'timers of the host in Maps',
    goals: [ratioAtMost(0.25), alsoAtMost('cancel / host', 0.5)],
    rounds: { rounds: 5, warmUps: 1 },
    open: () => {
      bench.open()
      return crew.start(actors)
    },
    ours: async (): Promise<Figure> => {
      active = 0
      const start = (await crew.tellAll('Start')) / keys
      // What was put off until the next tick counts as well.
      const stamp = await busyNs(total)
      await crew.tellAll('Look')
      verify('active timers', active, total)
      const restart = (await crew.tellAll('Start')) / keys
      const cancel = (await crew.tellAll('Cancel')) / keys
      await crew.tellAll('Look')
      verify('active timers after cancelling', active, total)
      const value = start + stamp
      return {
        value,
        also: {
          restart,
          cancel,
          'restart / host': restart / (host?.restart ?? Number.NaN),
          'cancel / host': cancel / (host?.cancel ?? Number.NaN),
        },
      }
    },
    raw: async () => {
      const owners = Array.from({ length: actors }, () => new Map<string, NodeJS.Timeout>())
      const start = (): Promise<number> =>
        nsPer(total, () => {
          for (const owner of owners) {
            for (const name of names) {
              clearTimeout(owner.get(name))
              owner.set(name, setTimeout(ring, delays.next()))
            }
          }
        })
      const first = await start()
      const restart = await start()
      const cancel = await nsPer(total, () => {
        for (const owner of owners) {
          for (const name of names) {
            clearTimeout(owner.get(name))
            owner.delete(name)
          }
        }
      })
      host = { restart, cancel }
      return first
    },
    close: () => bench.close(),
  }
}

interface Costs {
  readonly restart: number
  readonly cancel: number
}

/**
 * Heap bytes of a timer: one in each of `actors` actors that were there before, with their closures
 * and all that handling a signal makes an actor keep. The floor is an owner that keeps a host's timer.
 */
function oneEach(actors: number): BenchCase {
  const bench = new BenchSystem()
  const delays = new Delays()
  const crew = new Crew(bench, () =>
    Behaviors.receive<Message>(
      (message, { timers }) => {
        if (message === 'Start') timers.startSingleTimer('key', 'Ring', delays.next())
        else if (message === 'Cancel') timers.cancel('key')
        return crew.done()
      },
      () => Behaviors.same,
    ),
  )
  return {
    name: 'timer-bytes',
    unit: 'bytes/timer',
    rawName: 'a timer of the host',
    goals: [valueAtMost(80)],
    rounds: { rounds: 3, warmUps: 1 },
    open: async () => {
      bench.open()
      await crew.start(actors)
      await crew.tellAll('Look')
    },
    ours: async (): Promise<Figure> => {
      const before = heapAfterCollection()
      const look = await crew.tellAll('Look')
      const start = (await crew.tellAll('Start')) + (await busyNs(actors)) - look
      const value = (heapAfterCollection() - before) / actors
      const cancel = (await crew.tellAll('Cancel')) - look
      verify('few bytes after cancelling', heapAfterCollection() - before < actors * 8 + 1e6, true)
      return { value, also: { 'start (ns)': start, 'cancel (ns)': cancel } }
    },
    raw: async () => {
      const owners = Array.from({ length: actors }, () => ({
        timer: undefined as NodeJS.Timeout | undefined,
      }))
      const before = heapAfterCollection()
      for (const owner of owners) owner.timer = setTimeout(ring, delays.next())
      const bytes = (heapAfterCollection() - before) / actors
      for (const owner of owners) clearTimeout(owner.timer)
      return bytes
    },
    close: () => bench.close(),
  }
}

/** Actors that all do the same when told to. */
class Crew {
  readonly #bench: BenchSystem
  readonly #behavior: () => Behavior<Message>
  readonly #refs: ActorRef<Message>[] = []
  #left = 0
  #allDone: () => void = () => {}

  constructor(bench: BenchSystem, behavior: () => Behavior<Message>) {
    this.#bench = bench
    this.#behavior = behavior
  }

  start(count: number): Promise<void> {
    this.#bench.start(
      Behaviors.setup((context: ActorContext<never>) => {
        for (let i = 0; i < count; i++) this.#refs.push(context.spawn(this.#behavior()))
        return Behaviors.empty
      }),
    )
    return this.#bench.turn()
  }

  /** The time of one actor. */
  tellAll(message: Message): Promise<number> {
    this.#left = this.#refs.length
    return nsUntil(this.#left, (done) => {
      this.#allDone = done
      for (const ref of this.#refs) ref.tell(message)
    })
  }

  done(): Behavior<unknown> {
    if (--this.#left === 0) this.#allDone()
    return Behaviors.same
  }
}

/** 20 to 80 s, without a pattern: none fires before it is cancelled. */
class Delays {
  #seed = 12_345

  next(): number {
    this.#seed = (Math.imul(this.#seed, 1_103_515_245) + 12_345) >>> 0
    return 20_000 + ((this.#seed >>> 8) % 60_000)
  }
}

/** Nanoseconds of processor time for each of `count` that the next few ticks take. */
async function busyNs(count: number): Promise<number> {
  const before = process.cpuUsage()
  await new Promise((resolve) => setTimeout(resolve, 30))
  const { user, system } = process.cpuUsage(before)
  return ((user + system) * 1_000) / count
}

function ring(): void {
  throw new Error('a timer rang that should have been cancelled')
}
