/** Runs the code of docs/recipes/replicated-recipes.md for a simulated week, and likewise the forms that the page warns of. */
import {
  type App,
  defineApp,
  type DistributedData as Data,
  LWWMapKey,
  LWWRegisterKey,
  ORSetKey,
} from 'troupe'
import { describe, expect, it } from 'vitest'
import { seeds } from '../../simulation/seeds.ts'
import { manualApp, type Untyped } from './manual-app.ts'
import { cache, cart, flags, position, presence, quota } from './uses.ts'
import { week } from './week.ts'

const recipeWith = (text: string) => manualApp('recipes/replicated-recipes.md', text)
const recipes = {
  flags: await recipeWith('const Flags'),
  presence: await recipeWith('const Heartbeats'),
  cache: await recipeWith('const Cached'),
  cart: await recipeWith('const Cart'),
  position: await recipeWith('const At'),
  quota: await recipeWith('const Used'),
}
const uses = { flags, presence, cache, cart, position, quota }
type Name = keyof typeof recipes

describe('a recipe for replicated data', { timeout: 900_000 }, () => {
  it.for(Object.keys(recipes) as Name[])(
    'agrees with a ledger for a week, and its data does not grow: %s',
    async (name) => {
      const { app, scope } = recipes[name]
      for (let seed = 1; seed <= seeds(3, 1); seed++)
        expect(await week(app as App, uses[name](scope), seed)).toBeGreaterThan(500)
    },
  )
})

describe('the week detects the fault of', { timeout: 900_000 }, () => {
  /** Runs a recipe with some of its functions, and of its app's options, replaced. */
  function changed(name: Name, functions: object, options: object = {}) {
    const { app, scope } = recipes[name]
    return week(defineApp({ ...app, ...options }) as App, uses[name]({ ...scope, ...functions }))
  }

  it('presence in an ORSet', async () => {
    const Users = (room: string) => ORSetKey.create<string>(`users/${room}`)
    const result = changed('presence', {
      heartbeat: (data: Data, room: string, user: string) =>
        data.update(Users(room), (users) => users.add(user)),
      leave: (data: Data, room: string, user: string) =>
        data.update(Users(room), (users) => users.remove(user)),
      online: (data: Data, room: string) => [...(data.read(Users(room))?.values() ?? [])],
    })

    await expect(result).rejects.toThrow('is still listed')
  })

  it('presence in a key for each user, which a page keeps reading', async () => {
    const Until = (name: string) => LWWRegisterKey.create<number>(name)
    const set = (ms: number) => (data: Data, room: string, user: string, now: number) =>
      data.update(Until(`${room}/${user}`), (until) => until.set(now + ms))
    const online = (data: Data, room: string, now: number) =>
      [...data.keys()]
        .filter((name) => name.startsWith(room) && data.read(Until(name))!.value! > now)
        .map((name) => name.split('/')[1])
    const settings = { replicator: { expireAfterMs: { '*': 600_000 } } }
    const result = changed(
      'presence',
      { heartbeat: set(30_000), leave: set(0), online },
      { settings },
    )

    await expect(result).rejects.toThrow('the keys grow')
  })

  it('a cache that invalidates with delete', async () => {
    const invalidate = (data: Data, id: string) => data.delete(recipes.cache.scope.Cached(id))

    await expect(changed('cache', { invalidate })).rejects.toThrow('was loaded twice in a row')
  })

  it('a durable cart that is deleted at checkout', async () => {
    const remove = (data: Data, customer: string) => data.delete(recipes.cart.scope.Cart(customer))

    await expect(changed('cart', { remove })).rejects.toThrow(/keeps failing.*was deleted/)
  })

  it('a cart that writes count + 1', async () => {
    const { CONFIRMED } = recipes.cart.scope
    const Lines = (customer: string) =>
      LWWMapKey.create<string, { count: number }>(`cart/${customer}`)
    const countOf = (lines: Untyped): number => lines?.get('tea')?.count ?? 0
    const change = (data: Data, customer: string, by: number) =>
      data.update(
        Lines(customer),
        (lines) => lines.put('tea', { count: countOf(lines) + by }),
        CONFIRMED,
      )
    const result = changed('cart', {
      add: (data: Data, customer: string) => change(data, customer, 1),
      remove: (data: Data, customer: string, ids: string[]) => change(data, customer, -ids.length),
      async clicksOf(data: Data, customer: string) {
        await data.get(Lines(customer), { consistency: CONFIRMED.readFirst })
        return new Map(Array.from({ length: countOf(data.read(Lines(customer))) }).entries())
      },
    })

    await expect(result).rejects.toThrow(/has \d+ of \d+ items/)
  })
})
