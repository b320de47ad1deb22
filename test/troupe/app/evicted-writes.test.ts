import { pino } from 'pino'
import { Behaviors, defineApp, EntityType, refOf, request, type ActorRef } from 'troupe'
import {
  BoundedCounterKey,
  decrementOnDemand,
  DistributedData,
  GCounterKey,
  LWWMapKey,
  ORSetKey,
  ResettableCounterKey,
  writeAll,
  writeMajority,
} from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished } from 'vitest'

const Count = GCounterKey.create('count')
const Score = ResettableCounterKey.create('score')
const Items = LWWMapKey.create<string, string>('items')
const Tags = ORSetKey.create<string>('tags')
const Listed = LWWMapKey.create<string, string>('listed')
const ALL = { consistency: writeAll({ timeoutMs: 2_000 }) }

/** Lists itself while it runs. */
const Listing = EntityType.create<{ type: 'Ping'; replyTo: ActorRef<null> }>('listing', ({ id }) =>
  Behaviors.setup(({ system }) => {
    const data = DistributedData.get(system)
    void data.update(Listed, (listed) => listed.put(id, system.uid))
    return Behaviors.receive(
      ({ replyTo }) => (replyTo.tell(null), Behaviors.same),
      ({ type }) => {
        if (type === 'PostStop') void data.update(Listed, (listed) => void listed.remove(id))
        return Behaviors.same
      },
    )
  }),
)

async function cluster(replicator = {}) {
  const lines: { msg: string; [field: string]: unknown }[] = []
  const logger = pino({ level: 'info' }, { write: (line) => lines.push(JSON.parse(line)) })
  const app = defineApp({
    name: 'shop',
    entities: { listing: Listing },
    settings: {
      replicator: { expireAfterMs: { 'brief/*': 30_000 }, ...replicator },
      sharding: { rebalanceMs: 3_600_000 },
    },
  })
  const t = await testApp(app, { nodes: 3, logger, strict: false })
  onTestFinished(() => t.stop())
  type Node = (typeof t.nodes)[0]
  const [a, b, c] = t.nodes as unknown as [Node, Node, Node]
  return {
    t,
    a,
    b,
    c,
    logged: (text: string) => lines.filter(({ msg }) => msg.includes(text)),
    /** Separates nodes from the others, and by default from the store. */
    cut: (nodes: Node[], fromStore = true) => {
      t.network.partition(nodes)
      if (fromStore) t.store.cutOff(nodes)
    },
    heal: async () => {
      t.network.heal()
      t.store.heal()
      await t.clock.advance('20s')
    },
    add: (node: Node, id: string, options = {}) =>
      Promise.all([
        node.data.update(Count, (count) => count.increment(), options),
        node.data.update(Items, (items) => items.put(id, 'x'), options),
        node.data.update(Tags, (tags) => tags.add(id), options),
      ]),
    /** What each node has, as `COUNT ITEMS TAGS`, without repeats. */
    contents: () => [
      ...new Set(
        t.nodes.map(({ data }) =>
          [
            data.read(Count)?.value,
            [...(data.read(Items)?.keys() ?? [])].sort(),
            [...(data.read(Tags)?.values() ?? [])].sort(),
          ].join(' '),
        ),
      ),
    ],
  }
}

