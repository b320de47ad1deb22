import { pino } from 'pino'
import {
  type ActorRef,
  Behaviors,
  defineApp,
  EntityType,
  type NodeContext,
  refOf,
  request,
} from 'troupe'
import {
  GCounterKey,
  LWWMapKey,
  PNCounterMapKey,
  ResettableCounterKey,
  writeAll,
  writeMajority,
} from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { CapturedLogs } from 'troupe/testkit'
import { describe, expect, it, onTestFinished } from 'vitest'

const Flags = LWWMapKey.create<string, number>('flags')
const Cart = LWWMapKey.create<string, number>('cart/ann')
const InMemory = LWWMapKey.create<string, number>('in-memory')
const MINUTE = 60_000
const MAJORITY = { consistency: writeMajority({ timeoutMs: 1_500 }) }
const ALL = { consistency: writeAll({ timeoutMs: 1_500 }) }

/** A cluster whose nodes each have a wall clock that the test can offset, also for their next start. */
async function cluster(nodes = 3, arbiter = true) {
  const offsets = new Map<string, number>()
  const clock = ({ name, system }: NodeContext) => {
    const { clock: own } = system.platform
    const read = own.wallMs.bind(own)
    own.wallMs = () => read() + (offsets.get(name) ?? 0)
    return {}
  }
  const release = (durableKeys: string[]) =>
    defineApp({
      name: 'shop',
      durableKeys,
      deps: { clock },
      settings: { replicator: { expireAfterMs: { 'cart/*': 30 * MINUTE } } },
    })
  const lines: { msg: string }[] = []
  const logger = pino({ level: 'warn' }, { write: (line) => lines.push(JSON.parse(line)) })
  const app = release(['flags', 'cart/*', 'count/*'])
  const t = await testApp(app, { nodes, arbiter, logger, strict: false })
  onTestFinished(() => t.stop())
  type Node = (typeof t.nodes)[0]
  return {
    t,
    offsets,
    release,
    nodes: t.nodes as unknown as [Node, Node, Node, ...Node[]],
    put: async (node: Node, name: string, key = Flags) =>
      (await t.run(node.data.update(key, (map) => map.put(name, 1), MAJORITY))).type,
    namesOn: (node: Node, key = Flags) => [...(node.data.read(key)?.keys() ?? [])].sort().join(),
    warnings: (start: string) => lines.filter(({ msg }) => msg.startsWith(start)),
  }
}

describe('a confirmed write of a durable key', () => {
  it.each([0, 1, 2])(
    'is on the only node that starts after a crash of all nodes, if node %i crashed before the write',
    async (first) => {
      const { t, nodes, put, namesOn } = await cluster()
      const writer = nodes[(first + 1) % 3]!
      await put(writer, 'early')
      await t.clock.advance('1s')
      nodes[first]!.crash()
      expect(await put(writer, 'late')).toBe('UpdateSuccess')
      for (const node of nodes) node.crash()
      await t.clock.advance('72h')
      await writer.restart()

      expect(namesOn(writer)).toBe('early,late')
    },
  )

  it('reaches the survivor when both nodes that confirmed it are evicted, and none is replaced', async () => {
    const { t, nodes, put, namesOn } = await cluster()
    const [a, b, c] = nodes
    t.network.partition([c])
    expect(await put(a, 'sale')).toBe('UpdateSuccess')
    for (const node of [a, b]) node.crash()
    expect(namesOn(c)).toBe('')
    await t.clock.advance('15s')

    expect(namesOn(c)).toBe('sale')
  })

  it('is awaited by a starting node while the store fails, instead of being left out', async () => {
    const { t, nodes, put, namesOn, warnings } = await cluster()
    const [a, , c] = nodes
    c.crash()
    await put(a, 'sale')
    for (const node of nodes) node.crash()
    t.store.fail(0.3)
    await a.restart()

    expect(namesOn(a)).toBe('sale')
    expect(warnings('the stored copy')).toEqual([])
  })
})

