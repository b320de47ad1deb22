import { defineApp, entity } from 'troupe'
import { exploreApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import { BlindSpots } from '../../../packages/troupe/src/test/blind-spots.ts'
import { LateDeps } from '../../../packages/troupe/src/test/late-deps.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- each test has other dependencies
type Deps = Record<string, any>

class Query extends Promise<number> {}
const createClient = () => ({ query: async (_sql: string) => 1, release() {} })

/** Resolves with the warnings of a search in which an entity calls `use` once. */
async function warningsOf(
  deps: Record<string, (node: Deps) => unknown>,
  use: (deps: Deps) => unknown,
  options = {},
  appOptions = {},
) {
  const user = entity('user', {
    state: {},
    methods: { use: async (self) => void (await use(self.deps as Deps)) },
  })
  using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const result = await exploreApp(
    defineApp({ name: 'shop', entities: { user }, deps, ...appOptions }),
    { nodes: 1, faults: [], randomRuns: 6, ...options },
    (t) => t.client.user('ann').use(),
  )
  expect(result).toEqual({ runs: 6 })
  return warn.mock.calls.map(([message]) => message)
}

describe("exploreApp's warnings about dependency calls that its random runs did not delay", () => {
  it('name each affected dependency once, even if exploreApp was able to delay other calls to that dependency', async () => {
    const warnings = await warningsOf(
      {
        db: () => ({ ping: async () => {}, count: () => Query.resolve(1) }),
        pool: () => ({ connect: async () => createClient() }),
        driver: () => ({ read: async () => 1 }),
        orders: ({ deps: { driver } }) => ({ place: () => driver.read() }),
        unused: createClient,
      },
      ({ db, pool, orders }) =>
        Promise.all([db.ping(), db.count(), pool.connect(), orders.place()]),
    )

    expect(warnings.map(String).toSorted()).toEqual([
      expect.stringContaining('dependency db. `db.count` returned a query builder'),
      expect.stringContaining('dependency driver. `driver` is used by another dependency'),
      expect.stringContaining('dependency pool. `pool.connect` began a transaction'),
    ])
  })

  it.each([false, true])(
    'are not emitted for a logger, a configuration object or a cache (deepDeps: %s)',
    async (deepDeps) => {
      const logger = { warn() {}, query() {}, async flush() {}, child: () => ({ ...logger }) }
      const price = new (class Price {
        cents = 5
      })()
      const warnings = await warningsOf(
        {
          log: () => logger,
          config: () => ({ limits: { max: 1 } }),
          cache: () => ({ get: () => price, fetch: async () => price }),
          mail: ({ deps: { log, config, cache } }) => ({
            send: async () => log.warn(config.limits, cache.get()),
          }),
        },
        ({ log, config, cache, mail }) => {
          log.child().warn(structuredClone(config))
          expect(cache.get()).toBe(price)
          return mail.send()
        },
        { deepDeps },
      )

      expect(warnings).toEqual([])
    },
  )

  it.each([false, true])(
    'name a helper function that returns a database client or passes one to a callback (deepDeps: %s)',
    async (deepDeps) => {
      const db = { query: async () => 1 }
      const work = (tx: typeof db) => tx.query()
      const lend = async (callback: typeof work) => (expect(callback).toBe(work), callback(db))
      const warnings = await warningsOf(
        {
          withTransaction: () => lend,
          tenants: () => ({ withTenant: lend }),
          lazy: () => ({ get: async () => db }),
          bus: () => ({ subscribe: lend }),
        },
        ({ withTransaction, tenants, lazy, bus }) =>
          Promise.all([
            withTransaction(work),
            tenants.withTenant(work),
            lazy.get(),
            bus.subscribe(work),
          ]),
        { deepDeps },
      )

      expect(warnings.map(String).toSorted()).toEqual([
        expect.stringContaining('`lazy.get` returned a database'),
        expect.stringContaining('`tenants.withTenant` returned a database or passed'),
        expect.stringContaining('`withTransaction` began a transaction'),
      ])
    },
  )

  it.each([
    ['a database client', createClient()],
    ['an object that holds a client', { pool: createClient() }],
    ['a template tag function', Object.assign(() => {}, { unsafe() {} })],
  ])(
    'name a database that the app uses only indirectly, through two other dependencies (database: %s)',
    async (_, driver) => {
      const warnings = await warningsOf(
        {
          db: () => driver,
          secrets: createClient,
          config: async ({ deps }) => ({ key: await deps.secrets.query() }),
          orders: ({ deps: { db } }) => ({ find: () => db }),
          shop: ({ deps: { orders, config } }) => ({ buy: async () => void orders.find(config) }),
        },
        ({ shop }) => shop.buy(),
      )

      expect(warnings).toEqual([expect.stringContaining('`db` is used by another dependency')])
    },
  )

  it('name a dependency that by chance was never delayed, and suggest raising randomRuns', () => {
    using warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const spots = new BlindSpots()
    spots.delayed('db.write')
    for (const path of ['db.read', 'mail.send']) spots.missed(path, 'Chance')

    spots.warn('shop')

    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/`mail.send`.*raise randomRuns/), { code: 'TROUPE_NOT_DELAYED' }],
    ])
  })
})

describe('the deepDeps option of exploreApp', () => {
  it.each(['factory', 'method'])(
    "makes exploreApp report that its proxies cause the failure if a dependency's %s fails only when proxied",
    async (place) => {
      const client = createClient()
      const orders = ({ deps: { db } }: Deps) => {
        if (place === 'factory') expect(db === client).toBe(true)
        return { check: async () => expect(db === client).toBe(true) }
      }

      await expect(
        warningsOf({ db: () => client, orders }, (deps) => deps['orders'].check(), {
          deepDeps: true,
        }),
      ).rejects.toThrow('It passes without the proxies')
    },
  )

  it('preserves the result when a dependency returns a native promise that has an extra property', async () => {
    const get = () => Object.assign(Promise.resolve(1), { cancel() {} })
    const use = async ({ api }: Deps) => expect(await api.get()).toBe(1)

    expect(await warningsOf({ api: () => ({ get }) }, use, { deepDeps: true })).toEqual([])
  })

  it('delays a dependency call that returns a Promise subclass, but delays no call inside a database transaction', async () => {
    const delayed: unknown[] = []
    const original = {
      query: createClient().query,
      count: () => Query.resolve(1),
      transaction: async (work: () => unknown) => await work(),
      save: async (_client: object) => {},
    }
    const views = new LateDeps(
      (path, [sql], result) => (delayed.push(typeof sql === 'string' ? sql : path), result),
      undefined,
      true,
    )
    const db = views.viewOf('db', original) as typeof original

    await db.transaction(() => db.query('first').then(db.count))
    for (const sql of ['BEGIN', 'ROLLBACK TO point', 'inside', 'COMMIT', 'after'])
      await db.query(sql)
    await db.save(createClient())

    expect(await db.count()).toBe(1)
    expect(delayed).toEqual(['db.transaction', 'COMMIT', 'after', 'db.count'])
  })

  it.each([
    [{ deepDeps: 'yes' }, "deepDeps must be true or false, got 'yes'"],
    [{ deepDeps: true, faults: 'all', randomRuns: undefined }, 'add randomRuns'],
  ])(
    'is rejected if it is not a boolean, or if randomRuns is not set: %j',
    async (options, text) => {
      await expect(warningsOf({}, () => {}, options)).rejects.toThrow(text)
    },
  )
})
