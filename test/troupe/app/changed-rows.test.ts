import { defineApp, entity, type Self } from 'troupe'
import { testApp } from 'troupe/test'
import { afterAll, describe, expect, it } from 'vitest'

interface Item {
  sold: number
  sizes: number[]
  since?: Date
  note?: unknown
}
interface Items {
  get(key: string): Promise<Item>
  set(key: string, item: Item): void
  delete(key: string): void
  entries(): AsyncIterable<[string, Item]>
}
type Program = (item: Item, items: Items, self: Self<{ last?: unknown }>) => unknown

let program: Program = () => {}
const audit = entity('audit', { state: {}, methods: { note(_self, _entry: unknown) {} } })
const shop = entity('shop', {
  state: {} as { last?: unknown },
  collections: { items: {} as Item },
  streams: { sales: {} },
  rowDefaults: { items: { sold: 0 } },
  methods: {
    offer: (self, key: string, item: Partial<Item>) =>
      self.collection('items').set(key, item as Item),
    fill(self, from: number) {
      for (let i = from; i < from + 5_100; i++)
        self.collection('items').set(`row-${i}`, { sold: 0, sizes: [] })
    },
    async run(self): Promise<unknown> {
      const items = self.collection('items') as Items
      return program(await items.get('tea'), items, self as never)
    },
    startTask: (self) => self.start('count'),
    read: (self) => self.collection('items').get('tea'),
  },
  tasks: {
    count: {
      async run(task) {
        const sell = async (self: Parameters<Parameters<typeof task.commit>[0]>[0]) => {
          const item = (await self.collection('items').get('tea')) as Item
          item.sold++
          return item
        }
        const lose = task.commit(async (self) => void (await sell(self)))
        ofTask.push(await lose.catch(({ code }) => code), (await task.commit(sell)).sold)
      },
    },
  },
})
const ofTask: unknown[] = []
const t = await testApp(defineApp({ name: 'shop', entities: { shop, audit } }), {
  nodes: 1,
  strict: false,
})
afterAll(() => t.stop())

let shops = 0
async function shopWith(tea: Partial<Item> = { sold: 0, sizes: [2, 1] }) {
  const client = t.client.shop(`shop-${shops++}`)
  await client.offer('tea', tea)
  return client
}
const IGNORED = { code: 'IGNORED_CHANGE', message: expect.stringContaining('collection items') }

describe('a row that a method changes in place', () => {
  it.each<[string, Program]>([
    ['a field', (item) => void item.sold++],
    ['a nested array', (item) => void item.sizes.push(3)],
    ['a field, to a value that cannot be stored', (item) => void (item.note = item)],
    ['a field, and returns only a number', (item) => ++item.sold],
    [
      'a field, and sets another row',
      (item, items) => items.set('b', { sold: ++item.sold, sizes: [] }),
    ],
    [
      'the row of a loop',
      async (_, items) => {
        for await (const [, item] of items.entries()) item.sold++
      },
    ],
    [
      'a row after writing it back',
      (item, items) => {
        items.set('tea', item)
        item.sold++
      },
    ],
    [
      'a new value after set',
      (_, items) => {
        const item: Item = { sold: 0, sizes: [] }
        items.set('tea', item)
        item.sizes.push(1)
      },
    ],
  ])('fails the call, which changes nothing, if it changes %s', async (_, change) => {
    const client = await shopWith()
    program = change

    await expect(client.run()).rejects.toMatchObject(IGNORED)
    expect(await client.read()).toEqual({ sold: 0, sizes: [2, 1] })
  })

  it.each<[string, Program]>([
    ['writes it back', (item, items) => items.set('tea', item)],
    ['writes another value to its key', (_, items) => items.set('tea', { sold: 5, sizes: [] })],
    ['sets it under another key', (item, items) => items.set('large tea', item)],
    ['deletes its key', (_, items) => items.delete('tea')],
    ['deletes the entity', (_item, _items, self) => self.delete()],
    ['returns it inside a Map', (item) => new Map([['tea', item]])],
    ['returns an object in it', (item) => item.sizes],
    ['keeps it in the state', (item, _, self) => void (self.state.last = item)],
    ['appends it', (item, _, self) => void self.append('sales' as never, { item } as never)],
    ['sends it', (item, _, self) => self.send(audit, 'a').note(item)],
    [
      'passes it to a call in an array that it then empties',
      async (item, _, self) => {
        const batch = [item]
        await self.call(audit, 'a').note(batch)
        batch.length = 0
      },
    ],
    [
      'sets it under several keys, with a change before each',
      (item, items) => {
        for (const key of ['a', 'b']) items.set(key, Object.assign(item, { note: key }))
      },
    ],
  ])('is legal if the method %s', async (_, use) => {
    const client = await shopWith()
    program = (item, items, self) => {
      item.sold++
      return use(item, items, self)
    }

    await expect(client.run().then(() => 'done')).resolves.toBe('done')
  })

  it.each<[string, Program]>([
    ['returns', (item) => [{ id: 'tea', ...item }]],
    ['sets', (item, items) => items.set('copy', { ...item })],
  ])(
    'is legal if the method %s a spread of it, although it has no nested object',
    async (_, use) => {
      const client = await shopWith({ sold: 1, note: 'private' })
      program = (item, items, self) => {
        delete item.note
        return use(item, items, self)
      }

      await expect(client.run().then(() => 'done')).resolves.toBe('done')
    },
  )

  it('is told from an unchanged one if it has a default, or a value that JSON lacks', async () => {
    const client = await shopWith({ sizes: [], since: new Date(0) })
    program = (item) => item.sold
    expect(await client.run()).toBe(0)
    program = (item) => item.since?.setTime(1)

    await expect(client.run()).rejects.toMatchObject(IGNORED)
  })

  it("fails a task's commit, unless that returns the row", async () => {
    await (await shopWith()).startTask()
    await t.clock.advance('1s')

    expect(ofTask).toEqual(['IGNORED_CHANGE', 1])
  })

  it('is found late in a loop over more rows than a transaction can change', async () => {
    const client = await shopWith()
    for (const from of [10_000, 15_100]) await client.fill(from)
    program = async (_, items) => {
      for await (const [key, item] of items.entries()) if (key === 'row-20150') item.sold++
    }

    await expect(client.run()).rejects.toMatchObject(IGNORED)
  })
})
