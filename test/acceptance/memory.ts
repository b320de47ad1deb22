import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorRef, ActorSystem, Behaviors, type Logger } from '@troupe/actor'
import { encodeState, GCounter, type Replica } from '@troupe/crdt'
import { ByteReader } from '@troupe/crdt/wire'
import { TestCluster } from '@troupe/testkit/cluster'
import { type AcceptanceTest, grouped, played } from './acceptance-test.ts'

/** Something that may take memory while it lasts, and none afterwards. */
interface Story {
  readonly what: string
  readonly times: number
  /** Has it happen so many times, and waits until it is over. */
  readonly tell: (times: number) => Promise<void>
  /** Ends what it took place in. */
  readonly end: () => unknown
}

/** What must not pile up. */
export const memoryTests: readonly AcceptanceTest[] = [
  played({
    name: 'memory',
    proves:
      'The heap stays within 10% after 1,000,000 dead letters, 100,000 departed replicas, 10,000 reconnections, a dead peer and a peer that does not read.',
    minutes: 5,
    parts: 5,
    // Two stories in one heap could not be told apart.
    atOnce: 1,
    play: async (part) => {
      const begin = STORIES[part - 1]
      if (begin === undefined) throw new RangeError(`there are ${STORIES.length} scenarios`)
      const { what, times, tell, end } = await begin()
      // Code and tables stay, once.
      await tell(times / 10)
      const before = heapAfterCollection()
      await tell(times)
      const change = heapAfterCollection() / before - 1
      await end()
      if (Math.abs(change) <= CHANGE_MAX) return { changes: [change] }
      throw new Error(`the heap has changed by ${percent(change)} after ${grouped(times)} ${what}`)
    },
    figure: ({ changes }) =>
      `after ${changes.length} of 5 scenarios the heap had changed by ${changes.map(percent).join(', ')}`,
  }),
]

const CHANGE_MAX = 0.1

const STORIES: readonly (() => Story | Promise<Story>)[] = [
  deadLetters,
  departedReplicas,
  newLinks,
  deadPeer,
  pausedReader,
]

function deadLetters(): Story {
  const system = ActorSystem.create(Behaviors.empty, 'memory', { logger: silence })
  const gone = system.systemActorOf<number>(Behaviors.stopped, 'gone')
  return {
    what: 'dead letters',
    times: 1_000_000,
    tell: async (times) => {
      const before = system.deadLetters.total
      for (let i = 0; i < times; i++) {
        gone.tell(i)
        if (i % 1_000 === 0) await turn()
      }
      await turn()
      happened(system.deadLetters.total - before, times)
    },
    end: () => system.terminate(),
  }
}

/** Each has counted once and will never come back; they go in groups of a hundred. */
function departedReplicas(): Story {
  const counter = GCounter.create(replica('stays'))
  let departed = 0
  return {
    what: 'replicas that departed',
    times: 100_000,
    tell: (times) => {
      for (let group = 0; group < times; group += 100) {
        const names = Array.from({ length: 100 }, () => `replica-${++departed}`)
        for (const name of names) {
          const theirs = GCounter.create(replica(name))
          theirs.increment()
          counter.merge(new ByteReader(encodeState(theirs)))
        }
        for (const name of names) counter.prune(name, 'stays')
        for (const name of names) counter.forget(name)
      }
      happened(counter.value, departed)
      return Promise.resolve()
    },
    end: () => {},
  }
}

async function newLinks(): Promise<Story> {
  const { cluster, ref, heard } = await pair({ reconnectMs: 10 })
  return {
    what: 'new links',
    times: 10_000,
    tell: async (times) => {
      const before = heard.count
      for (let i = 0; i < times; i++) {
        cluster.network.breakLinks()
        // What is told before the node has noticed is lost with the link.
        await cluster.clock.advance('5ms')
        ref.tell('')
        await cluster.clock.advance('25ms')
      }
      happened(heard.count - before, times)
    },
    end: () => cluster[Symbol.asyncDispose](),
  }
}

async function deadPeer(): Promise<Story> {
  const { cluster, ref } = await pair({ reconnectMs: 100 })
  const [a, b] = cluster.nodes
  b.crash()
  return {
    what: 'messages to a dead peer',
    times: 50_000,
    tell: async (times) => {
      const before = a.system.deadLetters.total
      for (let i = 0; i < times; i++) {
        ref.tell('x'.repeat(100))
        if (i % 100 === 0) await cluster.clock.advance('100ms')
      }
      await cluster.clock.advance('2m')
      if (a.system.deadLetters.total === before)
        throw new Error('the messages were unexpectedly delivered')
    },
    end: () => cluster[Symbol.asyncDispose](),
  }
}

async function pausedReader(): Promise<Story> {
  const { cluster, ref, heard } = await pair({})
  const [a, b] = cluster.nodes
  return {
    what: 'messages to a peer that read nothing meanwhile',
    times: 50_000,
    tell: async (times) => {
      const before = heard.count
      const goOn = cluster.network.stall(a, b)
      for (let i = 0; i < times; i++) {
        ref.tell('x'.repeat(1_000))
        if (i % 1_000 === 0) await cluster.clock.advance('10ms')
      }
      goOn()
      await cluster.clock.advance('10s')
      if (heard.count === before) throw new Error('the buffered messages have not arrived')
    },
    end: () => cluster[Symbol.asyncDispose](),
  }
}

/** Two nodes, and an actor on the second one that counts what the first one tells it. */
async function pair(settings: { readonly reconnectMs?: number }) {
  const cluster = await TestCluster.start({ nodes: 2, arbiter: false, settings })
  const [a, b] = cluster.nodes
  const heard = { count: 0 }
  const listener = b.system.systemActorOf<string>(
    Behaviors.receive(() => {
      heard.count++
      return Behaviors.same
    }),
    'listener',
  )
  const ref: ActorRef<string> = b.refFor(a, listener)
  ref.tell('')
  await cluster.clock.advance('1s')
  return { cluster, ref, heard }
}

function happened(actual: number, expected: number): void {
  if (actual !== expected) throw new Error(`expected ${expected} times, got ${actual}`)
}

function heapAfterCollection(): number {
  collect()
  collect()
  return process.memoryUsage().heapUsed
}

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const percent = (share: number): string => `${(share * 100).toFixed(1)} %`
const replica = (id: string): Replica => ({
  id,
  stamp: () => {
    throw new Error('counters take no stamps')
  },
  observe: () => true,
})
const silence: Logger = {
  trace: () => {},
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silence,
}
