import { TestCluster } from '@troupe/testkit/cluster'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { actor, Behaviors, defineApp, entity } from 'troupe'
import { exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const base = { name: 'shop' } as const
const downing = { strategy: 'KeepMajority' } as const

describe('the cluster arbiter in tests', () => {
  it.each([
    [{}, {}, true],
    [{}, { real: true }, true],
    [{}, { arbiter: false }, false],
    [{}, { cluster: { downing } }, false],
    [{}, { cluster: { acceptablePauseMs: 1_000 } }, false],
    [{ settings: { cluster: { seeds: [] } } }, {}, false],
    [{ settings: { cluster: { seeds: [] } } }, { arbiter: true }, true],
  ])(
    'is on by default under testApp if the app has no other membership settings (app: %j, testApp options: %j, arbiter on: %s)',
    async (app, options, isOn) => {
      await using t = await testApp(defineApp({ ...base, ...app }), { nodes: 1, ...options })
      expect(t.nodes[0].cluster.settings.arbiter !== undefined).toBe(isOn)
    },
  )

  it.each([
    [{}, true],
    [{ settings: () => ({ roles: ['api'] }) }, true],
    [{ arbiter: false }, false],
    [{ settings: () => ({ downing }) }, false],
    [{ seedNodes: async () => ['a:2551'] }, false],
  ])(
    'is on by default in a TestCluster, unless downing or seed nodes are set (options: %o, arbiter on: %s)',
    async (options, isOn) => {
      await using t = await TestCluster.start({ nodes: 2, ...options })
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
      expect.stringContaining('of hangs did not finish'),
      expect.stringContaining('of throws failed'),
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

it('a test prints a handled MessageAdaptionFailure', async () => {
  using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
  const Ignoring = actor('ignoring', () =>
    Behaviors.setup((context) => {
      context.messageAdapter((text: string) => JSON.parse(text)).tell('{')
      return Behaviors.receive(
        () => Behaviors.same,
        () => Behaviors.same,
      )
    }),
  )
  const app = defineApp({ name: 'app', actors: [Ignoring] })
  await using t = await testApp(app, { nodes: 1, strict: false })
  await t.clock.advance('1s')

  expect(
    printed.mock.calls.filter(([text]) => /message conversion failed/.test(text)),
  ).toHaveLength(1)
})

it('virtual time passes while a real database waits for a lock', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [[database]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
  onTestFinished(() => void (client.destroy(), database.destroy(), server.close()))
  const row = entity('row', {
    state: 0,
    methods: {
      async lock() {
        // The holder of the lock needs virtual time.
        setTimeout(() => database.write('granted'), 5)
        client.write('lock')
        return String(await once(client, 'data'))
      },
    },
  })
  await using t = await testApp(defineApp({ name: 'app', entities: { row } }), { nodes: 1 })

  using warn = vi.spyOn(process, 'emitWarning')

  expect(await t.client.row('1').lock()).toBe('granted')
  // Otherwise, virtual time would stand still until the kit gives up on the socket.
  expect(warn).not.toHaveBeenCalled()
}, 15_000)
