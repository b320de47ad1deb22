// The wait of a starting node for its cluster, and the disposal of its dependencies before the leave.
import {
  actor,
  Behaviors,
  BoundedCounterKey,
  defineApp,
  entity,
  EntityType,
  GCounterKey,
  LWWMapKey,
  type NodeContext,
  readMajority,
  refOf,
  writeMajority,
} from 'troupe'
import { decrementOnDemand, grantOnDemand } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Views = GCounterKey.create('views')
const Flags = LWWMapKey.create<string, string>('flags')
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function recorder() {
  const lines: { level: string; text: string; fields: Record<string, unknown> }[] = []
  const at = (level: string) => (fields: object, text: string) =>
    void lines.push({ level, text, fields: { ...fields } })
  const logger = {
    trace() {},
    debug() {},
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: () => logger,
  }
  return { logger, linesOf: (start: string) => lines.filter(({ text }) => text.startsWith(start)) }
}

/** An app whose code of each kind reports its start. Only node c has the role `late`. */
function reporting(started: string[]) {
  const report = (what: string) => (started.push(what), Behaviors.ignore)
  const Gate = EntityType.create<string>('gate', () => report('sharded'))
  return defineApp({
    name: 'site',
    entities: { gate: { type: Gate, role: 'late', rememberEntities: true } },
    actors: [
      actor('local', () => report('actor'), { role: 'late' }),
      actor('office', () => report('singleton'), { singleton: true, role: 'late' }),
    ],
    setup(node) {
      if (node.name !== 'c') return
      started.push('setup')
      refOf(node, Gate, 'north').tell('start')
    },
  })
}

describe('a starting node', () => {
  it('fails with the cause if it cannot join, has run no actor, and then tries again', async () => {
    const started: string[] = []
    const { logger, linesOf } = recorder()
    await using t = await testApp(reporting(started), { logger, roles: { late: ['c'] } })
    await t.nodes[2].leave()
    started.length = 0
    t.store.cutOff(['c'])

    await expect(t.nodes[2].restart()).rejects.toMatchObject({
      message: expect.stringMatching(/120000 ms for the join: the store is unavailable/),
      cause: { code: 'JOIN_TIMED_OUT' },
    })
    expect(started).toEqual([])
    expect(linesOf('node is still starting')[0]).toMatchObject({
      level: 'warn',
      fields: { waitsFor: 'the join', reason: expect.stringContaining('store is unavailable') },
    })

    t.store.heal()
    await t.clock.until(() => started.length === 4)
    expect(started.toSorted()).toEqual(['actor', 'setup', 'sharded', 'singleton'])
  })

  it('runs no actor as a member whose data has not arrived', async () => {
    const started: string[] = []
    const { logger, linesOf } = recorder()
    let holdsData = false
    const app = defineApp({
      ...reporting(started),
      deps: {
        hold({ cluster: { remoting }, name }: NodeContext) {
          if (name !== 'c') return
          const post = remoting.post.bind(remoting)
          remoting.post = (to, protocol, message) =>
            (holdsData && protocol.name === 'replicator') || post(to, protocol, message)
        },
      },
    })
    await using t = await testApp(app, { logger, roles: { late: ['c'] } })
    await t.nodes[2].leave()
    started.length = 0
    holdsData = true
    const restarted = t.nodes[2].restart()
    await t.clock.advance('15s')

    expect(t.nodes[0].cluster.state.members.map(({ status }) => status)).toEqual(['Up', 'Up', 'Up'])
    expect(started).toEqual([])
    expect(linesOf('node is still starting')[0]?.fields).toEqual({
      waitsFor: 'the replicated data',
      reason: expect.stringMatching(/the state of a:2551.*, b:2551.* has not arrived/),
    })

    holdsData = false
    await restarted
    await t.clock.until(() => started.length === 4)
  })

  it("keeps the messages that a dependency's listener sends to an actor during the sync", async () => {
    const seen: string[] = []
    const Board = actor<string>('board', ({ name }) =>
      Behaviors.receive((flag) => (seen.push(`${name} ${flag}`), Behaviors.same)),
    )
    const follow = (node: NodeContext) =>
      node.data.subscribe(Flags, ({ value }) => refOf(node, Board).tell(value.get('gifts')!))
    const app = defineApp({ name: 'site', actors: [Board], deps: { follow } })
    await using t = await testApp(app)
    await t.nodes[2].leave()
    await t.nodes[0].data.update(Flags, (flags) => flags.put('gifts', 'on'))
    await t.nodes[2].restart()

    expect(seen).toContain('c on')
  })

  it("drops none of its peers' messages as UnknownProtocol in a cold start or a deploy", async () => {
    const { logger, linesOf } = recorder()
    const Office = actor('office', () => Behaviors.ignore, { singleton: true })
    const Gate = EntityType.create('gate', () => Behaviors.ignore)
    const deps = { pool: ({ name }: NodeContext) => sleep(name === 'a' ? 2_000 : 50) }
    const app = defineApp({
      name: 'site',
      entities: { Gate },
      actors: [Office],
      deps,
    })
    await using t = await testApp(app, { logger })
    await t.deploy(app)
    await t.restart()

    expect(linesOf('member up').length).toBeGreaterThan(9)
    expect(linesOf('message dropped: its service has not started')).toEqual([])
  })
})

