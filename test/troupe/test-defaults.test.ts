import { entity } from 'troupe'
import { exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import { defineApp } from '../kits/app.ts'
import { TestCluster } from '../kits/cluster.ts'

const base = { name: 'shop', defaults: '0.9' } as const
const downing = { strategy: 'KeepMajority' } as const

describe('the cluster arbiter in tests', () => {
  it.each([
    [{}, {}, true],
    [{}, { real: true }, true],
    [{ defaults: undefined }, {}, false],
    [{}, { arbiter: false }, false],
    [{}, { cluster: { downing } }, false],
    [{}, { cluster: { acceptablePauseMs: 1_000 } }, false],
    [{ settings: { cluster: { seeds: [] } } }, {}, false],
    [{ settings: { cluster: { seeds: [] } } }, { arbiter: true }, true],
  ])(
    'is on by default under testApp if the app sets `defaults` and no other membership settings (app: %j, testApp options: %j, arbiter on: %s)',
    async (app, options, isOn) => {
      await using t = await testApp(defineApp({ ...base, ...app }), { nodes: 1, ...options })
      expect(t.nodes[0].cluster.settings.arbiter !== undefined).toBe(isOn)
    },
  )

  it.each([
    [{}, true],
    [{ settings: () => ({ roles: ['api'] }) }, true],
    [{ defaults: undefined }, false],
    [{ arbiter: false }, false],
    [{ settings: () => ({ downing }) }, false],
    [{ seedNodes: async () => ['a:2551'] }, false],
  ])(
    'is on by default in a TestCluster with `defaults`, unless downing or seed nodes are set (options: %o, arbiter on: %s)',
    async (options, isOn) => {
      await using t = await TestCluster.start({ nodes: 2, defaults: '0.9', ...options })
      expect(t.nodes[1].cluster.settings.arbiter !== undefined).toBe(isOn)
    },
  )
})

describe('the disposeDeps option of the test harness', () => {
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
    "disposes each node's own dependency once, and does not dispose a dependency that the nodes share: %j",
    async (options) => {
      const { app, shared, ends } = shop()
      for (let test = 0; test < 3; test++) {
        await (await testApp(app, options)).stop()
        expect([ends(), shared.ends]).toEqual([[1], 0])
      }
    },
  )

  it('also disposes the dependencies of nodes that were restarted, have left or were replaced in a deploy', async () => {
    const { app, shared, made, ends } = shop()
    const t = await testApp(app)
    await t.deploy(app)
    await t.nodes[1].leave()
    await t.nodes[2].restart()
    await t.stop()
    expect([made.length, ends(), shared.ends]).toEqual([7, [1], 0])
  })

  it('does not dispose a shared dependency when the only node is redeployed', async () => {
    const { app, shared, ends } = shop()
    const t = await testApp(app, { nodes: 1 })
    await t.deploy(app)
    await t.stop()
    expect([ends(), shared.ends]).toEqual([[1], 0])
  })

  it('disposes the dependencies after each run of simulateApp and exploreApp, including a run that fails', async () => {
    const { app, shared, made, ends } = shop()
    const scenario = async () => expect(made.filter((pool) => pool.ends === 0)).toHaveLength(1)
    await simulateApp(app, { nodes: 1, seeds: 3 }, scenario)
    await exploreApp(app, { nodes: 1, faults: [], randomRuns: 3 }, scenario)
    await expect(
      simulateApp(app, { nodes: 1, shrinkRunsMax: 0 }, () => Promise.reject(new Error('wrong'))),
    ).rejects.toThrow('wrong')
    expect([ends(), shared.ends]).toEqual([[1], 0])
  })

  it('does not dispose a dependency that the test passes in, and disposes nothing when the option is off', async () => {
    const [{ app, ends }, own] = [shop(), openPool()]
    await (await testApp(app, { nodes: 1, deps: { own } })).stop()
    await (await testApp(app, { nodes: 1, disposeDeps: false })).stop()
    await (await testApp(defineApp({ ...app, defaults: undefined }), { nodes: 1 })).stop()
    expect([ends(), own.ends]).toEqual([[0], 0])
  })

  it('prints a warning for a disposer that throws or hangs, without failing the test', async () => {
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

it('a testApp keeps its virtual clock when the testApp of an earlier, timed-out test stops late', async () => {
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
