import { defineApp, entity, type FindOptions, type IndexPart, type Self, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it, type TestOptions } from 'vitest'
import { range } from '../watched-store.ts'
import { all, type Backend, until } from './backend.ts'

interface Order {
  customer: string
  status: string
  placedAt: number
  note?: unknown
}

const state: Order = { customer: '', status: 'new', placedAt: 0 }
const methods = {
  set: (self: Self<Order>, change: Partial<Order>) => void Object.assign(self.state, change),
  get: (self: Self<Order>) => self.state,
  fail(self: Self<Order>, change: Partial<Order>) {
    Object.assign(self.state, change)
    throw new UserError('FAILED')
  },
  remove: (self: Self<Order>) => self.delete(),
}
const order = entity('order', {
  state,
  methods,
  indexes: {
    byCustomer: ({ customer, status, placedAt }) => [customer, status, placedAt],
    open: ({ status, placedAt }) => (status === 'open' ? [new Date(placedAt)] : undefined),
  },
})
const tuple = entity('tuple', {
  state: { parts: undefined as unknown },
  methods: {
    set: (self, parts: unknown) => void (self.state.parts = parts),
    get: (self) => self.state.parts,
  },
  indexes: {
    byCustomer({ parts }) {
      if (parts === 'throw') throw new Error('no customer')
      return parts as [IndexPart, ...IndexPart[]] | undefined
    },
  },
})
export const shop = defineApp({ name: 'shop', entities: { order, tuple } })
export const shopWithoutIndexes = defineApp({
  name: 'shop',
  entities: { order: entity('order', { state, methods }) },
})

export async function ids(found: AsyncIterable<{ id: string }>) {
  return (await all(found)).map(({ id }) => id)
}