it('a key in memory survives if the only node leaves just as it admits its replacement', async () => {
  const { t, nodes, put, namesOn } = await cluster(2)
  const [a, b] = nodes
  await b.leave()
  await put(a, 'session', InMemory)
  const starting = b.restart()
  const joiner = () => a.cluster.state.members.find(({ node }) => node.uid !== a.cluster.self.uid)
  while (joiner() === undefined) await t.clock.advance(1)
  await Promise.all([a.leave(), starting])

  expect(namesOn(b, InMemory)).toBe('session')
})

it('a failed write of an evicted node stays out of a deploy that begins after pruneAfterMs', async () => {
  const { t, nodes, put, namesOn } = await cluster()
  const [a, b, c] = nodes
  await put(a, 'confirmed')
  t.network.partition([c])
  expect(await put(c, 'failed')).toBe('UpdateTimeout')
  c.crash()
  t.network.heal()
  await t.clock.advance('6m')
  await a.leave()
  await a.restart()

  expect([namesOn(a), namesOn(b)]).toEqual(['confirmed', 'confirmed'])
})

it(
  'a deleted key stays deleted after a full restart, a day after a node left with its value',
  { tags: 'long' },
  async () => {
    const { t, nodes, put } = await cluster()
    const [a, b, c] = nodes
    await put(a, 'sale')
    await put(a, 'kept', LWWMapKey.create('count/other'))
    // The copy of node c is then dated between two of the times at which the others refresh their dates.
    await t.clock.advance('3m')
    await c.restart()
    await c.leave()
    await t.run(a.data.delete(Flags, MAJORITY))
    await t.clock.advance('1436m')
    for (let i = 0; i < 6; i++) await t.clock.advance('1m')
    for (const node of [b, a]) await node.leave()
    await a.restart()

    expect([...a.data.keys()].filter((name) => !name.startsWith('troupe/'))).toEqual([
      'count/other',
    ])
  },
)

describe('stored writes from the future', () => {
  it('keep two nodes from starting whose only source has a fast clock', async () => {
    const { t, nodes, offsets, put, namesOn } = await cluster()
    const [a, b, c] = nodes
    for (const node of [b, c]) await node.leave()
    offsets.set('a', 90_000)
    await put(a, 'sale')
    const starting = [b, c].map((node) => node.restart().then(() => namesOn(node)))
    await t.clock.advance('5s')
    a.crash()

    expect(await Promise.all(starting)).toEqual(['sale', 'sale'])
  })

  it('keep a node with a slow clock from starting, and are restored once the clock is corrected', async () => {
    const { t, nodes, offsets, put, namesOn, warnings } = await cluster(2)
    const [a, b] = nodes
    await put(a, 'tea', Cart)
    await put(a, 'sale')
    await b.leave()
    await a.leave()
    offsets.set('a', -10 * MINUTE)
    const starting = a.restart()
    await t.clock.advance('15s')
    expect(warnings('clock skew: stored writes')).toMatchObject(
      [1, 2].map(() => ({
        slot: expect.stringMatching(/^node-/),
        writtenAt: expect.stringMatching(/^20.*Z$/),
        names: expect.arrayContaining(['cart/ann', 'flags']),
      })),
    )
    offsets.clear()
    await starting
    await a.restart()

    expect([namesOn(a), namesOn(a, Cart)]).toEqual(['sale', 'tea'])
    expect(warnings('stored writes were discarded')).toEqual([])
  })

  it('are read from the copy of a member that crashes while a joiner with a slow clock refuses them', async () => {
    const { t, nodes, offsets, put, namesOn } = await cluster(2)
    const [a, b] = nodes
    await b.leave()
    await put(a, 'sale')
    offsets.set('b', -10 * MINUTE)
    const starting = b.restart()
    await t.clock.advance('5s')
    a.crash()
    await t.clock.advance('20s')
    offsets.clear()
    await starting

    expect(namesOn(b)).toBe('sale')
  })

  it('are discarded with one warning if the cluster has kept running without them', async () => {
    const { t, nodes, offsets, put, namesOn, warnings } = await cluster()
    const [a, b] = nodes
    await put(a, 'before')
    offsets.set('b', 120 * MINUTE)
    expect(await put(b, 'ahead')).toBe('UpdateTimeout')
    await b.leave()
    offsets.clear()
    await b.restart()
    expect(await put(b, 'after')).toBe('UpdateSuccess')
    await t.restart()

    expect(nodes.map((node) => namesOn(node))).toEqual(nodes.map(() => 'after,before'))
    expect(warnings('stored writes were discarded')).toMatchObject([{ names: ['flags'] }])
  })

  it('are discarded by a start in which their key is not durable, which keeps its earlier writes', async () => {
    const { t, nodes, offsets, release, put, namesOn, warnings } = await cluster(1)
    const [a] = nodes
    await put(a, 'before')
    offsets.set('a', 600 * MINUTE)
    await put(a, 'ahead')
    await a.leave()
    offsets.clear()
    await t.deploy(release(['none']))
    await t.deploy(release(['flags']))

    expect(namesOn(a)).toBe('before')
    expect(warnings('stored writes were discarded')).toHaveLength(1)
  })
})

