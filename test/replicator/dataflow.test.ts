import { Derive, type DistributedData, GCounterKey, GSetKey, ORSetKey } from '@troupe/replicator'
import type { TestCluster } from '@troupe/testkit/cluster'
import { defineApp } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

interface Ad {
  readonly id: string
  readonly price: number
}
const Ads = ORSetKey.create<Ad>('ads')
const Contracts = GSetKey.create<{ readonly adId: string }>('contracts')
const Offers = Derive.filter(Derive.product(Ads, Contracts), ([ad, { adId }]) => ad.id === adId)
const Total = Derive.fold(Offers, { initial: 0, add: (sum, [ad]) => sum + ad.price })
const Views = GCounterKey.create('views')

/** The data of three nodes, by address. */
function datasOf({
  nodes,
}: TestCluster): readonly [DistributedData, DistributedData, DistributedData] {
  const [a, b, c] = nodes
  return [dataOf(a), dataOf(b), dataOf(c as typeof a)]
}

type Counts = Record<string, number>
const raised = (counts: Counts, city: string) => ((counts[city] = (counts[city] ?? 0) + 1), counts)

it.for([
  ['changes its initial value', {}, raised, 1],
  ['changes an object that it has created', null, (counts, city) => raised(counts ?? {}, city), 1],
  [
    'changes its accumulator, and returns a copy',
    {},
    (counts, city) => ({ ...raised(counts, city) }),
    1,
  ],
  ['changes a Map', new Map(), (map: Map<string, bigint>, city: string) => map.set(city, 1n), 1],
  ['changes a copy', {}, (counts, city) => raised({ ...counts }, city), 0],
  ['returns its accumulator unchanged', {}, (counts) => counts, 0],
] as [string, Counts, typeof raised, number][])(
  'a fold is reported once as FunctionFailed only if it is impure: one that %s',
  async ([, initial, add, failures]) => {
    await using cluster = await replicatedCluster()
    const [data] = datasOf(cluster)
    const Cities = ORSetKey.create<string>('cities')
    const counts = Derive.fold(Cities, { initial, add })
    for (const city of ['Oslo', 'Rome', 'Bern']) {
      await data.update(Cities, (cities) => cities.add(city))
      expect(data.read(counts)?.value).toSatisfy(Object.isFrozen)
    }

    expect(data.metrics.refused.get('FunctionFailed') ?? 0).toBe(failures)
  },
)

it.for([
  ['fails a test, because it counts twice', undefined, 1],
  ['passes a test with a correct remove', (counts: Counts) => (counts['Oslo']!--, counts), 0],
] as const)('after a removal, an impure fold %s', async ([, remove, errors]) => {
  using _ = vi.spyOn(console, 'error').mockImplementation(() => {})
  await using t = await testApp(defineApp({ name: 'shop' }), { nodes: 1 })
  const [{ data }] = t.nodes
  const Ids = ORSetKey.create<number>('ids')
  const add = (counts: Counts) => raised(counts, 'Oslo')
  const counts = Derive.fold(Ids, { initial: {} as Counts, add, ...(remove && { remove }) })
  for (const [change, id] of [
    ['add', 1],
    ['add', 2],
    ['remove', 1],
  ] as const) {
    await data.update(Ids, (ids) => ids[change](id))
    data.read(counts)
  }

  expect(t.errors.splice(0)).toHaveLength(errors)
})

describe('a derived value', () => {
  it('reflects additions to and removals from its sources on every node, without being stored as a key', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = datasOf(cluster)
    void a.update(Ads, (ads) => ['apple', 'pear'].map((id, i) => ads.add({ id, price: i + 1 })))
    void b.update(Contracts, (contracts) => contracts.add({ adId: 'pear' }))
    await cluster.clock.advance('50ms')
    const pear = { id: 'pear', price: 2 }
    for (const data of [a, b, c]) {
      expect(data.read(Offers)?.toJSON()).toEqual([[pear, { adId: 'pear' }]])
      expect(data.read(Total)?.value).toBe(2)
    }
    void c.update(Ads, (ads) => ads.remove(pear))
    expect(c.read(Offers)?.size).toBe(0)
    await cluster.clock.advance('50ms')

    expect(a.read(Total)?.value).toBe(0)
    // @ts-expect-error: nobody writes what follows
    expect(() => a.update(Offers, () => {})).toBeTypeOf('function')
    expect(areEqual(cluster)).toBe(true)
    expect([...a.keys()]).toEqual(['ads', 'contracts'])
  })

  it('works with subscribe and whenReached like a key', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = datasOf(cluster)
    const heard: number[] = []
    const end = b.subscribe(Total, ({ value }) => heard.push(value.value))
    const passed = b.whenReached(Total, ({ value }) => value >= 5, { timeoutMs: 60_000 })
    void a.update(Contracts, (contracts) => contracts.add({ adId: 'apple' }))
    void a.update(Ads, (ads) => ads.add({ id: 'apple', price: 7 }))

    expect((await cluster.run(passed)).value).toBe(7)
    expect(heard).toEqual([0, 7])
    end()
  })

  it('skips a source element for which the mapping function throws, and logs and counts the error', async () => {
    const [error, ignore] = [vi.fn<() => void>(), () => {}]
    const log = {
      trace: ignore,
      debug: ignore,
      info: ignore,
      warn: ignore,
      error,
      child: () => log,
    }
    await using cluster = await replicatedCluster({ logger: () => log })
    const [a, b] = datasOf(cluster)
    const broken = Derive.map(Ads, (ad) => {
      if (ad.price === 1) throw new Error('cannot count')
      return ad.id
    })
    b.subscribe(broken, () => {})
    void a.update(Ads, (ads) => ['apple', 'pear'].map((id, i) => ads.add({ id, price: i + 1 })))
    await cluster.clock.advance('50ms')

    expect(b.read(broken)?.toJSON()).toEqual(['pear'])
    expect(b.read(Ads)?.size).toBe(2)
    expect(error.mock.calls).toMatchObject([
      [{ err: new Error('cannot count') }, 'replicated data callback failed'],
    ])
    expect(b.metrics.refused.get('FunctionFailed')).toBe(1)
  })
})

