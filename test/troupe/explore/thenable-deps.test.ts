import { defineApp, entity } from 'troupe'
import { exploreApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

describe('exploreApp with randomRuns', () => {
  interface Db {
    read(): Promise<number>
    write(count: number): Promise<unknown>
    select(): PromiseLike<number>
  }
  const stock = entity('stock', {
    deps: {} as { db: Db },
    state: 0,
    methods: {
      count: async (self) => await self.deps.db.select(),
      add: async ({ deps: { db } }) => void (await db.write((await db.read()) + 1)),
    },
  })
  function db(): Db {
    let count = 0
    return {
      read: async () => count,
      write: async (next) => (count = next),
      // oxlint-disable-next-line unicorn/no-thenable
      select: () => ({ then: (resolve) => Promise.resolve(count).then(resolve) }),
    }
  }
  const app = defineApp({ name: 'shop', entities: { stock }, deps: { db } })

  it('passes when a dependency returns a thenable that is not a Promise, such as a query builder', async () => {
    using _ = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    const result = await exploreApp(
      app,
      { nodes: 1, faults: [], randomRuns: 2, strict: 'all' },
      async (t) => {
        expect(await t.client.stock('a').count()).toBe(0)
      },
    )
    expect(result).toEqual({ runs: 2 })
  })
})
