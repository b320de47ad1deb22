import { Behaviors, defineApp, entity, EntityType, mirror, refOf, writeMajority } from 'troupe'
import { DistributedData, GCounterKey, Replicate, type SubscribeReplyOf } from 'troupe/replicator'
import { exploreApp, expectSteady, testApp } from 'troupe/test'
import { describe, expect, expectTypeOf, it } from 'vitest'
import { shownCrdt } from '../../../packages/troupe/src/node/shown-json.ts'
import { appWith, type Lot, lots, lotWith, priceOf, Prices, startLots, thrice } from './lots.ts'

describe('a mirror', () => {
  it('shows stored states on every node, and no change that was rolled back', async () => {
    await using t = await startLots()

    await Promise.all([t.client.lot('vase').bid(5), t.client.lot('lamp').bid(8)])
    await expect(t.client.lot('vase').bid(-1)).rejects.toMatchObject({ code: 'NEGATIVE' })
    await t.client.lot('lamp').close()
    await t.settled()

    expect(t.shown()).toEqual(thrice({ vase: 5 }))
  })

  it('shows a change only once the store has confirmed it', async () => {
    await using t = await startLots()
    for (const cents of [4, 5])
      await t.client
        .lot('vase')
        .bid(cents)
        .then(() => t.settled())
    const landing = Promise.withResolvers<void>()
    t.hooks.nextWrite = (land) => landing.promise.then(land)

    const bid = t.client.lot('vase').bid(6)
    await t.clock.advance('1s')
    expect(t.shown()).toEqual(thrice({ vase: 5 }))
    landing.resolve()
    await bid.then(() => t.settled())

    expect(t.shown()).toEqual(thrice({ vase: 6 }))
  })

  it('reads the store for no later change of a loaded entity, and sends no unchanged entry', async () => {
    const Views = mirror('views', (lot: Lot) => ({ views: lot.views }))
    await using t = await startLots(appWith(Prices, Views))
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const changesOf = () => t.nodes.map(({ data }) => data.read(Prices)!.changes)
    const [changes, { peeks }] = [changesOf(), t.counts]

    for (let i = 0; i < 20; i++) await t.client.lot('vase').view()
    await t.clock.advance('1s')

    expect(t.counts.peeks).toBe(peeks)
    expect(t.shown(Views)).toEqual(thrice({ vase: { views: 20 } }))
    await t.passScan()
    expect(t.counts.peeks).toBeGreaterThan(peeks)
    expect(changesOf()).toEqual(changes)
  })

  it('drops a deleted entity, and shows a new one with its id and a lower revision', async () => {
    await using t = await startLots()
    for (let cents = 1; cents <= 20; cents++) await t.client.lot('vase').bid(cents)

    await t.client
      .lot('vase')
      .remove()
      .then(() => t.settled())
    expect(t.shown()).toEqual(thrice({}))
    await t.clock.advance('1h')
    expect((await t.raw.peek!('lot|vase')).revision).toBe(0)
    for (const cents of [3, 4])
      await t.client
        .lot('vase')
        .bid(cents)
        .then(() => t.settled())

    expect(t.shown()).toEqual(thrice({ vase: 4 }))
  })

  it('tells a subscriber which entries were added, updated and removed', async () => {
    await using t = await startLots()
    const seen: object[] = []
    t.nodes[2]!.data.subscribe(Prices, ({ changed: { added, updated, removed } }) => {
      seen.push({ added, updated, removed })
    })
    const vase = t.client.lot('vase')

    for (const call of [() => vase.bid(5), () => vase.bid(6), () => vase.close()])
      await call().then(() => t.settled())

    const none = { added: [], updated: [], removed: [] }
    expect(seen).toEqual(
      ['added', 'updated', 'removed'].map((how) => ({ ...none, [how]: ['vase'] })),
    )
  })

  it('notifies a sharded actor that has subscribed on another node', async () => {
    const seen: unknown[] = []
    const Board = EntityType.create<SubscribeReplyOf<typeof Prices>>('board', () =>
      Behaviors.receive((reply) => {
        if (reply.type === 'Changed')
          seen.push(reply.value.get('vase') satisfies number | undefined)
        return Behaviors.same
      }),
    )
    await using t = await testApp(defineApp({ ...lots, entities: { ...lots.entities, Board } }))
    for (const { system } of t.nodes) {
      const board = refOf({ system }, Board, 'main')
      DistributedData.get(system).replicator.tell(Replicate.subscribe(Prices, board))
    }

    await t.client.lot('vase').bid(5)
    await t.clock.advance('2s')

    expect(new Set(seen)).toEqual(new Set([5]))
  })

  it('refuses an update and a deletion from untyped code', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    await t.client.lot('vase').bid(5)
    await t.settled()
    const { data } = t.nodes[0]!

    await expect(data.update(Prices as never, () => {})).rejects.toThrow('only Troupe writes')
    await expect(data.delete(Prices as never)).rejects.toThrow('only Troupe writes')
    expect(t.shown()).toEqual([{ vase: 5 }])
  })

  it('holds a frozen copy, which neither the function nor a reader can tie to the state', async () => {
    const Sorted = mirror('sorted', (list: number[]) => list.sort((a, b) => a - b))
    const list = entity('list', {
      state: [] as number[],
      mirrors: [Sorted],
      methods: { add: (self, n: number) => void self.state.push(n), get: (self) => self.state },
    })
    await using t = await testApp(defineApp({ name: 'lists', entities: { list } }))

    for (const n of [3, 1, 2]) await t.client.list('a').add(n)
    await t.settled()

    expect(await t.client.list('a').get()).toEqual([3, 1, 2])
    for (const { data } of t.nodes) {
      expect(data.read(Sorted)?.get('a')).toEqual([1, 2, 3])
      expect(() => data.read(Sorted)?.get('a')?.push(4)).toThrow(TypeError)
    }
  })

  it("gets the stored state, even if an earlier mirror's function changes its argument", async () => {
    const Lowest = mirror('lowest', (list: number[]) => list.sort((a, b) => a - b)[0])
    const Latest = mirror('latest', (list: number[]) => list.at(-1))
    const list = entity('list', {
      state: [] as number[],
      mirrors: [Lowest, Latest],
      methods: { add: (self, n: number) => void self.state.push(n) },
    })
    await using t = await testApp(defineApp({ name: 'lists', entities: { list } }), { nodes: 1 })
    const latest = () => t.nodes[0].data.read(Latest)?.get('a')

    for (const n of [3, 1, 2]) {
      await t.client.list('a').add(n)
      await t.settled()
      expect(latest()).toBe(n)
    }
    await t.restart()

    expect(latest()).toBe(2)
  })

  it('does not expire by a pattern of expireAfterMs', async () => {
    const settings = { replicator: { expireAfterMs: { '*': 20_000 } } }
    await using t = await startLots(defineApp({ ...lots, settings }))
    await t.client.lot('vase').bid(900)
    await t.settled()

    for (let s = 0; s < 45; s++) await t.clock.advance('1s')

    expect(t.shown()).toEqual(thrice({ vase: 900 }))
  })

  it('is shown by the dashboard like any map', async () => {
    await using t = await startLots()
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const { data } = t.nodes[1]!

    expect([...data.keys()]).toContain('troupe/mirror/prices')
    expect(shownCrdt(data.read(Prices) as never)).toBe('{"vase":5}')
  })

  it('gets its first entry although the app has used up keysMax', async () => {
    await using t = await startLots(
      defineApp({ ...lots, settings: { replicator: { keysMax: 1 } } }),
    )
    const { data } = t.nodes[0]!
    await t.client.lot('vase').view()
    await t.settled()

    expect(t.shown()).toEqual(thrice({ vase: 0 }))
    await expect(async () =>
      data.update(GCounterKey.create('other'), (count) => count.increment()),
    ).rejects.toThrow('keysMax')
  })

  it('is not stored by a pattern of durable keys', async () => {
    await using t = await testApp(defineApp({ ...lots, durableKeys: ['*'] }))

    expect(['other', Prices.name].map((name) => t.nodes[0]!.data.isDurable(name))).toEqual([
      true,
      false,
    ])
  })
})

