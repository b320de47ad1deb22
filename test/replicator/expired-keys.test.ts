import { encodeState, HybridClock, mergeState, ORSet } from 'troupe/crdt'
import {
  BoundedCounterKey,
  DistributedData,
  type DurableStore,
  GCounterKey,
  grantOnDemand,
  LWWRegisterKey,
  ORSetKey,
  type ReplicatorSettings,
  writeAll,
} from 'troupe/replicator'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it, onTestFinished } from 'vitest'

const Stock = BoundedCounterKey.create('stock')
const Rules = LWWRegisterKey.create<string>('rules')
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

it('an expired ORSet can be restored by merging its saved state', async () => {
  const Cart = ORSetKey.create<string>('cart')
  const { t, data } = await cluster({ expireAfterMs: { cart: 10_000 } })
  let saved: Uint8Array = new Uint8Array()
  await t.run(data(0).update(Cart, (cart) => (cart.add('tea'), (saved = encodeState(cart)))))
  await t.clock.advance('40s')
  expect([...data(1).keys()]).not.toContain('cart')

  await t.run(data(0).update(Cart, (cart) => (mergeState(cart, saved), cart.add('milk')), all))
  expect([...data(1).read(Cart)!.values()].toSorted()).toEqual(['milk', 'tea'])
  await t.run(data(1).update(Cart, (cart) => cart.remove('tea'), all))
  const copy = ORSet.create<string>(new HybridClock('archive', { wallMs: () => 0 }))
  await t.run(data(0).update(Cart, (cart) => mergeState(copy, encodeState(cart))))
  expect([...copy.values()]).toEqual(['milk'])
})

it('a durable counter that has expired counts from 0 again, and keeps the new count across restarts', async () => {
  const Hits = GCounterKey.create('hits')
  const { t, data } = await cluster({ expireAfterMs: { hits: 20_000 } })
  await t.run(data(0).update(Hits, (hits) => hits.increment(50), all))
  await t.clock.advance('50s')
  const seen = []
  for (const i of [0, 1, 0]) {
    await t.run(data(i).update(Hits, (hits) => hits.increment(1), all))
    await t.nodes[i]!.restart()
    await t.run(data(i).whenComplete({ timeoutMs: 30_000 }))
    seen.push(data(i).read(Hits)?.value)
  }

  expect(seen).toEqual([1, 2, 3])
})

it('subscribing before the durable store has loaded does not bring an expired key back', async () => {
  const expireAfterMs = { rules: 10_000, stock: 10_000 }
  const { t, data } = await cluster({ expireAfterMs }, (each) => {
    each.subscribe(Rules, () => {})
    each.subscribe(Rules, () => void each.read(Rules))
    grantOnDemand(each, Stock)
    const grant = () => void each.update(Stock, (stock) => stock.grant())
    each.subscribe(Stock, grant)
  })
  await t.run(data(0).update(Stock, (stock) => stock.increment(10), all))
  await t.run(data(0).update(Rules, (rules) => rules.set('old'), all))
  await t.nodes[1]!.stop()
  await t.clock.advance('40s')
  expect([...data(0).keys()]).toEqual([])

  t.network.partition(['a'], ['b'])
  await t.nodes[1]!.restart()
  await t.clock.advance('12s')
  t.network.heal()
  await t.run(data(1).whenComplete({ timeoutMs: 30_000 }))
  await t.clock.advance('2s')

  expect([...data(0).keys()]).toEqual([])
})
