import { TestCluster } from '@troupe/testkit/cluster'
import { defineApp, entity } from 'troupe'
import { exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

const base = { name: 'shop', defaults: '0.9' } as const
const downing = { strategy: 'KeepMajority' } as const

describe('the arbiter', () => {
  it.each([
    [{}, {}, true],
    [{}, { real: true }, true],
    [{ defaults: undefined }, {}, false],
    [{}, { arbiter: false }, false],
    [{}, { cluster: { downing } }, false],
    [{}, { cluster: { acceptablePauseMs: 1_000 } }, false],
    [{ settings: { cluster: { seeds: [] } } }, {}, false],
    [{ settings: { cluster: { seeds: [] } } }, { arbiter: true }, true],
  ])('of the app %j under testApp with %j: %s', async (app, options, isOn) => {
    await using t = await testApp(defineApp({ ...base, ...app }), { nodes: 1, ...options })
    expect(t.nodes[0].cluster.settings.arbiter !== undefined).toBe(isOn)
  })

  it.each([
    [{}, true],
    [{ settings: () => ({ roles: ['api'] }) }, true],
    [{ defaults: undefined }, false],
    [{ arbiter: false }, false],
    [{ settings: () => ({ downing }) }, false],
    [{ seedNodes: async () => ['a:2551'] }, false],
  ])('of a TestCluster with %o: %s', async (options, isOn) => {
    await using t = await TestCluster.start({ nodes: 2, defaults: '0.9', ...options })
    expect(t.nodes[1].cluster.settings.arbiter !== undefined).toBe(isOn)
  })
})

describe('disposeDeps', () => {
  const openPool = () => ({
    ends: 0,
    async [Symbol.asyncDispose]() {
      this.ends++
    },
  })
  function shop() {
    const [made, shared] = [[] as { ends: number }[], openPool()]
    const deps = { own: () => (made[made.length] = openPool()), shared: () => shared }
    return {
      app: defineApp({ ...base, deps }),
      shared,
      made,
      ends: () => [...new Set(made.map(({ ends }) => ends))],
    }
  }

  it.each([{ nodes: 1 }, { nodes: 3 }, { nodes: 1, real: true }])(
    'disposes each pool once, and no shared one, with %j',
    async (options) => {
      const { app, shared, ends } = shop()
      for (let test = 0; test < 3; test++) {
        await (await testApp(app, options)).stop()
        expect([ends(), shared.ends]).toEqual([[1], 0])
      }
    },
  )

  it('covers nodes that have crashed, left or been deployed', async () => {
    const { app, shared, made, ends } = shop()
    const t = await testApp(app)
    await t.deploy(app)
    await t.nodes[1].leave()
    await t.nodes[2].restart()
    await t.stop()
    expect([made.length, ends(), shared.ends]).toEqual([7, [1], 0])
  })

  it('spares a shared pool when the only node is deployed', async () => {
    const { app, shared, ends } = shop()
    const t = await testApp(app, { nodes: 1 })
    await t.deploy(app)
    await t.stop()
    expect([ends(), shared.ends]).toEqual([[1], 0])
  })

  it('disposes after each run of a search, also one that fails', async () => {
    const { app, shared, made, ends } = shop()
    const scenario = async () => expect(made.filter((pool) => pool.ends === 0)).toHaveLength(1)
    await simulateApp(app, { nodes: 1, seeds: 3 }, scenario)
    await exploreApp(app, { nodes: 1, faults: [], randomRuns: 3 }, scenario)
    await expect(
      simulateApp(app, { nodes: 1, shrinkRunsMax: 0 }, () => Promise.reject(new Error('wrong'))),
    ).rejects.toThrow('wrong')
    expect([ends(), shared.ends]).toEqual([[1], 0])
  })

  it('spares what the test passes in, and everything if it is off', async () => {
    const [{ app, ends }, own] = [shop(), openPool()]
    await (await testApp(app, { nodes: 1, deps: { own } })).stop()
    await (await testApp(app, { nodes: 1, disposeDeps: false })).stop()
    await (await testApp(defineApp({ ...app, defaults: undefined }), { nodes: 1 })).stop()
    expect([ends(), own.ends]).toEqual([[0], 0])
  })

  it('warns of a disposer that throws or hangs, and passes', async () => {
    using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
    const deps = {
      throws: () => ({ [Symbol.dispose]: () => JSON.parse('{') }),
      hangs: () => ({ [Symbol.asyncDispose]: () => new Promise(() => {}) }),
    }
    await (await testApp(defineApp({ ...base, deps }))).stop()
    expect(printed.mock.calls.flat()).toEqual([
      expect.stringContaining('of throws failed'),
      expect.stringContaining('of hangs did not finish'),
    ])
  })
})

it('keeps virtual time when an earlier test, which has timed out, ends', async () => {
  let isSleeping = false
  const sleep = async () => {
    const from = Date.now()
    isSleeping = true
    await new Promise((resolve) => setTimeout(resolve, 10_000))
    return Date.now() - from
  }
  const app = defineApp({
    ...base,
    entities: { job: entity('job', { state: 0, methods: { sleep } }) },
  })
  const [old, realDate] = [await testApp(app, { nodes: 1 }), Date]
  const ended = old.clock.until(() => isSleeping, '1h').then(() => old.stop())
  await using t = await testApp(app, { nodes: 1 })
  expect(await t.client.job('a').sleep()).toBe(10_000)
  await ended
  expect(Date).toBe(realDate)
})