it.for([true, false])(
  'testApp resolves only when new sharded actors stay on their node (rememberEntities: %s)',
  async (rememberEntities) => {
    for (let seed = 1; seed <= 4; seed++) {
      let starts = 0
      const type = EntityType.create<string>('gate', () => (starts++, Behaviors.ignore))
      const app = defineApp({
        name: 'site',
        entities: { gate: { type, rememberEntities } },
      })
      await using t = await testApp(app, { seed })
      for (let id = 0; id < 30; id++) t.client.gate(`${id}`).tell('start')
      await t.clock.advance('15s')

      expect(starts).toBe(30)
    }
  },
)

it(
  'under real: true, a node that waits for its cluster blocks no other start, and can crash',
  { tags: 'long' },
  async () => {
    const { logger } = recorder()
    const app = defineApp({ name: 'site' })
    await using t = await testApp(app, { real: true, logger, cluster: { minMembers: 2 } })
    const [, b, c] = t.nodes
    await c.leave()
    t.store.cutOff(['c'])
    const waiting = c.restart().catch(() => 'crashed')
    await b.restart()
    c.crash()

    expect([await waiting, b.isRunning, c.isRunning]).toEqual(['crashed', true, false])
  },
)

describe('the app code of a starting node', () => {
  it('serves a watch that setup awaits in a cold start', async () => {
    const config = entity('config', {
      state: 5,
      methods: {},
      queries: { limit: (self) => self.state },
    })
    const limits: number[] = []
    const app = defineApp({
      name: 'site',
      entities: { config },
      async setup({ client }) {
        for await (const limit of client.config.watch('main').limit()) if (limits.push(limit)) break
      },
    })
    await using _ = await testApp(app)

    expect(limits).toEqual([5, 5, 5])
  })

  it('never runs the callback of a failed readFirst, not even once it has the data', async () => {
    const [failures, seen]: [string[], unknown[]] = [[], []]
    const wait = { timeoutMs: 500 }
    async function fill({ data, name }: NodeContext) {
      if (name !== 'c') return
      const options = { readFirst: readMajority(wait), consistency: writeMajority(wait) }
      await data
        .update(Flags, (flags) => void seen.push(flags.get('gifts')), options)
        .catch(({ code }) => failures.push(code))
    }
    const { logger } = recorder()
    await using t = await testApp(defineApp({ name: 'site', deps: { fill } }), { logger })
    await t.nodes[2].leave()
    await t.nodes[0].data.update(Flags, (flags) => flags.put('gifts', 'on'))
    failures.length = seen.length = 0
    t.network.partition(['c'])
    const restarted = t.nodes[2].restart()
    await t.clock.advance('3s')
    expect({ failures, seen }).toEqual({ failures: ['READ_FAILED'], seen: [] })

    t.network.heal()
    await restarted
    await t.clock.advance('5s')
    expect(t.nodes[2].data.read(Flags)?.get('gifts')).toBe('on')
    expect(seen).toEqual([])
  })
})

