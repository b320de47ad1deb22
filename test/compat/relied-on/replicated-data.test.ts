// Programs of release 0.5.0. Each passes there too, and uses only what that release has.
import { actor, defineApp } from 'troupe'
import { Behaviors, type Logger, SupervisorStrategy } from 'troupe/actor'
import { encodeState, HybridClock, mergeState, ORSet } from 'troupe/crdt'
import {
  BoundedCounterKey,
  decrementOnDemand,
  DistributedData,
  type DurableStore,
  GCounterKey,
  grantOnDemand,
  LWWRegisterKey,
  ORSetKey,
  Replicate,
  type ReplicatorSettings,
  writeAll,
} from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it, onTestFinished } from 'vitest'

const Stock = BoundedCounterKey.create('stock')
const Rules = LWWRegisterKey.create<string>('rules')
const logger: Logger = {
  trace() {},
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => logger,
}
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

it.each([
  ['the default', undefined],
  ['a custom backoff', SupervisorStrategy.restartWithBackoff({ minMs: 50, maxMs: 500 })],
])(
  'a subscriber that throws on a replicated value receives the value again after recovering (supervision: %s)',
  async (_, strategy) => {
    let [isDown, applied] = [true, '']
    const Pricer = actor<{ value: { value?: string } }>('pricer', ({ data }) => {
      const pricer = Behaviors.setup<{ value: { value?: string } }>(({ self }) => {
        data.replicator.tell(Replicate.subscribe(Rules, self as never))
        return Behaviors.receive(({ value }) => {
          if (isDown) throw new Error('the price service is down')
          applied = value.value ?? ''
          return Behaviors.same
        })
      })
      return strategy ? Behaviors.supervise(pricer).onFailure(strategy) : pricer
    })
    const app = defineApp({ name: 'shop', entities: {}, actors: [Pricer] })
    const t = await testApp(app, { nodes: 1, strict: false, logger })
    onTestFinished(() => t.stop())
    await t.run(t.nodes[0].data.update(Rules, (rules) => rules.set('sale')))
    await t.clock.advance('25s')
    isDown = false
    await t.clock.advance(strategy ? '1s' : '7s')

    expect(applied).toBe('sale')
  },
)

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
