import {
  BoundedCounterKey,
  decrementOnDemand,
  DistributedData,
  type DurableStore,
  grantOnDemand,
  type ReplicatorSettings,
  writeAll,
} from 'troupe/replicator'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it, onTestFinished } from 'vitest'

const Stock = BoundedCounterKey.create('stock')
const all = { consistency: writeAll({ timeoutMs: 3_000 }) }

const storeOn = (records: Map<number, Uint8Array>): DurableStore => ({
  load: async () => new Map(records),
  write: async (changes) =>
    changes.forEach((bytes, id) => (bytes ? records.set(id, bytes) : records.delete(id))),
  close: async () => {},
})

/** Two nodes whose keys are all durable. */
async function cluster(
  settings: Partial<ReplicatorSettings> = {},
  started?: (data: DistributedData, name: string) => unknown,
) {
  const disks: Record<string, Map<number, Uint8Array>> = {}
  const t = await TestCluster.start({
    nodes: 2,
    seedNodes: () => Promise.resolve(['a:2551']),
    start({ name, system }) {
      const durable = { keys: ['*'], store: storeOn((disks[name] ??= new Map())) }
      const data = DistributedData.start(system, { ...settings, durable })
      started?.(data, name)
    },
  })
  onTestFinished(() => t.stop())
  return { t, disks, data: (i: number) => DistributedData.get(t.nodes[i]!.system) }
}

it('grantOnDemand works when it is passed a Proxy that wraps DistributedData', async () => {
  const calls = new Set<string | symbol>()
  const traced = (data: DistributedData) =>
    new Proxy(data, {
      get(target, name) {
        calls.add(name)
        const member = Reflect.get(target, name)
        return typeof member === 'function' ? member.bind(target) : member
      },
    })
  const { t, data } = await cluster()
  const end = grantOnDemand(traced(data(0)), Stock)
  await t.run(data(0).update(Stock, (stock) => stock.increment(10), all))

  expect(await t.run(decrementOnDemand(data(1), Stock, 3, { timeoutMs: 3_000 }))).toBe(true)
  expect(calls).toContain('update')
  end()
})

it("a leaving node's spendable share of a BoundedCounter passes to the youngest node if all nodes use grantOnDemand", async () => {
  const t = await TestCluster.start({
    start: ({ system }) => void grantOnDemand(DistributedData.get(system), Stock),
  })
  onTestFinished(() => t.stop())
  const [a, , c] = t.nodes.map(({ system }) => DistributedData.get(system))
  await t.run(a!.update(Stock, (stock) => stock.increment(10), all))
  await t.nodes[0]!.stop()

  expect(c!.read(Stock)?.rights).toBe(10)
})

it(
  "restoring one node from a backup does not let a BoundedCounter be overspent when the node's up-to-date peer returns",
  { tags: 'long' },
  async () => {
    const { t, disks, data } = await cluster()
    const [a, b] = t.nodes
    let sold = 0
    const sellAll = (i: number) =>
      t.run(
        data(i).update(Stock, (stock) => {
          const { rights } = stock
          if (rights > 0 && stock.decrement(rights)) sold += rights
        }),
      )
    await t.run(data(0).update(Stock, (stock) => stock.increment(10), all))
    await b.stop()
    await t.clock.advance('5s')
    await a.stop()
    const backup = new Map(disks['a'])
    await a.restart()
    await b.restart()
    await t.fastForward('10m')
    for (const i of [0, 1]) await sellAll(i)
    await t.clock.advance('5s')
    await a.stop()
    await b.stop()
    expect(sold).toBe(10)

    disks['a'] = backup
    await a.restart()
    await t.clock.advance('15s')
    expect([data(0).isComplete, data(0).read(Stock)?.value]).toEqual([true, 10])
    await sellAll(0)
    await b.restart()
    await t.fastForward('10m')
    for (const i of [0, 1]) await sellAll(i)

    expect(sold).toBe(10)
  },
)