describe('the definition of a mirror', () => {
  it("infers the value's type, and refuses another entity's state and a write", () => {
    const Names = mirror('names', (user: { name: string }) => user.name)

    expectTypeOf(Prices.entryOf).returns.toEqualTypeOf<number | undefined>()
    // @ts-expect-error -- a lot has no name
    entity('lot', { state: { cents: 0 }, mirrors: [Names], methods: {} })
    defineApp({
      ...lots,
      setup({ data }) {
        expectTypeOf(data.read(Prices)?.get('vase')).toEqualTypeOf<number | undefined>()
        expectTypeOf([...data.read(Prices)!.values()]).toEqualTypeOf<number[]>()
        // @ts-expect-error -- only its entities change a mirror
        void data.update(Prices, () => {})
      },
    })
  })

  it.each([
    ['a bad name', () => mirror('a b', priceOf), 'the name of a mirror'],
    ['no function', () => mirror('prices', undefined as never), 'needs a function'],
    [
      'a mirror for offline clients',
      () => defineApp({ ...lots, edge: { read: [Prices as never], authorize: () => true } }),
      'clients cannot read a mirror',
    ],
    ['a function as a mirror', () => lotWith(priceOf as never), 'results of mirror()'],
    [
      'one name twice',
      () => appWith(Prices, mirror('prices', priceOf)),
      'listed by lot, and again',
    ],
  ])('refuses %s', (_, define, text) => {
    expect(define).toThrow(text)
  })
})

