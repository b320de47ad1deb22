import { defineApp, entity, type Self } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import {
  audited,
  countLarge,
  type Order,
  orderAbove,
  ordersAbove,
  placeOrders,
} from './audited-orders.ts'
import { complaints, range } from './watched-store.ts'

const [v1, v2] = [ordersAbove(90), ordersAbove(80)]
const methods = { place: (self: Self<Order>, cents: number) => void (self.state.cents = cents) }
const base = { state: { cents: 0 }, methods }
const appOf = (order: unknown) => defineApp({ ...v1, entities: { order } as typeof v1.entities })

async function started(app = v1, options: Parameters<typeof testApp>[1] = {}) {
  const t = await testApp(app, { nodes: 2, ...options })
  await placeOrders(t.client, 100)
  await t.clock.advance('5s')
  return t
}

describe('the audit', () => {
  it('makes find and list follow a changed helper and its rollback, and writes only what differs', async () => {
    const lines: unknown[] = []
    const info = (fields: unknown, phrase: string) =>
      void (phrase === 'indexes and tags audited' && lines.push(fields))
    const logger = { ...complaints().logger, info, child: () => logger }
    await using t = await started(v1, { logger })
    const seen = [await countLarge(t.client)]
    for (const next of [v2, v1]) {
      await t.deploy(next)
      await t.clock.advance('5s')
      seen.push(await countLarge(t.client))
      expect([audited(t.nodes, 'renewed_total'), audited(t.nodes, 'pending')]).toEqual([10, 0])
    }
    expect(seen.flat()).toEqual([10, 10, 20, 20, 10, 10])
    const line = { entity: 'order', renewed: 10, skipped: 0 }
    expect(lines).toEqual([line, line])
    expect(t.timeline('order').filter(({ kind }) => kind !== 'call')).toEqual([])
  })

  it('reads nothing after nodes with the same code have restarted one by one', async () => {
    await using t = await started(v1, { nodes: 3 })
    for (const node of t.nodes) {
      await node.restart()
      await t.clock.advance('40s')
    }
    expect([audited(t.nodes, 'checked_total'), audited(t.nodes, 'pending')]).toEqual([0, 0])
  })

  it('rests during a long canary, and renews what the canary wrote after it has gone', async () => {
    await using t = await started()
    await t.deploy(v2, { nodes: ['b'] })
    await Promise.all(range(100).map((i) => t.client.order(`o${i}`).place(100 - i)))
    await t.clock.advance('10s')
    const [checked, large] = [audited(t.nodes, 'checked_total'), await countLarge(t.client)]
    expect(large[0]).toBeGreaterThan(10)
    await t.clock.advance('24h')
    expect([audited(t.nodes, 'checked_total'), await countLarge(t.client)]).toEqual([
      checked,
      large,
    ])
    await t.deploy(v1)
    await t.clock.advance('5s')
    expect(await countLarge(t.client)).toEqual([10, 10])
  })

  it('runs on a node with the role of the type, although an older node has other code', async () => {
    const [before, after] = [90, 80].map((n) => appOf({ type: orderAbove(n), role: 'worker' }))
    await using t = await started(before, { roles: { worker: ['b'] } })
    await t.deploy(after!, { nodes: ['b'] })
    await t.clock.advance('5s')
    expect(await countLarge(t.client)).toEqual([20, 20])
    expect(audited([t.nodes[0]], 'checked_total')).toBe(0)
  })

  it('renews the tags of a migrated state without storing it, so that a rollback can read it', async () => {
    await using t = await started()
    const migrate = ({ cents }: Order) => ({ cents: 2 * cents })
    const tags = ({ cents }: Order) => (cents > 90 ? ['large'] : [])
    await t.deploy(appOf(entity('order', { ...base, version: 2, migrate, tags })))
    await t.clock.advance('5s')
    expect(await Array.fromAsync(t.client.order.list({ tag: 'large' }))).toHaveLength(55)
    await t.deploy(v1)
    await t.clock.advance('5s')
    expect(await countLarge(t.client)).toEqual([10, 10])
    expect((await t.inspect('order', 'o50')).state).toEqual({ cents: 51 })
  })

  it('tags the entities by a newly filled field', async () => {
    await using t = await started(appOf(entity('order', base)))
    const state = { cents: 0, size: 'large' }
    await t.deploy(appOf(entity('order', { state, methods: {}, tags: ({ size }) => [size] })))
    await t.clock.advance('5s')
    expect(await Array.fromAsync(t.client.order.list({ tag: 'large' }))).toHaveLength(100)
  })

  it('counts and passes an entity whose function throws', async () => {
    await using t = await started()
    const large = ({ cents }: Order) => {
      if (cents === 1) throw new Error('no')
      return cents > 80 ? ([cents] as const) : undefined
    }
    await t.deploy(appOf(entity('order', { ...base, indexes: { large } })))
    await t.clock.advance('5s')
    expect(await countLarge(t.client)).toEqual([20, 0])
    expect([audited(t.nodes, 'skipped_total'), audited(t.nodes, 'pending')]).toEqual([1, 0])
  })

  it('reads large states one at a time', async () => {
    const store = memoryStore()
    const peek = store.peek!.bind(store)
    /** The audit reads a large state twice: the first read shows its size. */
    const isSized = new Set<string>()
    let [reading, most] = [0, 0]
    store.peek = async (id) => {
      const isSecond = isSized.delete(id) || !isSized.add(id)
      most = Math.max(most, (reading += Number(isSecond)))
      await new Promise((resolve) => setTimeout(resolve, 1))
      reading -= Number(isSecond)
      return await peek(id)
    }
    const release = (tag: string) =>
      appOf(entity('order', { ...base, state: { cents: 0, text }, tags: () => [tag] }))
    const text = 'x'.repeat(40_000)
    await using t = await started(release('small'), { nodes: 1, store })
    await t.deploy(release('large'))
    await t.clock.advance('10s')
    expect(await Array.fromAsync(t.client.order.list({ tag: 'large' }))).toHaveLength(100)
    expect(most).toBe(1)
  })

  it('completes without a complaint on a store that rejects the id of its record', async () => {
    const inner = memoryStore()
    const store = withMethods(inner, {
      load: (id, ...rest) =>
        id.startsWith('$troupe|audit')
          ? Promise.reject(new Error('bad id'))
          : inner.load(id, ...rest),
    })
    const { logger, phrases } = complaints()
    await using t = await started(v1, { nodes: 1, store, logger })
    await t.deploy(v2)
    await t.clock.advance('1m')
    expect(await countLarge(t.client)).toEqual([20, 20])
    expect([audited(t.nodes, 'checked_total'), phrases]).toEqual([100, []])
  })
})