describe('a start in which no key is durable', () => {
  it('discards the writes from the future in all node slots, also of keys that can expire', async () => {
    const { t, nodes, offsets, release, put, namesOn } = await cluster()
    const [a] = nodes
    for (const { name } of nodes) offsets.set(name, 600 * MINUTE)
    await put(a, 'ahead', Cart)
    for (const node of nodes) node.crash()
    offsets.clear()
    await t.deploy(release(['none']), { nodes: [a.name] })
    await a.leave()
    await t.deploy(release(['cart/*']), { nodes: [a.name] })

    expect(namesOn(a, Cart)).toBe('')
  })

  it.each([0, 1, 2])('stores the writes of the copies that it replaces (node %i)', async (i) => {
    const { t, nodes, release, put, namesOn } = await cluster()
    const writer = nodes[(i + 1) % 3]!
    await put(writer, 'early')
    await t.clock.advance('1s')
    nodes[i]!.crash()
    await put(writer, 'late')
    for (const node of nodes) node.crash()
    await t.deploy(release(['none']), { nodes: [writer.name] })
    await t.clock.advance('6m')
    await writer.leave()
    await t.deploy(release(['flags']), { nodes: [writer.name] })

    expect(namesOn(writer)).toBe('early,late')
  })
})

describe('counts that a crashed leader had taken over', () => {
  const Plain = GCounterKey.create('count/plain')
  const Likes = PNCounterMapKey.create<string>('count/likes')
  const Resettable = ResettableCounterKey.create('count/resettable')

  it.each([
    ['alone', true],
    ['with all nodes', true],
    ['with all nodes', false],
  ])(
    'count once if it crashed %s, and its unsent write returns after their id was due to be dropped (arbiter: %s)',
    { tags: 'long' },
    async (how, arbiter) => {
      const { t, nodes } = await cluster(3, arbiter)
      const [a, b, c] = nodes
      const add = ({ data }: typeof a, by: number, options = {}) =>
        t.run(
          Promise.all([
            data.update(Plain, (counter) => counter.increment(by), options),
            data.update(Likes, (map) => map.increment('post', by), options),
            data.update(Resettable, (counter) => counter.increment(by), options),
          ]),
        )
      await add(c, 1_000, ALL)
      // Node b leads, and takes the counts over. Node a is the first seed, which a cold start without an arbiter needs.
      await a.leave()
      await c.restart()
      await t.clock.advance('10m')
      await a.restart()
      await t.clock.advance('23h')
      t.network.partition([b])
      await add(b, 1)
      b.crash()
      t.network.heal()
      if (how === 'with all nodes') {
        for (const node of [a, c]) node.crash()
        await Promise.all([a.restart(), c.restart()])
      }
      await t.clock.advance('2h')
      if (!arbiter) {
        // After a cold start, ids are dropped only once a deploy has loaded copies that are new enough.
        for (const node of [a, c]) await node.leave().then(() => node.restart())
        await t.clock.advance('20m')
      }
      await b.restart()
      await t.clock.advance('1m')

      const { data } = a
      expect([
        data.read(Plain)?.value,
        data.read(Likes)?.get('post'),
        data.read(Resettable)?.value,
      ]).toEqual([1_001, 1_001, 1_001])
    },
  )
})

