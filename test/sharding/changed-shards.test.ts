/** Remembered entities and daemon workers, when their assignment to shards changes. */
import { CapturedLogs } from '@troupe/testkit'
import { defineApp, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { ORSetKey, writeAll } from 'troupe/replicator'
import { EntityType, ShardedDaemonProcess } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

const IDS = Array.from({ length: 20 }, (_, i) => `customer${i % 5}:${i}`).toSorted()
const byCustomer = { shardBy: (id: string) => id.split(':')[0]! }

async function feeds(seed = 1, nodes = 3) {
  const instances = new Set<{ id: string; at: number; isRunning(): boolean }>()
  const running = () =>
    [...instances]
      .filter((each) => each.isRunning())
      .map(({ id }) => id)
      .toSorted()
  const release = (options = {}, settings = {}) => {
    const type = EntityType.create<{ type: 'Cancel' }>(
      'feed',
      (entity) =>
        Behaviors.setup(({ system }) => {
          const instance = { id: entity.id, at: Date.now(), isRunning: () => !crashed.has(system) }
          instances.add(instance)
          return Behaviors.receive(
            () => {
              entity.passivate()
              return Behaviors.same
            },
            () => {
              instances.delete(instance)
              return Behaviors.unhandled
            },
          )
        }),
      options,
    )
    return defineApp({
      name: 'feeds',
      entities: { feed: { type, rememberEntities: true, settings: { shards: 8, ...settings } } },
    })
  }
  const crashed = new Set<unknown>()
  const app = release()
  const t = await testApp(app, { seed, nodes, arbiter: true, logger: new CapturedLogs().logger })
  const ref = (id: string) => refOf(t.nodes[0], app.entities.feed.type, id)
  const startAll = () => t.run(Promise.all(IDS.map((id) => ref(id).start({ timeoutMs: 20_000 }))))
  await startAll()
  return {
    t,
    ref,
    startAll,
    running,
    release,
    instances,
    crashed,
    async restartWith(...args: Parameters<typeof release>) {
      await Promise.all(t.nodes.map((node) => node.leave()))
      await t.deploy(release(...args))
    },
    async settled() {
      await t.clock.advance('30s')
      return running()
    },
    [Symbol.asyncDispose]: () => t.stop(),
  }
}

it.each([1, 2, 3, 4, 5, 6])(
  'each remembered entity runs exactly once after the shardBy or `spread` option is changed and a node crashes (seed %d)',
  async (seed) => {
    await using f = await feeds(seed)
    const { t } = f
    t.always('no entity runs twice', () => new Set(f.running()).size === f.running().length)
    await f.restartWith(seed % 2 === 0 ? byCustomer : { spread: 'Kafka' })
    const victim = t.nodes[seed % 3]!
    f.crashed.add(victim.system)
    await victim.restart()
    expect(await f.settled()).toEqual(IDS)
    await f.startAll()
    for (const id of IDS.slice(10)) f.ref(id).tell({ type: 'Cancel' })
    await t.clock.advance('5s')
    await f.restartWith()
    expect(await f.settled()).toEqual(IDS.slice(0, 10))
  },
)

it('a remembered entity whose id is stored under two shards runs only once, and is not restarted after it has passivated itself', async () => {
  await using f = await feeds()
  const key = ORSetKey.create<string>('shard-feed|8|3')
  const { data } = f.t.nodes[0]
  const own = data.read(key)?.size ?? 0
  await f.t.run(
    data.update(key, (set) => IDS.forEach((id) => set.add(id)), {
      consistency: writeAll({ timeoutMs: 1_000 }),
    }),
  )
  expect(await f.settled()).toEqual(IDS)
  for (const id of IDS.slice(10)) f.ref(id).tell({ type: 'Cancel' })
  await f.t.clock.advance('5s')
  await f.restartWith()
  expect(await f.settled()).toEqual(IDS.slice(0, 10))
  expect(f.t.nodes[0].data.read(key)?.size).toBeLessThanOrEqual(own)
})

it('each remembered entity runs exactly once after a rolling deploy that changes shardBy', async () => {
  await using f = await feeds()
  await f.t.deploy(f.release(byCustomer))
  expect(await f.settled()).toEqual(IDS)
})

it('no remembered entity is lost when shardBy throws while the entities are loaded', async () => {
  await using f = await feeds()
  await f.restartWith({
    shardBy: (): string => {
      throw new Error('no customers yet')
    },
  })
  expect(await f.settled()).toEqual(IDS)
  await f.restartWith(byCustomer)
  expect(await f.settled()).toEqual(IDS)
})

it.each([2, 14])(
  'remembered entities restart at the rate set by startsPerSecond: %d',
  async (startsPerSecond) => {
    await using f = await feeds(1, 1)
    await f.restartWith({}, { startsPerSecond })
    expect(await f.settled()).toEqual(IDS)
    const times = [...f.instances].map(({ at }) => at)
    expect(
      times.filter((at) => at > times.at(-1)! - 1_050 && at < times.at(-1)! - 50),
    ).toHaveLength(startsPerSecond)
  },
)

it.each([0, 1_500, 4_000])(
  'ShardedDaemonProcess.rescale replaces the old workers even if they take %d ms to stop',
  async (stopMs) => {
    const running = new Set<string>()
    let readers!: ShardedDaemonProcess
    const app = defineApp({
      name: 'readers',
      setup({ system }) {
        readers = ShardedDaemonProcess.init(system, {
          name: 'reader',
          count: 3,
          stopMessage: { type: 'Flush' },
          behavior({ index, count }) {
            running.add(`${index}/${count}`)
            return Behaviors.receive(async () => {
              await new Promise((resolve) => setTimeout(resolve, stopMs))
              running.delete(`${index}/${count}`)
              return Behaviors.stopped
            })
          },
        })
      },
    })
    await using t = await testApp(app, { arbiter: true })
    await t.clock.advance('15s')
    await t.run(readers.rescale(2, { timeoutMs: 3_000 }))
    await t.clock.advance('15s')
    expect([...running].toSorted()).toEqual(['0/2', '1/2'])
  },
)
