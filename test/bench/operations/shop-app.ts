import { defineApp, entity, mirror } from 'troupe'
import { z } from 'zod'
import { Arrivals, type Item, item, names, times } from './operation.ts'

/** Counts the sends, reminders and tasks that have run. */
export const work = new Arrivals()

export const Prices = mirror('prices', ({ cents }: { cents: number }) => cents)

const lot = entity('lot', {
  state: { seller: '', cents: 0 },
  indexes: { bySeller: ({ seller, cents }) => [seller, cents] },
  methods: {
    offer: (self, seller: string, cents: number) => (self.state = { seller, cents }).cents,
    close: (self) => self.delete(),
  },
})

const mirrored = entity('mirrored', {
  state: { cents: 0 },
  mirrors: [Prices],
  methods: {
    offer: (self, cents: number) => (self.state.cents = cents),
    close: (self) => self.delete(),
  },
})

const clerk = entity('clerk', {
  state: { notes: 0 },
  methods: { note: (self) => (work.add(), ++self.state.notes), echo: (_, n: number) => n },
})

const shop = entity('shop', {
  state: {
    version: 0,
    items: [] as Item[],
    byKey: {} as Record<string, Item>,
    map: new Map<string, Item>(),
  },
  collections: { stock: item(0) },
  streams: { sales: item(0) },
  schemas: { touch: [], echo: [z.array(z.any())] },
  methods: {
    grow(self, part: 'items' | 'byKey' | 'map', size: number) {
      const entries = names(size).map((key, n) => [key, item(n)] as const)
      if (part === 'items') self.state.items = times(size, item)
      else if (part === 'byKey') self.state.byKey = Object.fromEntries(entries)
      else self.state.map = new Map(entries)
    },
    touch: (self) => ++self.state.version,
    peek: (self) => self.state.items.length,
    echo: (_, items: Item[]) => items,
    stock: (self, size: number) =>
      names(size).forEach((key, n) => self.collection('stock').set(key, item(n))),
    get: (self, key: string) => self.collection('stock').get(key),
    async replace(self, key: string, n: number) {
      self.collection('stock').delete(key)
      self.collection('stock').set(key, item(n))
      return (await self.collection('stock').get(key))?.n
    },
    scan: async (self, options: { limit?: number; after?: string }) =>
      (await Array.fromAsync(self.collection('stock').entries(options))).length,
    async stockAndPage(self, size: number) {
      let found = 0
      for (const [n, key] of names(size).entries()) {
        self.collection('stock').set(key, item(n))
        for await (const _ of self.collection('stock').entries({ prefix: key, limit: 1 })) found++
      }
      return found
    },
    sell: (self, count: number) => times(count, (n) => self.append('sales', item(n))).at(-1),
    rotate(self, kept: number) {
      const seq = self.append('sales', item(0))
      self.trim('sales', seq - kept)
      return seq
    },
    lastSales: async (self, last: number) =>
      (await Array.fromAsync(self.stream('sales', { last }))).length,
    plan(self, keys: string[], delayMs: number) {
      for (const key of keys) self.remind('ring', delayMs, { key })
      return ++self.state.version
    },
    notify(self, ids: string[]): void {
      for (const id of ids) self.send(clerk, id).note()
    },
    async consult(self, ids: string[]): Promise<number[]> {
      return Promise.all(ids.map((id, n) => self.call(clerk, id).echo(n)))
    },
    launch: (self, keys: string[]) => keys.forEach((key) => self.start('job', { key })),
    close: (self) => self.delete(),
  },
  queries: { version: (self) => self.state.version, items: (self) => self.state.items },
  reminders: { ring: () => work.add() },
  tasks: { job: { run: (task) => task.commit((self) => ++self.state.version).then(work.add) } },
  access: {
    touch: () => true,
    echo: () => true,
    version: () => true,
    items: () => true,
    sales: () => true,
  },
})

export const shopApp = defineApp({
  name: 'shops',
  entities: { shop, clerk, lot, mirrored },
  authenticate: ({ token }) => ({ id: token }),
})
