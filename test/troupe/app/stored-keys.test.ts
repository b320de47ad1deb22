import { defineApp, entity } from 'troupe'
import { encodeState } from 'troupe/crdt'
import { GCounterKey, LWWMapKey, PNCounterMapKey, writeAll } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Views = GCounterKey.create('views')
const Admins = LWWMapKey.create<string, boolean>('admins')
const ALL = { consistency: writeAll({ timeoutMs: 1_500 }) }
const TOMBSTONE_MS = 3_600_000

const release = (...durableKeys: string[]) =>
  defineApp({
    name: 'shop',
    ...(durableKeys.length > 0 && { durableKeys }),
    settings: { replicator: { tombstoneMs: TOMBSTONE_MS, pruneAfterMs: 20_000 } },
  })

describe('a key that leaves durableKeys', { tags: 'long', timeout: 120_000 }, () => {
  it('keeps its count and its removals when it is listed again after tombstoneMs', async () => {
    await using t = await testApp(release('views', 'admins', 'flags'))
    const [a] = t.nodes
    await t.run(a.data.update(Views, (views) => views.increment(1_000), ALL))
    for (const name of ['ann', 'bob'])
      await t.run(a.data.update(Admins, (admins) => admins.put(name, true), ALL))
    await t.deploy(release('flags'))
    await t.run(a.data.update(Admins, (admins) => admins.remove('bob'), ALL))
    for (const step of ['2m', '2m', '70m', '2m'] as const) await t.clock.advance(step)
    await t.deploy(release('views', 'admins', 'flags'))
    await t.clock.advance('10s')

    for (const { data } of t.nodes) {
      expect(data.read(Views)?.value).toBe(1_000)
      expect(data.read(Admins)?.toJSON()).toEqual({ ann: true })
    }
  })

  it('stays stored with its later writes, until it is deleted', async () => {
    await using t = await testApp(release('views', 'flags'))
    const [a] = t.nodes
    await t.run(a.data.update(Views, (views) => views.increment(), ALL))
    await t.deploy(release('flags'))
    await t.run(a.data.update(Views, (views) => views.increment(), ALL))
    await t.clock.advance('1s')
    await t.restart()
    expect(a.data.read(Views)?.value).toBe(2)

    await t.run(a.data.delete(Views, ALL))
    for (const step of ['70m', '1m', '1m'] as const) await t.clock.advance(step)
    await t.run(a.data.update(Views, (views) => views.increment(), ALL))
    await t.clock.advance('1s')
    await t.restart()
    expect(a.data.read(Views)).toBeUndefined()
  })

  it('keeps its count and its deletion through a release without any durable key', async () => {
    await using t = await testApp(release('views', 'admins'))
    const [a] = t.nodes
    await t.run(a.data.update(Views, (views) => views.increment(1_000), ALL))
    await t.run(a.data.update(Admins, (admins) => admins.put('ann', true), ALL))
    await t.deploy(release())
    await t.run(a.data.delete(Admins, ALL))
    await t.clock.advance('4m')
    await t.deploy(release('views', 'admins'))
    await t.clock.advance('10s')

    for (const { data } of t.nodes)
      expect([data.read(Views)?.value, data.read(Admins)]).toEqual([1_000, undefined])
  })
})

it(
  'a durable PNCounterMap stops growing although all nodes crash twice in each tombstoneMs',
  { tags: 'long', timeout: 120_000 },
  async () => {
    const Pages = PNCounterMapKey.create<string>('pages')
    await using t = await testApp(release('pages'))
    const [a] = t.nodes
    const sizes: number[] = []
    for (let crashes = 1; crashes <= 10; crashes++) {
      await t.run(a.data.update(Pages, (pages) => pages.increment('home'), ALL))
      await t.restart()
      for (const step of ['1m', '1m', '14m', '14m'] as const) await t.clock.advance(step)
      await t.run(a.data.update(Pages, (pages) => void sizes.push(encodeState(pages).length)))
    }

    expect(a.data.read(Pages)?.get('home')).toBe(10)
    expect(Math.max(...sizes.slice(8))).toBeLessThanOrEqual(Math.max(...sizes.slice(4, 6)) + 20)
  },
)

it('a durable key delays the first call to a lone node by less than 300 ms, at its first start and at a restart', async () => {
  const item = entity('item', { state: { n: 0 }, methods: { bump: (self) => ++self.state.n } })
  async function firstCallsMs(durableKeys: string[]): Promise<number[]> {
    const app = defineApp({ name: 'shop', entities: { item }, durableKeys })
    await using t = await testApp(app, { nodes: 1 })
    const [a] = t.nodes
    await t.client.item('a').bump()
    const calledAt = t.clock.now()
    await t.run(a.data.update(Views, (views) => views.increment()))
    await a.leave()
    const leftAt = t.clock.now()
    await a.restart()
    await t.client.item('a').bump()
    return [calledAt, t.clock.now() - leftAt]
  }
  const [durable, plain] = [await firstCallsMs(['views']), await firstCallsMs([])]

  for (const i of [0, 1]) expect(durable[i]! - plain[i]!).toBeLessThan(300)
})