describe('whenAnyReached', () => {
  const [Red, Blue] = [GCounterKey.create('red'), GCounterKey.create('blue')] as const
  const three = ({ value }: { readonly value: number }): boolean => value >= 3

  it('resolves with the first source that reaches its threshold, and ends its subscription', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = datasOf(cluster)
    const waits = [Red, Blue].map((source) => ({ source, threshold: three }))
    const first = b.whenAnyReached(waits, { timeoutMs: 60_000 })
    void a.delete(Red)
    void a.update(Blue, (counter) => counter.increment(3))
    const { source, value } = await cluster.run(first)

    expect([source, value.value]).toEqual([Blue, 3])
    const needed = b.whenNeeded(Blue, { timeoutMs: 100 }).catch((error: unknown) => error)
    expect(await cluster.run(needed)).toMatchObject({ code: 'NOT_NEEDED' })
  })

  it('rejects if one source has the wrong type, and stops waiting for the other sources', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    void data.update(Blue, (counter) => counter.increment())
    const waits = [Red, ORSetKey.create('blue')].map((source) => ({
      source,
      threshold: () => false,
    }))
    const failed = data.whenAnyReached<unknown>(waits, { timeoutMs: 60_000 })
    await expect(failed).rejects.toMatchObject({ code: 'KEY_HAS_OTHER_TYPE' })

    const needed = data.whenNeeded(Red, { timeoutMs: 100 }).catch((error: unknown) => error)
    expect(await cluster.run(needed)).toMatchObject({ code: 'NOT_NEEDED' })
  })
})

describe('whenNeeded', () => {
  it('resolves when a caller waits for a value derived from the key, but not on a plain read', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    const made: string[] = []
    const make = async () => {
      await data.whenNeeded(Ads, { timeoutMs: 60_000 })
      made.push('ads')
      await data.update(Ads, (ads) => ads.add({ id: 'apple', price: 1 }))
    }
    const making = make()
    await cluster.clock.advance('1s')
    data.read(Offers)
    expect(made).toEqual([])
    const prices = Derive.map(Ads, ({ price }) => price)
    const reading = data.whenReached(prices, (all) => all.has(1), { timeoutMs: 60_000 })
    await cluster.run(making)

    expect((await cluster.run(reading)).size).toBe(1)
  })

  it('rejects with the abort reason when its signal is aborted', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const controller = new AbortController()
    const waiting = dataOf(cluster.nodes[0]).whenNeeded(Ads, {
      timeoutMs: 60_000,
      signal: controller.signal,
    })
    controller.abort(new Error('closing'))

    await expect(waiting).rejects.toThrow('closing')
  })
})

describe('invariant and enforceOnce', () => {
  it('invariant runs its action once on each node where it is registered, and counts an action that throws', async () => {
    await using cluster = await replicatedCluster()
    const [a, b, c] = datasOf(cluster)
    const enforced: string[] = []
    for (const [index, data] of [a, b, c].entries()) {
      const end = data.invariant(
        Views,
        ({ value }) => value >= 2,
        ({ value }) => {
          enforced.push(`${index} ${value}`)
          if (index === 1) throw new Error('cannot enforce')
        },
      )
      if (index === 2) end()
    }
    for (const _ of [1, 2, 3]) {
      void a.update(Views, (views) => views.increment())
      await cluster.clock.advance('50ms')
    }

    expect(enforced).toEqual(['0 2', '1 2'])
    expect(b.metrics.refused.get('FunctionFailed')).toBe(1)
  })

  it('enforceOnce runs its action on only one node, and on another node once that node has crashed', async () => {
    await using cluster = await replicatedCluster()
    const enforced: string[] = []
    const datas = datasOf(cluster)
    for (const [index, data] of datas.entries()) {
      for (const limit of [2, 5]) {
        data.enforceOnce(
          Views,
          ({ value }) => value >= limit,
          () => enforced.push(`${index} ${limit}`),
        )
      }
    }
    const count = () => void datas[1].update(Views, (views) => views.increment(3))
    count()
    await cluster.clock.advance('5s')
    expect(enforced).toEqual(['0 2'])
    cluster.nodes[0].crash()
    count()
    await cluster.clock.advance('1s')
    expect(enforced).toEqual(['0 2'])
    await cluster.clock.until(() => enforced.length > 1, '60s')

    expect(enforced.slice(1)).toEqual(['1 2', '1 5'])
  })
})
