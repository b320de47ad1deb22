import { Behaviors } from '@troupe/actor'
import { EntityType } from '@troupe/sharding'
import { actor, defineApp, depsOf, refOf } from 'troupe'
import { exploreApp, type ExploreOptions } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { LateDeps } from '../../../packages/troupe/src/test/late-deps.ts'

class Seats {
  readonly #buyers: string[] = []
  get sold() {
    return this.#buyers.length
  }
  reset() {
    this.#buyers.length = 0
  }
  async isFree() {
    return this.#buyers.length === 0
  }
  async take(buyer: string) {
    this.#buyers.push(buyer)
  }
  async takeIfFree(buyer: string) {
    if (this.#buyers.length === 0) this.#buyers.push(buyer)
  }
}

/** Two desks get a request 5 ms apart. No message passes between actors. */
function exploreDesks(
  sell: (seats: Seats, buyer: string) => Promise<unknown>,
  options: ExploreOptions<never>,
) {
  const database = new Seats()
  const Desk = actor<{ type: 'Buy'; buyer: string }>('desk', () =>
    Behaviors.receive(async ({ buyer }, { system }) => {
      await sell(depsOf<{ database: Seats }>(system).database, buyer)
      return Behaviors.same
    }),
  )
  const app = defineApp({
    name: 'hall',
    entities: {},
    actors: [Desk],
    deps: { database: () => database },
  })
  return exploreApp(app, { nodes: 2, faults: ['lose'], ...(options as object) }, async (t) => {
    t.nodes[0].deps.database.reset()
    expect(await t.nodes[0].deps.database.isFree()).toBe(true)
    refOf(t.nodes[0], Desk).tell({ type: 'Buy', buyer: 'ann' })
    await t.clock.advance(5)
    refOf(t.nodes[1], Desk).tell({ type: 'Buy', buyer: 'bob' })
    await t.clock.advance('2s')
    expect(database.sold).toBe(1)
  })
}

const failureOf = (search: Promise<unknown>) =>
  search.then(
    () => expect.unreachable('it passed'),
    (error: Error & { id: string }) => error,
  )

describe('the random runs of exploreApp', () => {
  it('find a check-then-write race on a dependency, describe it, and report an id that reproduces it', async () => {
    const sell = async (seats: Seats, buyer: string) => (await seats.isFree()) && seats.take(buyer)

    const { message, id } = await failureOf(exploreDesks(sell, { randomRuns: 20 }))

    expect(message).toMatch(
      /^exploreApp: `database.isFree` returned to desk on a after `database.take` from desk on b, and the scenario failed/,
    )
    expect(message).toMatch(
      /desk on b calls database.take\('bob'\)[^]*desk on a gets true from database.isFree\(\), \d+ ms late/,
    )
    expect((await failureOf(exploreDesks(sell, { only: id }))).message).toBe(message)
  })

  it('pass an app that checks and writes in one atomic call, and do not count toward runsMax', async () => {
    const search = exploreDesks((seats, buyer) => seats.takeIfFree(buyer), {
      randomRuns: 6,
      runsMax: 1,
    })

    expect(await search).toEqual({ runs: 6 })
  })

  it('find a failure that depends only on the random seed, without any fault', async () => {
    let [isFirst, first] = [true, 0]
    const search = exploreDesks(
      async (seats, buyer) => {
        if (buyer !== 'ann') return
        const draw = Math.random()
        if (isFirst) [isFirst, first] = [false, draw]
        if (draw === first) await seats.take(buyer)
      },
      { randomRuns: 3 },
    )

    expect((await failureOf(search)).message).toMatch(
      /the run had the seed \d+ and no fault.*random choice/,
    )
  })

  it('report when the app fails only because its dependency is wrapped in a proxy', async () => {
    const sell = (seats: Seats, buyer: string) =>
      Seats.prototype.takeIfFree.call(seats, buyer).catch(() => {})

    const { message } = await failureOf(exploreDesks(sell, { faults: [], randomRuns: 1 }))

    expect(message).toContain('It passes without the proxies')
  })

  it('reject an `only` option that names a run number greater than randomRuns', async () => {
    const search = exploreDesks((seats, buyer) => seats.takeIfFree(buyer), {
      randomRuns: 5,
      only: 'random-6',
    })

    await expect(search).rejects.toThrow('random-1 to random-5')
  })

  it.each([1.5, -1, '10', Infinity])(
    'reject a randomRuns value that is not a whole number: %j',
    async (randomRuns) => {
      await expect(exploreDesks(async () => {}, { randomRuns } as never)).rejects.toThrow(
        'randomRuns must be a whole number',
      )
    },
  )
})

it("exploreApp's report shows a delayed message with its fields, even if many messages follow it", async () => {
  const seen: number[] = []
  const Gauge = EntityType.create<{ type: 'Reading'; serial: number }>('gauge', () =>
    Behaviors.receive(() => (seen.push(Date.now()), Behaviors.same)),
  )
  const Sensor = EntityType.create<{ type: 'Tick'; serial: number }>('sensor', () =>
    Behaviors.receive(({ serial }, context) => {
      refOf(context, Gauge, 'g').tell({ type: 'Reading', serial })
      context.timers.startSingleTimer('tick', { type: 'Tick', serial: serial + 1 }, 100)
      return Behaviors.same
    }),
  )
  const app = defineApp({ name: 'plant', entities: { gauge: Gauge, sensor: Sensor } })
  const messages: ExploreOptions['messages'] = ({ message }) =>
    message.type === 'Reading' && message.serial === 2

  const { message } = await failureOf(
    exploreApp(app, { nodes: 1, faults: ['delay'], delayMs: 2_500, messages }, async (t) => {
      seen.length = 0
      t.client.sensor('s').tell({ type: 'Tick', serial: 1 })
      await t.clock.advance('10s')
      expect(seen[1]! - seen[0]!).toBeLessThan(2_000)
    }),
  )

  expect(message).toMatch(
    /fault on the way of sensor\/s → gauge\/g on a: Reading { serial: 2 }[^]* ago {2}sensor\/s → gauge\/g on a: Reading { serial: 2 }\n.*serial: 3/,
  )
})

describe('the LateDeps proxy of a dependency', () => {
  const viewOf = <T>(dep: T) => {
    const paths: string[] = []
    const view = new LateDeps((path, _, result) => (paths.push(path), result)).viewOf(
      'dep',
      dep,
    ) as T
    return { view, paths }
  }

  it('intercepts the promises returned by a function dependency, and by methods of nested objects, frozen objects and class instances', async () => {
    const { view, paths } = viewOf({
      a: { b: Object.freeze({ get: async () => 1 }) },
      one: new Seats(),
      two: new Seats(),
    })
    const send = viewOf(async (n: number) => n + 1)

    expect([
      await view.a.b.get(),
      await view.one.isFree(),
      await view.two.isFree(),
      await send.view(1),
    ]).toEqual([1, true, true, 2])
    expect([...paths, ...send.paths]).toEqual([
      'dep.a.b.get',
      'dep.one.isFree',
      'dep.two.isFree',
      'dep',
    ])
    expect([view.one instanceof Seats, view.a.b.get === view.a.b.get, view.one.sold]).toEqual([
      true,
      true,
      0,
    ])
  })

  it('does not read missing properties of a configuration object that throws on such reads', () => {
    const env = new Proxy(
      { port: 80 },
      { get: (all, name) => Reflect.get(all, name) ?? expect.unreachable(String(name)) },
    )

    expect([viewOf(env).view.port, viewOf(() => env).view().port]).toEqual([80, 80])
  })

  it('returns plain data, synchronous results and lazy query objects unchanged', () => {
    class Query extends Promise<number> {}
    const dep = {
      config: { limits: [1] },
      cache: new Map(),
      query: () => query,
      request: () => request,
      count: () => 1,
      Failure: RangeError,
    }
    const [query, request] = [
      new Query(() => {}),
      Object.assign(Promise.resolve(), { json: () => {} }),
    ]
    const { view, paths } = viewOf(dep)

    for (const key of ['config', 'cache'] as const) expect(view[key]).toBe(dep[key])
    expect([view.query() === query, view.request() === request, view.count(), paths]).toEqual([
      true,
      true,
      1,
      [],
    ])
    expect(new view.Failure('x')).toBeInstanceOf(view.Failure)
  })
})
