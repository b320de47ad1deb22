import { defineApp, entity, mirror, type NodeContext } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { appWith, figureOf, type Lot, lots, priceOf, Prices, startLots, thrice } from './lots.ts'
import { range } from './watched-store.ts'

const SCANS = 'app_mirror_scans_total'
const two = <T>(value: T) => [value, value]

describe('the start of a node with a mirror', () => {
  it('scans before setup on the first node, and not on those whose peers have the map', async () => {
    const seen: unknown[] = []
    const setup = (node: Parameters<NonNullable<typeof lots.setup>>[0]) =>
      void seen.push([node.data.read(Prices)?.size, figureOf(node, SCANS)])
    await using t = await startLots(defineApp({ ...lots, setup }))
    await Promise.all(range(300).map((i) => t.client.lot(`lot-${i}`).bid(5)))
    await t.client.lot('lot-0').close()
    await t.client.lot('lot-1').note('x'.repeat(100_000))
    seen.length = 0

    await t.restart()
    await t.nodes[1]!.restart()

    expect(seen).toEqual([[299, 1], ...thrice([299, 0])])
  })

  it("fills the mirror before a factory's whenComplete resolves, with no further scan", async () => {
    const seen: unknown[] = []
    const filter = async (node: NodeContext) => {
      await node.data.whenComplete({ timeoutMs: 60_000 })
      seen.push([node.data.read(Prices)?.size, figureOf(node, SCANS)])
    }
    await using t = await startLots(defineApp({ ...lots, deps: { filter } }) as never)
    await t.client.lot('vase').bid(5)
    seen.length = 0

    await t.restart()

    expect(seen).toEqual([[1, 1], ...two([1, 0])])
  })

  it('fails whenComplete at its timeout while the store cannot be scanned', async () => {
    const filter = ({ data }: NodeContext) => data.whenComplete({ timeoutMs: 30_000 })
    await using t = await startLots(defineApp({ ...lots, deps: { filter } }) as never, { nodes: 1 })
    await t.client.lot('vase').bid(5)
    t.raw.peek = () => Promise.reject(new Error('gone'))

    await expect(t.restart()).rejects.toThrow('the first scan of the mirrors has not ended')
  })

  it('fills a mirror that a deploy adds, follows its function, and deletes one that is dropped', async () => {
    const Tenfold = mirror('prices', ({ cents }: Lot) => (cents > 5 ? 10 * cents : undefined))
    await using t = await startLots(appWith())
    await Promise.all([t.client.lot('vase').bid(5), t.client.lot('lamp').bid(8)])

    await t.deploy(lots).then(() => t.settled())
    expect(t.shown()).toEqual(thrice({ vase: 5, lamp: 8 }))
    await t.deploy(appWith(Tenfold)).then(() => t.settled())
    expect(t.shown()).toEqual(thrice({ lamp: 80 }))
    await t.deploy(appWith(), { nodes: ['a', 'b'] })
    await t.clock.advance('30m')
    expect(t.shown()).toEqual(thrice({ lamp: 80 }))
    await t.deploy(appWith())
    await t.clock.advance('30m')
    expect(t.nodes.map(({ data }) => [...data.keys()].includes(Prices.name))).toEqual(thrice(false))
  })

  it('computes entries from migrated states', async () => {
    const Euros = mirror('euros', (lot: { euros: number }) => lot.euros)
    const migrate = ({ cents }: Lot) => ({ euros: cents / 100 })
    const lot = entity('lot', {
      state: { euros: 0 },
      version: 2,
      migrate,
      mirrors: [Euros],
      methods: {},
    })
    await using t = await startLots(appWith())
    await t.client.lot('vase').bid(500)

    await t.deploy(defineApp({ name: 'shop', entities: { lot } }))

    expect(t.shown(Euros as never)).toEqual(thrice({ vase: 5 }))
  })

  it('fails on a store without rows, and names the mirror', async () => {
    const store = Object.defineProperty(memoryStore(), 'rows', { value: undefined })

    await expect(testApp(lots, { store })).rejects.toThrow('declares mirrors.prices')
  })
})