describe('a stopping node', () => {
  function flushing(replies: string[], options: object = {}) {
    const flush = async ({ data }: NodeContext) =>
      void replies.push((await data.update(Views, (views) => views.increment(7))).type)
    const views = (node: NodeContext) => ({ [Symbol.asyncDispose]: () => flush(node) })
    return defineApp({ name: 'site', deps: { views }, ...options })
  }

  it("stores a disposer's durable write on the last node", async () => {
    const replies: string[] = []
    const app = flushing(replies, { durableKeys: ['views'] })
    await using t = await testApp(app, {
      nodes: 1,
      disposeDeps: false,
      logger: recorder().logger,
    })
    await t.nodes[0].leave()
    await t.nodes[0].restart()

    expect([replies, t.nodes[0].data.read(Views)?.value]).toEqual([['UpdateSuccess'], 7])
  })

  it('gives a disposer that hangs 5 s, and then runs the next one, sends the last writes and leaves', async () => {
    const { logger, linesOf } = recorder()
    const { deps } = flushing([])
    const stuck = () => ({ [Symbol.asyncDispose]: () => new Promise<void>(() => {}) })
    const app = defineApp({ name: 'site', deps: { views: deps!.views, stuck } })
    await using t = await testApp(app, { logger, disposeDeps: false })
    await t.nodes[2].leave()

    expect(linesOf('shutdown phase timed out')).toMatchObject([
      { fields: { timeoutMs: 5_000, unfinished: ['stuck'] } },
    ])
    expect(t.nodes[0].data.read(Views)?.value).toBe(7)
    await t.clock.until(() => t.nodes[0].cluster.state.members.length === 2, '3s')
    expect(linesOf('member downed')).toEqual([])
  })

  it('gives each disposer the timeout of before-actor-system-terminate, and ends the listeners first', async () => {
    const steps = new Set<string>()
    const app = defineApp({
      name: 'site',
      deps: {
        pool: () => ({
          async [Symbol.asyncDispose]() {
            steps.clear()
            await sleep(15_000)
            steps.add('closed')
          },
        }),
      },
      setup({ system, data, name }) {
        system.coordinatedShutdown.phaseTimeout('before-actor-system-terminate', 20_000)
        if (name === 'c') data.subscribe(Views, () => steps.add('listener'))
        else setInterval(() => void data.update(Views, (views) => views.increment()), 500)
      },
    })
    await using t = await testApp(app, { disposeDeps: false })
    await t.clock.advance('1s')
    expect([...steps]).toEqual(['listener'])
    await t.nodes[2].leave()

    expect([...steps]).toEqual(['closed'])
  })

  it('keeps granting its stock while a disposer runs', async () => {
    const Stock = BoundedCounterKey.create('stock')
    const app = defineApp({
      name: 'shop',
      deps: { pool: () => ({ [Symbol.asyncDispose]: async () => void (await sleep(4_000)) }) },
      setup: ({ data }) => void grantOnDemand(data, Stock),
    })
    await using t = await testApp(app, { disposeDeps: false })
    const [a, , c] = t.nodes
    await c.data.update(Stock, (stock) => stock.increment(1_000))
    await t.clock.advance('1s')
    const left = c.leave()
    for (let sales = 0; sales < 12; sales++, await t.clock.advance(500))
      expect(await t.run(decrementOnDemand(a.data, Stock, 80, { timeoutMs: 500 }))).toBe(true)
    await left
  })

  it('disposes its dependencies once in a shutdown that skips the leave', async () => {
    let count = 0
    const pool = () => ({ [Symbol.dispose]: () => void count++ })
    const app = defineApp({ name: 'site', deps: { pool } })
    await using t = await testApp(app, { nodes: 1, disposeDeps: false })
    void t.nodes[0].system.coordinatedShutdown.run('skipped', 'cluster-shutdown')
    await t.clock.advance('1s')

    expect(count).toBe(1)
  })
})