export function indexes(backend: Backend, slow: TestOptions) {
  it('find returns entities by index prefix and range, in ascending and descending order', async () => {
    await using t = await testApp(shop, await backend())
    const find = (prefix: [string?, string?], options?: FindOptions) =>
      ids(t.client.order.find('byCustomer', prefix, options))
    expect(await find([])).toEqual([])
    const orders = {
      b: ['c7', 'open', 20],
      a: ['c7', 'open', 20],
      c: ['c7', 'open', -5],
      d: ['c7', 'paid', 1],
      e: ['c70', 'open', 1],
    } as const
    for (const [id, [customer, status, placedAt]] of Object.entries(orders))
      await t.client.order(id).set({ customer, status, placedAt })

    expect(await find([])).toEqual(['c', 'a', 'b', 'd', 'e'])
    expect(await find(['c7'])).toEqual(['c', 'a', 'b', 'd'])
    expect(await find(['c7', 'open'], { reverse: true, limit: 2 })).toEqual(['b', 'a'])
    expect(await find(['c7', 'open'], { from: -5, to: 20 })).toEqual(['c'])
    expect(await find(['c7', 'open'], { from: 20, reverse: true })).toEqual(['b', 'a'])
    expect(await find(['c7', 'open'], { from: 20, to: -5 })).toEqual([])
    expect(await find(['c7', 'open'], { from: 20, to: -5, reverse: true })).toEqual([])
    expect(await find(['c7'], { limit: 0 })).toEqual([])
    expect(await all(t.client.order.find('open', [], { to: new Date(0) }))).toEqual([
      {
        id: 'c',
        state: { customer: 'c7', status: 'open', placedAt: -5 },
        cursor: expect.any(String),
      },
    ])
  })

  it("index entries are updated with the entity's state, and only if the call commits", async () => {
    await using t = await testApp(shop, await backend())
    const open = () => ids(t.client.order.find('open'))
    await t.client.order('a').set({ status: 'open', note: new Map([[1n, new Date(5)]]) })
    await t.client.order('b').set({ status: 'open' })
    await t.client.order('only read').get()
    await expect(t.client.order('a').fail({ status: 'paid' })).rejects.toThrow('FAILED')
    expect(await open()).toEqual(['a', 'b'])
    const [first] = await all(t.client.order.find('open', [], { limit: 1 }))
    expect(first?.state.note).toEqual(new Map([[1n, new Date(5)]]))
    expect((await t.inspect('order', 'a')).indexes).toEqual([
      { name: 'byCustomer', parts: ['', 'open', 0] },
      { name: 'open', parts: [new Date(0)] },
    ])

    await t.client.order('a').set({ status: 'paid' })
    expect(await open()).toEqual(['b'])
    await t.client.order('b').remove()
    expect(await open()).toEqual([])
    expect(await ids(t.client.order.find('byCustomer'))).toEqual(['a'])
  })

  it('index entries are sorted by type, then by value, then by the UTF-8 bytes of the entity id', async () => {
    await using t = await testApp(shop, await backend())
    const parts = [false, true, -Infinity, -1.5, 0, 2, 10, new Date(-1), new Date(1)]
    const sorted = [...parts, '', '\0', '\0\0', 'a', 'a\0', 'ab', '\uFFFF', '😀']
    await Promise.all(sorted.map((part, i) => t.client.tuple(`${99 - i}`).set([part])))
    await Promise.all(['😀', '\uFFFF'].map((id) => t.client.tuple(id).set([-0])))

    const found = await all(t.client.tuple.find('byCustomer'))
    expect(found.flatMap(({ state: { parts: own } }) => own)).toEqual(
      sorted.toSpliced(5, 0, -0, -0),
    )
    expect(await ids(t.client.tuple.find('byCustomer', [0]))).toEqual(['95', '\uFFFF', '😀'])
    expect(await ids(t.client.tuple.find('byCustomer', ['a']))).toEqual(['87'])
    expect(await ids(t.client.tuple.find('byCustomer', ['a'], { to: 'z' }))).toEqual([])
  })

  it('a call that produces an invalid or oversized index key fails with INVALID_KEY and changes nothing', async () => {
    await using t = await testApp(shop, await backend())
    const noise = (length: number) =>
      String.fromCodePoint(...range(length).map((i) => 0x800 + ((i * i * 7_919) % 0xc000)))
    const [id, longest] = [noise(256), [noise(299)]]
    await t.client.tuple(id).set(longest)
    const bad = [[], [new Date(NaN)], ['\uD800'], [null], [1n], [[1]], 'a', null, 'throw']
    for (const parts of [...bad, [`${noise(299)}a`], range(100)])
      await expect(t.client.tuple(id).set(parts)).rejects.toMatchObject({ code: 'INVALID_KEY' })

    expect(await t.client.tuple(id).get()).toEqual(longest)
    const [found] = await all(t.client.tuple.find('byCustomer'))
    expect(found).toMatchObject({ id, state: { parts: longest } })
    expect(await ids(t.client.tuple.find('byCustomer', [], { after: found?.cursor }))).toEqual([])
  })

  it(
    'find returns results across pages, and accepts a cursor only for the query that produced it',
    slow,
    async () => {
      await using t = await testApp(shop, await backend())
      const names = range(300).map((i) => `o${1_000 + i}`)
      const note = (i: number) => (i % 60 === 0 ? 'x'.repeat(600_000) : '')
      await Promise.all(
        names.map((id, i) => t.client.order(id).set({ placedAt: i, note: note(i) })),
      )
      const find = (options: FindOptions) => t.client.order.find('byCustomer', [''], options)
      const found = await all(find({}))
      expect(found.map(({ id }) => id)).toEqual(names)
      const back = await all(find({ reverse: true, limit: 260 }))
      expect(back.map(({ id }) => id)).toEqual(names.toReversed().slice(0, 260))

      const after = found[296]?.cursor as string
      await t.client.order('o1296').remove()
      expect(await ids(find({ after }))).toEqual(names.slice(297))
      expect(await ids(find({ after, from: 'z' }))).toEqual([])
      expect(await ids(find({ after: back[0]?.cursor, reverse: true, limit: 1 }))).toEqual([
        'o1298',
      ])
      const damaged = [after.slice(2), `${after}00`, `ff${after.slice(2)}`, '', '?', 7 as never]
      for (const foreign of [
        ...damaged.map((cursor) => find({ after: cursor })),
        find({ after, reverse: true }),
        t.client.order.find('byCustomer', ['x'], { after }),
        t.client.order.find('open', ['' as never], { after }),
        t.client.tuple.find('byCustomer', [''], { after }),
      ])
        await expect(ids(foreign)).rejects.toMatchObject({ code: 'INVALID_CURSOR' })
    },
  )

  it('an index is backfilled when first declared, and again after entities were changed by a release that lacks the index', async () => {
    const options = await backend()
    const without = async (changes: Record<string, string | undefined>) => {
      await using t = await testApp(shopWithoutIndexes, options)
      for (const [id, status] of Object.entries(changes))
        await (status ? t.client.order(id).set({ status }) : t.client.order(id).remove())
    }
    const open = async () => {
      await using t = await testApp(shop, options)
      const find = () => ids(t.client.order.find('open'))
      await until(t, () => find().then(Boolean, () => false))
      return await find()
    }
    await without({ a: 'open', b: 'open', c: 'paid' })
    expect(await open()).toEqual(['a', 'b'])
    await without({ a: 'paid', b: undefined, c: 'open', d: 'open' })
    expect(await open()).toEqual(['c', 'd'])
  })
}
