// Programs of release 0.10.0. Each passes and compiles there too.
import { actor, defineApp, entity, type NodeContext } from 'troupe'
import { Behaviors, type Logger } from 'troupe/actor'
import {
  BoundedCounterKey,
  Derive,
  type DistributedData,
  GCounterKey,
  grantOnDemand,
  ORSetKey,
  readAll,
  readMajority,
  writeAll,
  writeLocal,
  writeMajority,
} from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Views = GCounterKey.create('views')
const Tags = ORSetKey.create<string>('tags')
const wait = { timeoutMs: 1_000 }
const all = { consistency: writeAll(wait) }

/** Creates a logger that collects the messages of warnings and errors. */
function recorder(): { logger: Logger; warnings: unknown[] } {
  const warnings: unknown[] = []
  const warn = (_: object, message?: string) => void warnings.push(message)
  const logger: Logger = {
    trace() {},
    debug() {},
    info() {},
    warn,
    error: warn,
    child: () => logger,
  }
  return { logger, warnings }
}

/** Adds three views, one at each level, and reads at two levels. Returns the types of the replies. */
async function useEachLevel(data: DistributedData): Promise<string[]> {
  const replies = await Promise.all([
    ...[writeLocal, writeMajority(wait), writeAll(wait)].map((consistency) =>
      data.update(Views, (views) => views.increment(), { consistency }),
    ),
    ...[readMajority(wait), readAll(wait)].map((consistency) => data.get(Views, { consistency })),
  ])
  return replies.map(({ type }) => type)
}
const SUCCESSES = ['UpdateSuccess', 'UpdateSuccess', 'UpdateSuccess', 'GetSuccess', 'GetSuccess']

