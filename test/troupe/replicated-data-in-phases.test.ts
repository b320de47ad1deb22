import { actor, defineApp, entity, type NodeContext } from 'troupe'
import { Behaviors, type Logger } from 'troupe/actor'
import {
  BoundedCounterKey,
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

describe('a node that starts', () => {
  it('confirms writeAll in the setup of a single node, and reads the stored value after a restart', async () => {
    const seen: unknown[] = []
    async function setup({ data }: NodeContext) {
      const written = await data.update(Views, (views) => views.increment(), all)
      const read = await data.get(Views, { consistency: readAll(wait) })
      seen.push(written.type, read.type === 'GetSuccess' && read.value.value)
    }
    const app = defineApp({ name: 'shop', durableKeys: ['views'], setup })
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
    await using t = await testApp(defineApp({ name: 'shop', setup }), { nodes: 1 })
    expect(t.nodes[0].data.read(Views)?.value).toBe(12_000)
  })

  it('logs no warning for a slow factory and a slow setup', async () => {
    const { logger, warnings } = recorder()
    const pause = () => new Promise((resolve) => setTimeout(resolve, 12_000))
    const app = defineApp({ name: 'shop', deps: { cache: pause }, setup: pause })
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
  await using t = await testApp(defineApp({ name: 'shop' }))
  const options = { consistency: writeAll({ timeoutMs: 100 }) }
  for (const { data } of t.nodes) {
    const reply = data.update(Tags, (tags) => tags.has('new') || tags.add('new'), options)
    expect((await t.run(reply)).type).toBe('UpdateSuccess')
  }
})

describe('a node that stops', () => {
  it.each([
    [1, 'before-actor-system-terminate'],
    [3, 'cluster-exiting'],
  ] as const)('serves each level on one of %i nodes, in a task of %s', async (nodes, phase) => {
    const { logger, warnings } = recorder()
    await using t = await testApp(defineApp({ name: 'shop' }), { nodes, logger })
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
    const app = defineApp({ name: 'shop', actors: [flusher], durableKeys: ['views'] })
    await using t = await testApp(app, { nodes: 1 })
    await t.nodes[0].leave()
    await t.nodes[0].restart()
    expect(await replies).toEqual(SUCCESSES)
    expect(t.nodes[0].data.read(Views)?.value).toBe(3)
  })

  it('logs no warning when nodes that grant stock leave together', async () => {
    const { logger, warnings } = recorder()
    const Stock = BoundedCounterKey.create('stock')
    const setup = ({ data }: NodeContext) => void grantOnDemand(data, Stock)
    await using t = await testApp(defineApp({ name: 'shop', setup }), { logger })
    await t.run(t.nodes[2].data.update(Stock, (stock) => stock.increment(100), all))
    await Promise.all(t.nodes.map((node) => node.leave()))
    expect(warnings).toEqual([])
  })
})
