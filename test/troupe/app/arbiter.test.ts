import { pino } from 'pino'
import { actor, type AppSettings, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import type { ClusterEvent } from 'troupe/cluster'
import { GSetKey, readMajority, writeLocal, writeMajority, writeTo } from 'troupe/replicator'
import { type Harness, exploreApp, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { TestStore } from '../../../packages/troupe/src/test/test-store.ts'

const Orders = GSetKey.create<string>('orders')
const Stored = GSetKey.create<string>('stored')
const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
const Office = actor<{ type: 'Where'; replyTo: ActorRef<string> }>(
  'office',
  ({ name }) => Behaviors.receive(({ replyTo }) => (replyTo.tell(name), Behaviors.same)),
  { singleton: true },
)
const appWith = (settings: AppSettings = {}) =>
  defineApp({
    name: 'shop',
    entities: { counter },
    actors: [Office],
    durableKeys: ['stored'],
    settings,
  })
const app = appWith()
type Tools = Pick<Harness, 'run' | 'network' | 'store' | 'clock'> & {
  nodes: readonly Pick<Harness['nodes'][0], 'data' | 'cluster' | 'isRunning'>[]
}

const majority = writeMajority({ timeoutMs: 800 })
const write = async (t: Tools, node: number, consistency = majority, key = Orders) =>
  (await t.run(t.nodes[node]!.data.update(key, (set) => set.add(`${node}`), { consistency }))).type
const membersOf = (t: Tools) => t.nodes.map(({ cluster }) => cluster.state.members.length)
const uidsOf = (t: Tools) => t.nodes.map(({ cluster }) => cluster.self.uid)

function loseZone(t: Tools) {
  t.network.partition(['a'], ['b', 'c'])
  t.store.cutOff(['b', 'c'])
}

describe('writes and readiness during a partition', () => {
  it(
    'with an arbiter, a node that is cut off from a peer and the store fails majority reads and writes, but confirms writeLocal',
    { tags: 'long' },
    async () => {
      const lines: string[] = []
      const logger = pino({ timestamp: false }, { write: (line) => lines.push(line) })
      await using t = await testApp(app, { arbiter: true, logger })
      loseZone(t)
      await t.clock.advance('30s')
      expect(membersOf(t)).toEqual([1, 3, 3])
      expect(t.nodes.map(({ cluster }) => cluster.isCutOff)).toEqual([false, true, true])
      expect(lines.filter((line) => line.includes('node is cut off'))).toHaveLength(2)
      expect(await write(t, 0)).toBe('UpdateSuccess')
      const startedAt = t.clock.now()
      expect(await write(t, 1)).toBe('UpdateTimeout')
      expect(t.clock.now() - startedAt).toBe(800)
      expect(t.nodes[2].data.read(Orders)?.has('1')).toBe(true)
      expect(await write(t, 1, writeTo(2, { timeoutMs: 800 }))).toBe('UpdateSuccess')
      expect(await write(t, 1, writeLocal)).toBe('UpdateSuccess')
      const read = t.nodes[1].data.get(Orders, { consistency: readMajority({ timeoutMs: 800 }) })
      await expect(t.run(read)).rejects.toMatchObject({ code: 'READ_FAILED' })
      expect(await t.client.counter('x').add()).toBe(1)

      t.network.heal()
      t.store.heal()
      await t.clock.advance('20s')
      expect(membersOf(t)).toEqual([3, 3, 3])
      expect([...t.nodes[1].data.read(Orders)!.values()].sort()).toEqual(['0', '1'])
    },
  )

  it('a pending majority write is confirmed once the partition heals, even while the store is still down', async () => {
    const lines: string[] = []
    const logger = pino({ timestamp: false }, { write: (line) => lines.push(line) })
    await using t = await testApp(app, { arbiter: true, logger })
    const metric = async () => {
      const text = await (await t.nodes[0].fetch('/_troupe/metrics')).text()
      return /^troupe_cluster_cut_off\S* (\d)$/m.exec(text)?.[1]
    }
    t.store.fail()
    t.network.partition(['c'])
    await t.clock.advance('2s')
    expect(await metric()).toBe('1')
    const consistency = writeMajority({ timeoutMs: 60_000 })
    let reply: string | undefined
    void t.nodes[0].data
      .update(Orders, (set) => set.add('x'), { consistency })
      .then(({ type }) => (reply = type))
    await t.clock.advance('500ms')
    expect(reply).toBeUndefined()
    t.network.heal()
    await t.clock.until(() => reply === 'UpdateSuccess', '3s')
    expect(await metric()).toBe('0')
    await t.clock.until(() => lines.some((line) => line.includes('no longer cut off')), '1s')
  })

  it.each([
    [{}, 200],
    [{ readyWhenCutOff: false }, 503],
  ])(
    'readyWhenCutOff decides whether a cut-off node is ready after its node lease ends (app settings: %j, HTTP status: %i)',
    async (given, status) => {
      await using t = await testApp(appWith(given), { arbiter: true })
      const probe = async () => {
        const reply = await t.nodes[1].fetch('/_troupe/ready')
        return [reply.status, await reply.json()]
      }
      t.store.fail()
      await t.clock.advance('6s')
      expect(await probe()).toEqual([200, { ready: true }])
      t.store.heal()
      await t.clock.advance('3s')
      loseZone(t)
      await t.clock.advance('2s')
      expect(await probe()).toEqual([200, { ready: true, cutOff: true }])
      await t.clock.advance('3s')
      expect(await probe()).toEqual([status, { ready: status === 200, cutOff: true }])
    },
  )

  it('a node that is cut off from the store fails a write to a durable key with StoreFailure, even with writeLocal', async () => {
    await using t = await testApp(app, { arbiter: true })
    loseZone(t)
    expect(await write(t, 1, writeLocal, Stored)).toBe('StoreFailure')
  })

  it('without an arbiter, a node on the majority side confirms a majority write although it cannot reach the store', async () => {
    await using t = await testApp(app, { arbiter: false })
    loseZone(t)
    await t.clock.advance('3s')
    expect(await write(t, 1)).toBe('UpdateSuccess')
  })
})

describe('the test harness with arbiter: true', () => {
  it('fences all nodes during a store outage, but still confirms majority writes to non-durable keys', async () => {
    await using t = await testApp(app, { arbiter: true })
    const before = uidsOf(t)
    t.store.fail()
    await t.clock.advance('10s')
    expect(t.nodes.map(({ cluster }) => cluster.isFenced)).toEqual([true, true, true])
    expect(await write(t, 0)).toBe('UpdateSuccess')
    expect(await write(t, 0, majority, Stored)).not.toBe('UpdateSuccess')
    t.store.heal()
    expect(await t.client.counter('x').add()).toBe(1)
    expect(uidsOf(t)).toEqual(before)
  })

  it(
    'evicts a node that cannot reach the store, even while the test skips virtual time',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { arbiter: true })
      await t.clock.advance('2h')
      t.store.cutOff([t.nodes[0]])
      await t.clock.advance('2m')
      expect(t.nodes.slice(1).map(({ cluster }) => cluster.state.members.length)).toEqual([2, 2])
    },
  )

  it('recovers the durable keys of a crashed node when a replacement node starts', async () => {
    await using t = await testApp(app, { arbiter: true, nodes: 4 })
    await t.nodes[3]!.leave()
    t.network.partition(['c'])
    expect(await write(t, 2, writeLocal, Stored)).toBe('UpdateSuccess')
    t.nodes[2].crash()
    t.network.heal()
    await t.clock.advance('10s')
    expect(t.nodes[0].data.read(Stored)).toBeUndefined()
    await t.nodes[3]!.restart()
    await t.clock.until(() => t.nodes[0].data.read(Stored)?.has('2') === true)
  })

  it('retransmits and delivers all messages sent during a 3-second partition once the partition heals', async () => {
    await using t = await testApp(app, { arbiter: true })
    const probe = t.nodes[1].createProbe<string>()
    const where = () => refOf(t.nodes[1], Office).tell({ type: 'Where', replyTo: probe.ref })
    where()
    await probe.expectMessage('a')
    await t.clock.advance('5s')
    t.network.partition(['b'])
    for (let i = 0; i < 30; i++) {
      where()
      await t.clock.advance(100)
    }
    t.network.heal()
    await probe.expectNoMessage(150)
    expect(await probe.receiveMessages(30)).toEqual(Array(30).fill('a'))
  })

  it('removes a downed node within two seconds, and sets isReplaced in its MemberRemoved event', async () => {
    await using t = await testApp(app, { arbiter: true })
    const [a, b] = t.nodes
    const events = b.createProbe<ClusterEvent>()
    b.cluster.subscribe(events.ref)
    b.cluster.down(a.cluster.self.address)
    await t.clock.advance('2s')
    const removed = t.messages({ type: 'MemberRemoved' }).map(({ message }) => message)
    expect(removed).toMatchObject([{ previousStatus: 'Down', isReplaced: true }])
  })

  it.each([50, 800])(
    'completes a majority read within %i ms when two of five nodes have just been evicted and one more node crashes',
    { tags: 'long' },
    async (timeoutMs) => {
      await using t = await testApp(app, { arbiter: true, nodes: 5 })
      const [a, , c, ...evicted] = t.nodes
      expect(await write(t, 0)).toBe('UpdateSuccess')
      for (const node of evicted) node.crash()
      await t.clock.until(() => a.cluster.state.members.length === 3)
      c.crash()
      const read = a.data.get(Orders, { consistency: readMajority({ timeoutMs }) })
      expect((await t.run(read)).type).toBe('GetSuccess')
    },
  )

  it('routes client calls to the side of a partition that can still reach the store', async () => {
    await using t = await testApp(app, { arbiter: true })
    expect(t.nodes.map(({ cluster }) => cluster.isFenced)).toEqual([false, false, false])
    t.network.partition(['c'])
    t.store.cutOff(['a', 'b'])
    expect(await t.client.counter('x').add()).toBe(1)
  })

  it(
    'simulateApp cuts nodes off from the store, and exploreApp runs the app with an arbiter',
    { tags: 'long' },
    async () => {
      const cutOff = vi.spyOn(TestStore.prototype, 'cutOff')
      onTestFinished(() => cutOff.mockRestore())
      let wasFenced = false
      await simulateApp(app, { arbiter: true, seeds: 3 }, async (t) => {
        const faults = t.faults({ duration: '40s', count: 0 })
        for (let second = 0; second < 40; second++) {
          await t.clock.advance('1s')
          const fenced = t.nodes.filter((node) => node.isRunning && node.cluster.isFenced)
          wasFenced ||= fenced.length === 1
        }
        await faults
      })
      expect(wasFenced).toBe(true)
      expect(cutOff).toHaveBeenCalledTimes(3)
      const { runs } = await exploreApp(app, { arbiter: true }, async (t) => {
        expect(t.nodes[0].cluster.settings.arbiter).toBeDefined()
        expect(await t.client.counter('x').add()).toBe(1)
      })
      expect(runs).toBeGreaterThan(0)
    },
  )

  it(
    'supports network delays and evicts cut-off nodes when the test runs in real time (real: true)',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { arbiter: true, real: true })
      t.network.delay(50, ['a'])
      const startedAt = performance.now()
      expect(await write(t, 0, writeMajority({ timeoutMs: 30_000 }))).toBe('UpdateSuccess')
      expect(performance.now() - startedAt).toBeGreaterThan(95)
      loseZone(t)
      await t.clock.until(() => membersOf(t)[0] === 1)
      expect(await write(t, 1)).toBe('UpdateTimeout')
    },
  )

  it(
    'clears the timeouts of pending store requests when a real-time test (real: true) stops the app',
    { tags: 'long' },
    async () => {
      const t = await testApp(app, { arbiter: true, real: true, nodes: 1 })
      const [started, cleared] = [
        vi.spyOn(globalThis, 'setTimeout'),
        vi.spyOn(globalThis, 'clearTimeout'),
      ]
      onTestFinished(() => void vi.restoreAllMocks())
      const timeouts = () =>
        started.mock.results
          .filter((_, i) => started.mock.calls[i]![1] === 10_000)
          .map(({ value }) => value)
      t.store.cutOff(['a'])
      await t.clock.until(() => timeouts().length > 0)
      await t.stop()
      const ended = cleared.mock.calls.flat()
      expect(timeouts().filter((timer) => !ended.includes(timer))).toHaveLength(0)
    },
  )
})