describe('the writes of an evicted node', () => {
  it.each([
    ['with the store', false, '30s'],
    ['without the store', true, '1m'],
  ] as const)('reach the others after a partition %s', async (_, fromStore, length) => {
    const { t, a, c, add, cut, heal, contents, logged } = await cluster()
    const { system } = c
    cut([c], fromStore)
    await Promise.all([add(a, 'a'), add(c, 'c')])
    await t.clock.advance(length)
    await heal()

    expect(system.coordinatedShutdown.isFailure).toBe(true)
    expect(logged('handed over the last')).toMatchObject([{ keys: 3 }])
    expect(contents()).toEqual(['2 a,c a,c'])
    await t.clock.advance('15m')
    expect(contents()).toEqual(['2 a,c a,c'])
  })

  it('include a majority write whose writer was killed', async () => {
    const { t, a, b, add, cut, heal, contents } = await cluster()
    cut([a, b])
    await t.run(add(a, 'a', { consistency: writeMajority() }))
    a.crash()
    await t.clock.advance('40s')
    await heal()
    await a.restart()

    expect(contents()).toEqual(['1 a a'])
  })

  it('include its removals, deletions and resets', async () => {
    const { t, a, c, add, cut, heal, contents } = await cluster()
    const Cart = ORSetKey.create<string>('cart')
    await t.run(Promise.all([add(a, 'old', ALL), add(a, 'kept', ALL)]))
    await t.run(a.data.update(Cart, (cart) => cart.add('tea'), ALL))
    await t.run(a.data.update(Score, (score) => score.increment(1_000), ALL))
    await t.clock.advance('1m')
    cut([c])
    await c.data.update(Items, (items) => void items.remove('old'))
    await c.data.update(Tags, (tags) => void tags.remove('old'))
    await c.data.update(Score, (score) => score.reset())
    await c.data.delete(Cart)
    await a.data.update(Score, (score) => score.increment(1))
    await t.clock.advance('30s')
    await heal()

    expect(contents()).toEqual(['2 kept kept'])
    expect([a.data.read(Cart), a.data.read(Score)?.value]).toEqual([undefined, 1])
  })

  it('include the refunds of the sales that it could not confirm', async () => {
    const { t, a, c, cut, heal } = await cluster()
    const Stock = BoundedCounterKey.create('stock')
    await t.run(c.data.update(Stock, (stock) => stock.increment(10), ALL))
    cut([c], false)
    const sales = [3, 4].map((amount) =>
      decrementOnDemand(c.data, Stock, amount, { timeoutMs: 10_000 }),
    )
    await t.clock.advance('30s')
    await heal()

    expect(a.data.read(Stock)?.value).toBe(10)
    // A call that is still waiting ends with its process.
    expect(await Promise.race([...sales, Promise.resolve(false)])).toBe(false)
  })

  it('wait for the store if the links return first', async () => {
    const { t, c, add, cut, heal, contents } = await cluster()
    cut([c])
    await add(c, 'c')
    await t.clock.advance('30s')
    t.network.heal()
    await t.clock.advance('25s')
    await heal()

    expect(contents()).toEqual(['1 c c'])
  })

  it('reach the others if the node is stopped during the partition, and its store returns', async () => {
    const { t, c, add, cut, contents } = await cluster()
    cut([c])
    await add(c, 'c')
    const left = c.leave()
    await t.clock.advance('25s')
    t.store.heal()
    await t.run(left)
    t.network.heal()
    await c.restart()

    expect(contents()).toEqual(['1 c c'])
  })

  it(
    'reach nodes that have replaced all the others during the partition',
    { tags: 'long' },
    async () => {
      const { t, a, b, c, add, cut, heal, contents } = await cluster()
      cut([c])
      await add(c, 'c')
      await t.clock.advance('20s')
      for (const node of [a, b]) await node.leave().then(() => node.restart())
      await heal()

      expect(contents()).toEqual(['1 c c'])
    },
  )

  it('bring back no key that the others have deleted or expired', { tags: 'long' }, async () => {
    const { t, a, c, cut, heal } = await cluster()
    const keys = ['deleted', 'brief/1'].map((name) => GCounterKey.create(name))
    for (const key of keys) await t.run(a.data.update(key, (count) => count.increment(), ALL))
    cut([c])
    for (const key of keys) await c.data.update(key, (count) => count.increment())
    await a.data.delete(keys[0]!)
    await t.clock.advance('4m')
    await heal()

    expect(
      t.nodes.flatMap(({ data }) => [...data.keys()].filter((name) => /^(del|brief)/.test(name))),
    ).toEqual([])
  })

  it(
    'bring back no entry that the others have removed, however short tombstoneMs is',
    { tags: 'long' },
    async () => {
      const { t, a, c, add, cut, heal } = await cluster({ tombstoneMs: 20_000 })
      await t.run(add(c, 'old', ALL))
      cut([c])
      await add(c, 'new')
      await a.data.update(Items, (items) => void items.remove('old'))
      await t.clock.advance('1m')
      await heal()

      expect([...a.data.read(Items)!.keys()]).toEqual(['new'])
    },
  )

  it('are in the store before its waiting majority writes reject, which may end its process', async () => {
    const { t, c, add, cut, logged } = await cluster()
    cut([c])
    const outcome = add(c, 'c', { consistency: writeMajority() }).catch(({ code }) => [
      code,
      logged('handed over the last').length,
    ])
    await t.clock.advance('15s')
    t.network.heal()
    await t.clock.advance('15s')
    t.store.heal()

    expect(await t.run(outcome)).toEqual(['NOT_CONFIRMED', 1])
  })

  it.each(['evicted', 'stopped'])(
    'leave out those of its stopping actors, which run elsewhere, if it is %s',
    async (how) => {
      const { t, a, c, cut, heal } = await cluster()
      const ids = Array.from({ length: 12 }, (_, i) => `id-${i}`)
      const pingAll = () =>
        t.run(Promise.all(ids.map((id) => request(refOf(a, Listing, id), { type: 'Ping' }))))
      await pingAll()
      await t.clock.advance('1s')
      expect([...a.data.read(Listed)!.values()]).toContain(c.system.uid)
      cut([c])
      await c.data.update(Count, (count) => count.increment())
      await t.clock.advance('15s')
      await pingAll()
      if (how === 'stopped') void c.leave()
      await t.clock.advance('30s')
      await heal()

      expect([a.data.read(Count)?.value, a.data.read(Listed)?.size]).toEqual([1, 12])
    },
  )

  it(
    'are discarded with a warning after pruneAfterMs, and count nothing twice',
    { tags: 'long' },
    async () => {
      const { t, c, add, cut, heal, contents, logged } = await cluster()
      await t.run(add(c, 'early', ALL))
      cut([c])
      await add(c, 'late')
      await t.clock.advance('8m')
      await heal()

      expect(contents()).toEqual(['1 early early'])
      expect(logged('of an evicted node were discarded')).toHaveLength(1)
    },
  )

  it('are given up with an error if the store stays away, and the node ends', async () => {
    const { t, c, add, cut, logged } = await cluster()
    const { system } = c
    cut([c])
    await add(c, 'c')
    await t.clock.advance('30s')
    t.network.heal()
    await t.run(system.whenTerminated)

    expect(logged('were not handed over in time')).toMatchObject([
      { names: ['count', 'items', 'tags'], reason: expect.stringContaining('no reply') },
    ])
    expect(logged('shutdown phase timed out')).toEqual([])
  })

  it(
    'can be 100,000 entries from each of two nodes',
    { tags: 'long', timeout: 300_000 },
    async () => {
      const { t, a, b, c, cut, heal } = await cluster()
      cut([a, b])
      await a.data.update(Items, (items) => {
        for (let i = 0; i < 100_000; i++) items.put(`e${i}`, 'x'.repeat(200))
      })
      await t.clock.advance('30s')
      await heal()

      expect(c.data.read(Items)?.size).toBe(100_000)
    },
  )

  it('leave out a key that makes them too large, with an error', { tags: 'long' }, async () => {
    const { t, a, c, cut, heal, logged } = await cluster()
    cut([c])
    await c.data.update(Items, (items) => {
      for (let i = 0; i < 1_500; i++) items.put(`e${i}`, 'x'.repeat(50_000))
    })
    await c.data.update(Count, (count) => count.increment())
    await t.clock.advance('30s')
    await heal()

    expect(logged('too large to hand over')).toMatchObject([{ names: ['items'] }])
    expect(a.data.read(Count)?.value).toBe(1)
  })
})

describe('the members that outlast a killed node', { tags: 'long' }, () => {
  it.each([
    ['once it has restarted', true, 2],
    ['after pruneAfterMs, if it does not return', false, 4],
  ] as const)('free a deleted name %s', async (_, restarts, minutes) => {
    const { t, a, c } = await cluster()
    await t.run(a.data.delete(Count, ALL))
    c.crash()
    await t.clock.advance('2m')
    const count = () => a.data.update(Count, (value) => value.increment())
    await expect(count()).rejects.toMatchObject({ code: 'KEY_DELETED' })
    if (restarts) await c.restart()
    for (let i = 0; i < minutes; i++) await t.clock.advance('1m')

    await expect(count()).resolves.toMatchObject({ type: 'UpdateSuccess' })
  })
})
