import { type AppNode, defineApp, entity, type Entity, type Self } from 'troupe'
import { memoryStore, type PersistenceStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { listWork } from '../../../packages/troupe/src/node/work-reader.ts'
import { all, until } from './conformance/backend.ts'
import { ids } from './conformance/indexes.ts'
import { complaints, range, watchedStore } from './watched-store.ts'

interface Item {
  price: number
}

const methods = {
  set: (self: Self<Item>, price: number) => void (self.state.price = price),
  later: (self: Self<Item>) => self.remind('tick', '1h'),
}
const base = { state: { price: 0 }, methods, reminders: { tick() {} } }
const byPrice = ({ price }: Item): [number] => [price]
let nodes: RunningNode[] = []
const setup = (node: AppNode<unknown>) => void nodes.push(node as RunningNode)
const indexed = defineApp({
  name: 'items',
  entities: { item: entity('item', { ...base, indexes: { byPrice } }) },
  setup,
})
/** Another release of the same app. */
const appOf = (item: Entity) =>
  defineApp({ ...indexed, entities: { item } as typeof indexed.entities })
const plain = appOf(entity('item', base))
const incomplete = (why: string) => ({
  code: 'INDEX_INCOMPLETE',
  message: expect.stringContaining(why),
})
const activeEntities = () =>
  nodes.reduce((sum, { shards }) => sum + (shards.get('item')?.state.entities ?? 0), 0)
const isComplete = () =>
  nodes.some(({ filler }) => [...filler.indexes.values()].every((index) => !index.problem))

/** A store whose item `i` has the price `i + 1`. */
async function storeWith(count: number, app: typeof plain = plain, store = memoryStore()) {
  await using t = await testApp(app, { store, nodes: 1 })
  await Promise.all(range(count).map((i) => t.client.item(`${i}`).set(i + 1)))
  nodes = []
  return store
}

describe('a new index', () => {
  it(
    'is backfilled completely despite a leader crash and concurrent changes',
    { tags: 'long' },
    async () => {
      const store = await storeWith(1_200)
      const write = store.write.bind(store)
      let [writes, activeMax] = [0, 0]
      let open: (() => void) | undefined
      const gate = new Promise<void>((resolve) => (open = resolve))
      store.write = async (change) => {
        if (writes % 25 === 0) activeMax = Math.max(activeMax, activeEntities())
        if (++writes > 300) await gate
        return await write(change)
      }
      await using t = await testApp(indexed, { store })
      await until(t, () => writes > 300)
      const leader = t.nodes.find(({ cluster }) => cluster.state.leader?.uid === cluster.self.uid)
      nodes = nodes.filter(({ name }) => name !== leader?.name)
      leader?.crash()
      open?.()
      await Promise.all(['0', '999', 'new'].map((id) => t.client.item(id).set(-1)))
      await until(t, isComplete)

      const found = await all(t.client.item.find('byPrice'))
      expect(found.slice(0, 4).map(({ id }) => id)).toEqual(['0', '999', 'new', '1'])
      expect(found).toHaveLength(1_201)
      expect(activeMax).toBeLessThan(200)
      await t.clock.advance('1s')
      expect(activeEntities()).toBe(3)
      await ids(t.client.item.find('byPrice'))
      expect(activeEntities()).toBe(3)
    },
  )

  it('stays incomplete until every member declares it', { tags: 'long' }, async () => {
    const app = { ...plain }
    await using t = await testApp(app, { store: await storeWith(3), nodes: 2 })
    const deploy = async (i: 0 | 1, release: object) => {
      Object.assign(app, release)
      await t.nodes[i].leave()
      await t.nodes[i].restart()
      await t.clock.advance('5s')
    }
    const find = () => ids(t.nodes[0].client.item.find('byPrice'))
    await deploy(0, indexed)
    const { address } = t.nodes[1].cluster.self
    await expect(find()).rejects.toMatchObject(
      incomplete(`still starting or on another release: ${address}. Wait, or finish the deploy`),
    )
    await deploy(1, indexed)
    expect(await find()).toEqual(['0', '1', '2'])

    await deploy(1, plain)
    expect(await find()).toEqual(['0', '1', '2'])
    await t.clock.advance('1m')
    await Promise.all(range(20).map((i) => t.client.item(`${i}`).set(-i)))
    await expect(find()).rejects.toMatchObject({ code: 'INDEX_INCOMPLETE' })
    await deploy(1, indexed)
    expect(await find()).toEqual(range(20).map(String).toReversed())
  })

  it.each([
    [undefined, /is undefined.*under defaults$/],
    [null, /or a Temporal.Instant$/],
  ])(
    'rejects an invalid key part with INVALID_KEY, and suggests the `defaults` option only for undefined (key part: %s)',
    async (part, message) => {
      await using t = await testApp(indexed, { nodes: 1 })
      await expect(t.client.item('a').set(part as never)).rejects.toMatchObject({
        code: 'INVALID_KEY',
        message: expect.stringMatching(message),
      })
    },
  )

  it('stores the default value of an indexed field, so that state and index still agree after the default changes', async () => {
    const store = await storeWith(1)
    for (const size of [99, 1]) {
      const item = entity('item', {
        state: { price: 0, size: 0 },
        defaults: { size },
        indexes: { bySize: (state) => [state.size] },
        methods: {},
      })
      await using t = await testApp(defineApp({ name: 'items', entities: { item } }), {
        store,
        nodes: 1,
      })
      expect(await all(t.client.item.find('bySize', [99]))).toMatchObject([{ state: { size: 99 } }])
    }
  })

  it(
    'makes find() fail with the IDs of entities that cannot be indexed or loaded, until those entities are fixed or purged',
    { tags: 'long' },
    async () => {
      const store = await storeWith(3)
      const bytes = Buffer.from('damaged')
      const write = { epoch: 0, after: 0, events: [], forgetUpTo: 0, tags: ['item'] }
      await store.write({ ...write, id: 'item|damaged', state: { bytes, version: 1 } })
      const picky = appOf(
        entity('item', {
          ...base,
          indexes: { byPrice: ({ price }) => [price === 2 ? NaN : price] },
        }),
      )
      const { logger, phrases } = complaints()
      await using t = await testApp(picky, { store, logger })
      const find = () => ids(t.client.item.find('byPrice'))
      await expect(find()).rejects.toMatchObject(
        incomplete('"1": part 1 of the entry in index byPrice'),
      )
      await expect(find()).rejects.toMatchObject(incomplete('"damaged": the stored state'))
      expect(phrases).toContain(
        'entity cannot be indexed; find refuses until it is fixed or purged',
      )
      expect((await t.inspect('item', '1')).indexes).toEqual([
        { name: 'byPrice', error: expect.stringContaining('NaN') },
      ])

      await t.client.item('1').later()
      await t.run(nodes[0]!.repair({ action: 'Purge', type: 'item', id: 'damaged', generation: 0 }))
      await t.clock.advance('1m')
      await expect(find()).rejects.toMatchObject(incomplete('1 entity could not be indexed'))
      await t.client.item('1').set(9)
      await t.clock.advance('1m')
      expect(await find()).toEqual(['0', '2', '1'])
    },
  )
})

it("an index backfill reports a problem if an entity's node does not declare the index or the store refuses the write", async () => {
  const store = await storeWith(1)
  const other = appOf(entity('item', { ...base, indexes: { other: byPrice } }))
  {
    await using t = await testApp(other, { store, nodes: 1 })
    expect(await t.run(nodes[0]!.filler.visit('item|byPrice@1', 'item|0'))).toContain('not declare')
  }
  const write = store.write.bind(store)
  store.write = () => Promise.resolve({ type: 'Refused', reason: 'the disk is full' })
  await using t = await testApp(indexed, { store, nodes: 1 })
  const find = () => ids(t.client.item.find('byPrice'))
  await expect(find()).rejects.toMatchObject(incomplete('the disk is full'))
  store.write = write
  await t.clock.advance('1m')
  expect(await find()).toEqual(['0'])
})

describe('find() on an entity type with a migrate function', () => {
  const migrating = (migrate: (old: Item) => Item) =>
    appOf(entity('item', { ...base, indexes: { byPrice }, version: 2, migrate: migrate as never }))
  const prices = async (app: typeof indexed, store: PersistenceStore, from?: number) => {
    await using t = await testApp(app, { store, nodes: 1 })
    return (await all(t.client.item.find('byPrice', [], { from }))).map(({ state }) => state.price)
  }

  it('returns the migrated states in index order, and the original states after a rollback to the previous release', async () => {
    const store = await storeWith(3, indexed)
    expect(await prices(indexed, store)).toEqual([1, 2, 3])
    const negated = migrating(({ price }) => ({ price: -price }))
    expect(await prices(negated, store, -2)).toEqual([-2, -1])
    expect(await prices(indexed, store)).toEqual([1, 2, 3])
  })

  it('returns stable, sorted results when migrate is not deterministic', async () => {
    const store = await storeWith(3)
    let next = 100
    const random = migrating(() => ({ price: next-- }))
    const found = await prices(random, store)
    expect(found).toEqual(found.toSorted((a, b) => a - b))
    expect(await prices(random, store)).toEqual(found)
  })
})

it("dropping an entity's reminder leaves its index entry in place, but purging an entity erases the entry", async () => {
  const store = await storeWith(2, indexed)
  await using t = await testApp(indexed, { store, nodes: 1 })
  const node = nodes[0] as RunningNode
  await t.client.item('0').later()
  const before = await t.run(store.stateIndexes!.rounds())
  const { work } = await t.run(listWork(node, { isFailing: false }))
  await t.run(node.repair({ action: 'Drop', type: 'item', id: '0', workId: work[0]!.workId }))
  await t.run(node.repair({ action: 'Purge', type: 'item', id: '1', generation: 0 }))

  expect(await store.stateIndexes?.rounds()).toEqual(before)
  expect(before).toMatchObject([{ isComplete: true }])
  expect(await ids(t.client.item.find('byPrice'))).toEqual(['0'])
})

it("find() works inside the app's setup() when the store is new", async () => {
  let found: unknown
  const app = defineApp({
    name: 'items',
    entities: indexed.entities,
    setup: async ({ client }) => void (found = await ids(client.item.find('byPrice'))),
  })
  await (await testApp(app, { nodes: 1 })).stop()
  expect(found).toEqual([])
})

it("find() inside the app's setup() fails with INDEX_INCOMPLETE if the index still needs a backfill", async () => {
  const app = defineApp({
    name: 'items',
    entities: indexed.entities,
    setup: async ({ client }) => void (await ids(client.item.find('byPrice'))),
  })
  await expect(testApp(app, { store: await storeWith(1) })).rejects.toMatchObject(
    incomplete('only after setup'),
  )
})

it('find() rejects an unknown index, an invalid key or an invalid option with a specific error code', async () => {
  await using t = await testApp(indexed, { nodes: 1 })
  const find = t.client.item.find.bind(undefined) as (...args: unknown[]) => AsyncIterable<never>
  for (const [code, ...args] of [
    ['UNKNOWN_INDEX', 'constructor'],
    ['INVALID_KEY', 'byPrice', 5],
    ['INVALID_KEY', 'byPrice', [undefined]],
    ['INVALID_KEY', 'byPrice', [], { from: NaN }],
    ['INVALID_KEY', 'byPrice', [], { to: 'x'.repeat(901) }],
    ['INVALID_SETTING', 'byPrice', [], { limit: -1 }],
    ['INVALID_SETTING', 'byPrice', [], { reverse: 1 }],
    ['INVALID_SETTING', 'byPrice', [], { before: 1 }],
  ])
    await expect(all(find(...args)), JSON.stringify(args)).rejects.toMatchObject({ code })
  t.store.fail()
  await expect(all(find('byPrice'))).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
})

it('while the store is down, list() fails with STORE_UNAVAILABLE at first and later with CIRCUIT_OPEN', async () => {
  await using t = await testApp(
    defineApp({ name: 'shop', entities: { item: entity('item', base) } }),
  )
  t.store.fail()
  const list = () => all(t.client.item.list())
  await expect(list()).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
    message: expect.stringContaining('store failure injected'),
    cause: { message: 'store failure injected by the test' },
  })
  const codes = new Set<string>()
  for (let i = 0; i < 20; i++) await list().catch(({ code }) => codes.add(code))
  expect([...codes]).toEqual(['STORE_UNAVAILABLE', 'CIRCUIT_OPEN'])
})

it('an index definition is rejected if it is not a function, or if the store does not support indexes', async () => {
  expect(() => entity('item', { ...base, indexes: { byPrice: 'price' as never } })).toThrow(
    'indexes must be up to 32 functions',
  )
  await expect(testApp(indexed, { store: watchedStore().store })).rejects.toThrow(
    'declares indexes.byPrice, and the store watched has no `stateIndexes`',
  )
})