it('the sharded actors of a role start at once when its only node restarts after a crash', async () => {
  type Ping = { type: 'Ping'; replyTo: ActorRef<string> }
  const Room = EntityType.create('room', () => Behaviors.handle<Ping>({ Ping: () => 'pong' }))
  const app = defineApp({ name: 'chat', entities: { room: { type: Room, role: 'worker' } } })
  await using t = await testApp(app, { strict: false, roles: { worker: ['c'] } })
  const ping = (timeoutMs: number) =>
    t.run(request(refOf(t.nodes[0], Room, 'lobby'), { type: 'Ping' }, { timeoutMs }))
  await ping(10_000)
  await t.nodes[2]!.restart()

  expect(await ping(3_000)).toBe('pong')
})

it.each([
  ['its only node', { c: 3_000 }],
  ['two nodes, of which the older is faster', { b: 3_000, c: 9_000 }],
])(
  'after a crash of a role with %s, a waiting request starts its actor only after setup',
  async (_, setupMs) => {
    type Get = { type: 'Get'; replyTo: ActorRef<boolean> }
    const loaded = new WeakSet<object>()
    const Quote = EntityType.create('quote', () =>
      Behaviors.setup<Get>(({ system }) => {
        const wasLoaded = loaded.has(system)
        return Behaviors.handle({ Get: () => wasLoaded })
      }),
    )
    const app = defineApp({
      name: 'shop',
      entities: { quote: { type: Quote, role: 'worker' } },
      async setup({ name, system }) {
        await new Promise((resolve) =>
          setTimeout(resolve, (setupMs as Record<string, number>)[name]),
        )
        loaded.add(system)
      },
    })
    const names = Object.keys(setupMs)
    await using t = await testApp(app, { nodes: 5, strict: false, roles: { worker: names } })
    const workers = t.nodes.filter(({ name }) => names.includes(name))
    const get = (id: string) =>
      request(refOf(t.nodes[0]!, Quote, id), { type: 'Get' }, { timeoutMs: 15_000 })
    const getAll = () => t.run(Promise.all('abcdefgh'.split('').map(get)))
    await getAll()
    for (const worker of workers) worker.crash()
    await t.clock.advance('30s')

    const restarts = Promise.all(workers.map((worker) => worker.restart()))

    expect(await getAll()).toEqual(Array(8).fill(true))
    await restarts
  },
)

it('after a crash of its role, a setup that awaits an actor of that role gets one warning, and a reply within 30 s', async () => {
  type Ping = { type: 'Ping'; replyTo: ActorRef<string> }
  const Room = EntityType.create('room', () => Behaviors.handle<Ping>({ Ping: () => 'pong' }))
  const replies: string[] = []
  const app = defineApp({
    name: 'chat',
    entities: { room: { type: Room, role: 'worker' } },
    async setup(node) {
      if (node.name !== 'c') return
      replies.push(
        await request(refOf(node, Room, 'lobby'), { type: 'Ping' }, { timeoutMs: 30_000 }),
      )
    },
  })
  const logs = new CapturedLogs()
  await using t = await testApp(app, {
    strict: false,
    logger: logs.logger,
    roles: { worker: ['c'] },
  })
  const warnings = () => logs.records.filter(({ phrase }) => phrase.includes('wait until setup'))
  t.nodes[2].crash()
  await t.clock.advance('30s')
  expect(warnings()).toEqual([])

  const restart = t.nodes[2].restart()
  await t.clock.advance('9s')
  expect(warnings()).toHaveLength(1)
  await restart

  expect(replies).toEqual(['pong', 'pong'])
  expect(warnings()).toHaveLength(1)
})