it.each([false, true])(
  'network.delay adds one round trip to a majority write that must cross a delayed link (arbiter: %s)',
  async (arbiter) => {
    await using t = await testApp(app, { arbiter })
    const tookMs = async (node: number, consistency = majority) => {
      await t.clock.advance('1s')
      const startedAt = t.clock.now()
      const update = t.nodes[node]!.data.update(Orders, (set) => set.add(`${startedAt}`), {
        consistency,
      })
      expect((await t.run(update)).type).toBe('UpdateSuccess')
      return 10 * Math.floor((t.clock.now() - startedAt) / 10)
    }
    t.network.delay('40ms', ['a'])
    expect([await tookMs(0), await tookMs(0, writeLocal), await tookMs(1)]).toEqual([80, 0, 0])
    t.network.delay(100)
    expect(await tookMs(1)).toBe(200)
    t.network.heal()
    t.network.delay(20, ['b'])
    expect([await tookMs(0), await tookMs(1)]).toEqual([0, 40])
  },
)

it('a new shard coordinator takes over even if the injected network delay exceeds the sharding retry interval', async () => {
  await using t = await testApp(app, { sharding: { retryMs: 100 } })
  for (const { system } of t.nodes)
    Object.assign(system.platform.network!, { injectedDelayMs: 400 })
  t.network.delay(400)
  await t.nodes[0].leave()
  expect(await t.client.counter('x').add()).toBe(1)
})

it('testApp rejects unknown nodes, invalid delays and invalid arbiter settings with specific errors', async () => {
  await using t = await testApp(app, { nodes: 1, arbiter: true })
  expect(() => t.store.cutOff(['x'])).toThrow('there is no node x; the nodes are a')
  expect(() => t.store.cutOff('a' as never)).toThrow('store.cutOff takes an array of nodes')
  expect(() => t.network.delay(5, ['x'])).toThrow('there is no node x')
  expect(() => t.network.delay('soon' as never)).toThrow(/network.delay must be .* got soon/)
  expect(() => t.network.delay(-1)).toThrow('got -1')
  await expect(testApp(app, { arbiter: 'yes' as never })).rejects.toThrow('arbiter must be true')
  expect(() => appWith({ readyWhenCutOff: 'no' as never })).toThrow('settings.readyWhenCutOff')
})