describe.each([undefined, '0.10'] as const)('an app with defaults: %s', (defaults) => {
  describe('at its start', () => {
    it('confirms writeAll in the setup of a single node, and reads the stored value after a restart', async () => {
      const seen: unknown[] = []
      async function setup({ data }: NodeContext) {
        const written = await data.update(Views, (views) => views.increment(), all)
        const read = await data.get(Views, { consistency: readAll(wait) })
        seen.push(written.type, read.type === 'GetSuccess' && read.value.value)
      }
      const app = defineApp({ name: 'shop', defaults, durableKeys: ['views'], setup })
      await using t = await testApp(app, { nodes: 1 })
      await t.nodes[0].leave()
      await t.nodes[0].restart()
      expect(seen).toEqual(['UpdateSuccess', 1, 'UpdateSuccess', 2])
    })

    it('applies 12,000 concurrent updates with readFirst in setup', async () => {
      const options = { readFirst: readMajority(wait) }
      const setup = ({ data }: NodeContext) =>
        Promise.all(
          Array.from({ length: 12_000 }, () => data.update(Views, (v) => v.increment(), options)),
        )
      await using t = await testApp(defineApp({ name: 'shop', defaults, setup }), { nodes: 1 })
      expect(t.nodes[0].data.read(Views)?.value).toBe(12_000)
    })

    it('runs setup on a node that is cut off, and spreads its writes after the heal', async () => {
      async function setup({ data, name }: NodeContext) {
        const options = { readFirst: readMajority(wait), consistency: writeMajority(wait) }
        await data.update(Views, (views) => views.increment(), options)
        started.push(name)
      }
      const started: string[] = []
      await using t = await testApp(defineApp({ name: 'shop', defaults, setup }))
      await t.nodes[2].leave()
      t.network.partition(['c'])
      await t.nodes[2].restart()
      expect(started).toHaveLength(4)
      t.network.heal()
      await t.clock.until(() => t.nodes[0].data.read(Views)?.value === 4)
    })

    it('logs no warning for a slow factory and a slow setup', async () => {
      const { logger, warnings } = recorder()
      const pause = () => new Promise((resolve) => setTimeout(resolve, 12_000))
      const app = defineApp({ name: 'shop', defaults, deps: { cache: pause }, setup: pause })
      await using _ = await testApp(app, { nodes: 1, logger, strict: 'warnings' })
      expect(warnings).toEqual([])
    })

    it('serves a watch that setup opens and does not await', async () => {
      const config = entity('config', {
        state: { limit: 1 },
        methods: { raise: (self) => void self.state.limit++ },
        queries: { limit: (self) => self.state.limit },
      })
      const seen: Record<string, number> = {}
      const app = defineApp({
        name: 'shop',
        defaults,
        entities: { config },
        setup({ client, name }) {
          void (async () => {
            for await (const limit of client.config.watch('main').limit()) {
              seen[name] = limit
              if (limit === 2) break
            }
          })()
        },
      })
      await using t = await testApp(app)
      await t.client.config('main').raise()
      await t.clock.advance('5s')
      expect(seen).toEqual({ a: 2, b: 2, c: 2 })
    })
  })

  it('confirms an update that changes nothing, on each node', async () => {
    await using t = await testApp(defineApp({ name: 'shop', defaults }))
    const options = { consistency: writeAll({ timeoutMs: 100 }) }
    for (const { data } of t.nodes) {
      const reply = data.update(Tags, (tags) => tags.has('new') || tags.add('new'), options)
      expect((await t.run(reply)).type).toBe('UpdateSuccess')
    }
  })

  describe('at its stop', () => {
    it.each([
      [1, 'before-actor-system-terminate'],
      [3, 'cluster-exiting'],
    ] as const)('serves each level on one of %i nodes, in a task of %s', async (nodes, phase) => {
      const { logger, warnings } = recorder()
      await using t = await testApp(defineApp({ name: 'shop', defaults }), { nodes, logger })
      const [leaver, ...others] = t.nodes
      const { data, system } = leaver
      let replies: string[] = []
      system.coordinatedShutdown.addTask(phase, 'flush', async () => {
        replies = await useEachLevel(data)
      })
      await leaver.leave()
      await t.clock.advance('3s')
      expect(replies).toEqual(SUCCESSES)
      for (const other of others) expect(other.data.read(Views)?.value).toBe(3)
      expect(warnings).toEqual([])
    })

    it("stores the durable writes of an actor's PostStop on the last node", async () => {
      let replies: Promise<string[]> | undefined
      const flusher = actor('flusher', ({ data }) =>
        Behaviors.receiveSignal(({ type }) => {
          if (type === 'PostStop') replies ??= useEachLevel(data)
          return Behaviors.same
        }),
      )
      const app = defineApp({ name: 'shop', defaults, actors: [flusher], durableKeys: ['views'] })
      await using t = await testApp(app, { nodes: 1 })
      await t.nodes[0].leave()
      await t.nodes[0].restart()
      expect(await replies).toEqual(SUCCESSES)
      expect(t.nodes[0].data.read(Views)?.value).toBe(3)
    })

    it('disposes a dependency once, after the tasks of cluster-shutdown', async () => {
      const events: string[] = []
      function pool({ system }: NodeContext) {
        system.coordinatedShutdown.addTask(
          'cluster-shutdown',
          'log',
          () => void events.push('task'),
        )
        return { [Symbol.dispose]: () => void events.push('disposed') }
      }
      await using t = await testApp(defineApp({ name: 'shop', defaults, deps: { pool } }))
      await t.nodes[0].leave()
      expect(events).toEqual(['task', 'disposed'])
    })

    it('logs no warning when nodes that grant stock leave together', async () => {
      const { logger, warnings } = recorder()
      const Stock = BoundedCounterKey.create('stock')
      const setup = ({ data }: NodeContext) => void grantOnDemand(data, Stock)
      await using t = await testApp(defineApp({ name: 'shop', defaults, setup }), { logger })
      await t.run(t.nodes[2].data.update(Stock, (stock) => stock.increment(100), all))
      await Promise.all(t.nodes.map((node) => node.leave()))
      expect(warnings).toEqual([])
    })
  })

  describe('with a fold', () => {
    type List = readonly string[]
    type Fold = { initial: List; add(list: List, tag: string): List }

    /** Returns the fold's result after three additions and a removal, in a strict test. */
    async function resultOf(fold: Fold, logger: Logger) {
      await using t = await testApp(defineApp({ name: 'shop', defaults }), {
        nodes: 1,
        logger,
        strict: 'warnings',
      })
      const [{ data }] = t.nodes
      const Folded = Derive.fold(Tags, fold)
      data.subscribe(Folded, () => {})
      for (const tag of ['a', 'b', 'c']) {
        await data.update(Tags, (tags) => tags.add(tag))
        await t.clock.advance(10)
      }
      await data.update(Tags, (tags) => tags.remove('b'))
      const result = data.read(Folded)?.value
      expect(t.errors).toEqual([])
      return result
    }

    it('logs nothing if the fold returns a frozen or an unchanged accumulator', async () => {
      const { logger, warnings } = recorder()
      const add = (list: List, tag: string) => (tag === 'a' ? list : Object.freeze([...list, tag]))
      expect(await resultOf({ initial: Object.freeze([]), add }, logger)).toEqual(['c'])
      expect(warnings).toEqual([])
    })

    it('passes a strict test if the fold changes its initial value, but has the right result', async () => {
      const add = (list: List, tag: string) => {
        ;(list as string[]).push(tag)
        return [...new Set(list)]
      }
      expect(await resultOf({ initial: [], add }, recorder().logger)).toEqual(['a', 'c'])
    })
  })
})