describe('Mirror.sync', () => {
  const consistency = writeMajority({ timeoutMs: 800 })

  it('confirms a removal on the side of the majority, and not on the other', async () => {
    await using t = await startLots()
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const owner = await t.ownerOf('vase')
    const [caller, alone] = t.nodes.filter((node) => node !== owner)
    t.network.partition([alone!])
    await owner.client.lot('vase').close()

    expect(await Prices.sync(caller!, 'vase', { consistency })).toBe(true)
    expect([owner, caller!].map(({ data }) => data.read(Prices)?.has('vase'))).toEqual([
      false,
      false,
    ])
    expect(await Prices.sync(alone!, 'vase', { consistency })).toBe(false)
    expect(alone!.data.read(Prices)?.has('vase')).toBe(false)
  })

  it('keeps nothing for an id without an entity', async () => {
    await using t = await startLots()

    expect(await Prices.sync(t.nodes[0]!, 'typo', { consistency })).toBe(true)
    expect(t.nodes[0]!.data.read(Prices)).toBeUndefined()
  })

  it("refuses an entity's own entry, whose change is not stored yet", async () => {
    await using t = await startLots()

    expect(await t.client.lot('vase').sync('lamp')).toBe(true)
    await expect(t.client.lot('vase').sync('vase')).rejects.toThrow('cannot sync its own entry')
  })

  it('names what is wrong with its arguments, or with the store', async () => {
    await using t = await startLots()
    const node = t.nodes[0]!

    await expect(Prices.sync('vase' as never, 'vase')).rejects.toThrow('the first argument of sync')
    await expect(Prices.sync(node, '')).rejects.toMatchObject({ code: 'INVALID_ENTITY_ID' })
    await expect(Prices.sync(node, 'vase', consistency as never)).rejects.toThrow('no setting type')
    await expect(mirror('other', priceOf).sync(node, 'vase')).rejects.toThrow(
      'lists the mirror other',
    )
    t.store.fail(1)
    await expect(Prices.sync(node, 'vase')).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  })
})

describe('the test kits with a mirror', () => {
  it('settled names a mirror that cannot catch up', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    t.hooks.nextWrite = (land) =>
      land().finally(() => (t.raw.peek = () => Promise.reject(new Error('gone'))))
    await t.client.lot('vase').bid(5)

    await expect(t.settled()).rejects.toThrow(/mirror prices waits for the store on node \w/)
  })

  it('exploreApp finds it equal to the store after each fault', async () => {
    const { runs } = await exploreApp(lots, { faults: 'all' }, async (t) => {
      await t.client
        .lot('vase')
        .bid(5)
        .catch(() => {})
      await t.settled()
      const { state } = await t.inspect('lot', 'vase')
      await t.settled()
      for (const { data } of t.nodes.filter((node) => node.isRunning))
        expect(data.read(Prices)?.get('vase') ?? 0).toBe(state.cents)
    })

    expect(runs).toBeGreaterThan(2)
  })

  it('expectSteady passes while its entities are deleted, and names it while they are not', async () => {
    const options = { nodes: 1, roundsPerDay: 2 }
    const check = (end: 'remove' | 'view', ...allow: string[]) =>
      expectSteady(lots, { ...options, allow: ['heap', ...allow] }, async (t, round) => {
        await t.client.lot(`lot-${1e6 + round}`).bid(5)
        await t.client.lot(`lot-${1e6 + round}`)[end]()
      })

    await check('remove')
    await check('view', 'stored', 'replicated')
    await expect(check('view')).rejects.toThrow('replicated entries troupe/mirror/prices')
  })
})