describe('a mirror after a fault', () => {
  it.each([
    ['bid', { vase: 7 }],
    ['remove', {}],
  ] as const)('shows a %s whose node crashed at the commit', async (method, expected) => {
    await using t = await startLots()
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const owner = await t.ownerOf('vase')
    t.hooks.nextWrite = (land) => land().finally(() => owner.crash())

    await expect(owner.client.lot('vase')[method](7)).rejects.toThrow(/stopped|down/)
    const crashedAt = t.clock.now()
    await t.settled()

    expect(t.shown()).toEqual(two(expected))
    expect(t.clock.now() - crashedAt).toBeLessThan(30_000)
  })

  it('shows a write whose reply was lost at once, and one that lands late after the periodic scan', async () => {
    await using t = await startLots()
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const lost = new Error('no reply')
    const bid = (cents: number) =>
      t.client
        .lot('vase', { timeout: '10ms' })
        .bid(cents)
        .catch(() => t.clock.advance('1s'))

    t.hooks.nextWrite = (land) => land().then(() => Promise.reject(lost))
    await bid(6)
    expect(t.shown()).toEqual(thrice({ vase: 6 }))

    await t.client.lot('vase').view()
    let late!: () => Promise<unknown>
    t.hooks.nextWrite = (land) => ((late = land), Promise.reject(lost))
    await bid(7)
    expect(await late()).toEqual({ type: 'Written' })
    await t.passScan()
    expect(t.shown()).toEqual(thrice({ vase: 7 }))
  })

  it('goes back with the store, although its entries have higher revisions', async () => {
    await using t = await startLots()
    await t.client.lot('vase').bid(5)
    const backup = await t.raw.peek!('lot|vase')
    await Promise.all([t.client.lot('vase').bid(6), t.client.lot('lamp').bid(8)]).then(() =>
      t.settled(),
    )
    const absent = await t.raw.peek!('lot|none')

    t.raw.peek = async (id) => (id === 'lot|vase' ? backup : absent)
    await t.passScan()

    expect(t.shown()).toEqual(thrice({ vase: 5 }))
  })

  it('drops an entity that an operator has purged', async () => {
    let node!: RunningNode
    const setup = (started: unknown) => void (node = started as RunningNode)
    await using t = await startLots(defineApp({ ...lots, setup }))
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const { generation } = await t.raw.peek!('lot|vase')

    await t.run(node.repair({ action: 'Purge', type: 'lot', id: 'vase', generation }))
    await t.settled()

    expect(t.shown()).toEqual(thrice({}))
  })

  it('is scanned by one node, which reports how long it has been behind', async () => {
    await using t = await startLots()
    await t.client
      .lot('vase')
      .bid(5)
      .then(() => t.settled())
    const scansOf = () => t.nodes.map((node) => figureOf(node, SCANS) as number)
    const before = scansOf()
    await t.passScan()
    expect(
      scansOf()
        .map((scans, i) => scans - before[i]!)
        .toSorted((a, b) => a - b),
    ).toEqual([0, 0, 1])

    const peek = t.raw.peek!.bind(t.raw)
    t.raw.peek = () => Promise.reject(new Error('gone'))
    await t.client.lot('lamp').bid(8)
    await t.clock.advance('5s')
    const lagsOf = () => t.nodes.map((node) => figureOf(node, 'app_mirror_lag_seconds') as number)
    expect(Math.max(...lagsOf())).toBeCloseTo(5, 0)
    t.raw.peek = peek
    await t.settled()
    expect(lagsOf()).toEqual(thrice(0))
    expect(t.nodes.map((node) => figureOf(node, 'app_mirror_entries'))).toEqual(thrice(2))
  })
})

describe("a mirror's function", () => {
  it('can change only the order of an entry', async () => {
    const Letters = mirror('letters', (lot: Lot) => new Set(lot.notes))
    await using t = await startLots(appWith(Letters))

    for (const notes of ['ab', 'ba'])
      await t.client
        .lot('vase')
        .note(notes)
        .then(() => t.settled())

    expect(t.nodes.map(({ data }) => [...data.read(Letters)!.get('vase')!])).toEqual(
      thrice(['b', 'a']),
    )
  })

  const Unlucky = mirror('prices', (lot: Lot) => {
    if (lot.cents === 13) throw new Error('unlucky')
    return priceOf(lot)
  })

  it.each([
    ['throws', Unlucky.entryOf, 'threw for "vase": unlucky'],
    ['is async', () => Promise.reject(new Error('late')), 'cannot be replicated for "vase"'],
    ['returns too much', () => 'x'.repeat(600_000), 'at most 524288 bytes'],
  ])('fails the call if it %s, and nothing is stored', async (_, entryOf, text) => {
    await using t = await startLots(appWith(mirror<Lot, unknown>('prices', entryOf)), { nodes: 1 })

    await expect(t.client.lot('vase').bid(13)).rejects.toThrow(text)

    expect((await t.raw.peek!('lot|vase')).state).toBeUndefined()
  })

  it('is reported with the id if it throws for a stored state, which a call can repair', async () => {
    await using t = await startLots(lots, { nodes: 1 })
    await Promise.all([t.client.lot('vase').bid(13), t.client.lot('lamp').bid(8)])

    await t.deploy(appWith(Unlucky))

    expect(t.shown()).toEqual([{ lamp: 8 }])
    expect(t.errors).toMatchObject([{ mirror: 'prices', entity: 'lot', id: 'vase' }])
    expect(figureOf(t.nodes[0]!, 'app_mirror_failures_total')).toBe(1)
    await t.client
      .lot('vase')
      .bid(14)
      .then(() => t.settled())
    expect(t.shown()).toEqual([{ lamp: 8, vase: 14 }])
  })
})
