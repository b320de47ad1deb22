import { TestCluster } from '@troupe/testkit/cluster'
import { internalsOf } from '@troupe/testkit/spi'
import { pino } from 'pino'
import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, type Logger, request } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { GCounterKey, readMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { exploreApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import { servedOf } from '../../packages/troupe/src/server/gateway/node-backend.ts'

type Job = { type: string; ms?: number; replyTo?: ActorRef<string> }
let ran: string[] = []
const work = ({ type, ms = 1 }: Job) => (ran.push(type), new Promise((end) => setTimeout(end, ms)))
const worker = () =>
  Behaviors.receive<Job>(async (job) => {
    await work(job)
    if (job.type !== 'Silent') job.replyTo?.tell('done')
    return Behaviors.same
  })
const sharded = EntityType.create('sharded', worker)
const stored = EntityType.create('stored', ({ id, epoch }) =>
  DurableState.behavior<Job, number>({
    id: `stored|${id}`,
    epoch,
    empty: 0,
    async onCommand(count, job) {
      await work(job)
      return Effect.persist(count + 1, () => job.replyTo?.tell('done'))
    },
  }),
)
const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
const [Local, Single] = [actor('local', worker), actor('single', worker, { singleton: true })]
const app = defineApp({
  name: 'shop',
  entities: { sharded, stored, counter },
  actors: [Local, Single],
})
const codeOf = (asked: Promise<unknown>) => asked.catch(({ code }) => code)

async function start(nodes = 3) {
  const warnings: object[] = []
  const logger: Logger = {
    trace() {},
    debug() {},
    info() {},
    error() {},
    child: () => logger,
    warn: (fields, text) => void (text.startsWith('most asks') && warnings.push(fields)),
  }
  const t = await testApp(app, { arbiter: true, nodes, logger })
  onTestFinished(() => t.stop())
  await t.clock.advance('2s')
  ran = []
  return { t, warnings }
}

type Node = Awaited<ReturnType<typeof start>>['t']['nodes'][0]

it.each([
  ['an actor()', (node: Node) => refOf(node, Local)],
  ['a singleton', (node: Node) => refOf(node, Single)],
  ['a sharded actor', (node: Node) => refOf(node, sharded, 'a')],
  ['a persistent actor', (node: Node) => refOf(node, stored, 'a')],
])(
  'an actor skips duplicate retries and requests whose startWithinMs has passed (actor kind: %s)',
  async (_, refOn) => {
    const { t } = await start()
    for (const ref of t.nodes.map((node) => refOn(node))) {
      ran = []
      const outcomes = [
        request(ref, { type: 'Slow', ms: 2_500 }, { startWithinMs: 500 }),
        request(ref, { type: 'Late' }, { startWithinMs: 500 }),
        request(ref, { type: 'Repeated' }, { timeoutMs: 1_000, attempts: 3 }),
      ].map(codeOf)
      await t.clock.advance('5s')
      expect(await Promise.all(outcomes)).toEqual(['done', 'NOT_DELIVERED', 'done'])
      expect(ran).toEqual(['Slow', 'Repeated'])
    }
    let page = ''
    for (const node of t.nodes) page += await (await node.fetch('/_troupe/metrics')).text()
    const sum = (name: string) =>
      [...page.matchAll(new RegExp(`^troupe_${name}_total.* (\\d+)$`, 'gm'))].reduce(
        (total, [, count]) => total + Number(count),
        0,
      )
    expect([sum('requests_expired'), sum('repeats_skipped')]).toEqual([3, 6])
  },
)

it.each([
  ['for its state to load', '1s', stored],
  ['for its fenced node to recover', '1m', sharded],
] as const)(
  'a request fails with NOT_DELIVERED and does not run if its startWithinMs passes while the target waits %s',
  async (_, delay, type) => {
    const { t } = await start()
    const ref = refOf(t.nodes[0], type, 'a')
    if (type === sharded) await ref.start({ timeoutMs: 1_000 })
    t.store.delay(delay)
    await t.clock.advance('6s')
    const outcome = codeOf(request(ref, { type: 'Late' }, { startWithinMs: 500 }))
    await t.clock.advance('2s')
    t.store.heal()
    expect([await outcome, ran]).toEqual(['NOT_DELIVERED', []])
    expect(t.messages({ type: 'Late' })).toMatchObject([{ outcome: 'Dropped' }])
  },
)

it('a newly started persistent actor does not deduplicate the retry of a slow first command, so both attempts run', async () => {
  const { t } = await start()
  const options = { timeoutMs: 1_000, attempts: 2 }
  await codeOf(request(refOf(t.nodes[0], stored, 'a'), { type: 'Slow', ms: 1_500 }, options))
  expect(ran).toEqual(['Slow', 'Slow'])
})

it('a request also expires after its startWithinMs when it is made inside an exploreApp scenario', async () => {
  const outcomes: unknown[] = []
  await exploreApp(app, { faults: ['delay'], messages: { type: 'Slow' } }, async (t) => {
    for (const node of t.nodes) {
      const ref = refOf(node, sharded, 'a')
      ref.tell({ type: 'Slow', ms: 1_000 })
      outcomes.push(await codeOf(request(ref, { type: 'Late' }, { startWithinMs: 500 })))
    }
  })
  expect(outcomes.slice(0, 3)).toEqual(Array(3).fill('NOT_DELIVERED'))
})

it("a request's retry is not skipped as a duplicate when a test intercepts both attempts and delivers them later", async () => {
  const { t } = await start()
  const first = t.intercept({ type: 'Job' })
  const asked = request(
    refOf({ system: t.nodes[0].system }, Local),
    { type: 'Job' },
    { timeoutMs: 1_000, attempts: 2 },
  )
  for (const held of [await first, await t.intercept({ type: 'Job' })]) held.deliver()
  expect([await t.run(asked), ran]).toEqual(['done', ['Job', 'Job']])
})

it.each([
  [0, 'Check its network'],
  [2_000, 'Its own timers are late'],
])(
  "a cut-off node's log message blames the network, unless the node's own process kept pausing (pause: %i ms, advice: %s)",
  async (turnMs, advice) => {
    const lines: string[] = []
    const logger = pino({ timestamp: false }, { write: (line) => lines.push(line) })
    const cluster = await TestCluster.start({
      nodes: 2,
      arbiter: true,
      logger: ({ name }) => logger.child({ name }),
    })
    onTestFinished(() => cluster.stop())
    cluster.network.partition(['a'], ['b'])
    internalsOf(cluster.world).roster!.serve = () => new Promise(() => {})
    for (let i = 0; i < 6; i++) {
      const resume = cluster.nodes[0].pause()
      await cluster.clock.advance(turnMs)
      resume()
      await cluster.clock.advance(2_010 - turnMs)
    }
    expect(lines.find((line) => /"name":"a".*node is cut off/.test(line))).toContain(advice)
  },
)

it('a node warns at most once a minute when most requests to an actor type fail', async () => {
  const { t, warnings } = await start(1)
  async function load(seconds: number, types: string[]) {
    for (let i = 0; i < seconds; i++) {
      for (const type of types) {
        void codeOf(request(refOf(t.nodes[0], Single), { type }, { timeoutMs: 500 }))
        void request(refOf(t.nodes[0], sharded, 'a'), { type: 'Fine' })
      }
      await t.clock.advance('1s')
    }
  }
  await load(40, ['Silent', 'Fine', 'Fine'])
  expect(warnings).toEqual([])
  await load(110, ['Silent', 'Silent', 'Fine'])
  expect(warnings).toMatchObject([{ type: 'single' }, { type: 'single' }])
})

it("a test's store.delay() slows each store request, and store.heal() releases the waiting requests", async () => {
  const { t } = await start()
  async function timed(act = async () => {}) {
    const startedAt = t.clock.now()
    await Promise.all([t.client.counter('a').add(), act()])
    return Math.round((t.clock.now() - startedAt) / 100) * 100
  }
  await timed()
  t.store.delay('300ms')
  expect(await timed()).toBe(300)
  t.store.delay('1h')
  expect(await timed(() => t.clock.advance('1s').then(() => t.store.heal()))).toBe(1_000)
  expect(await timed()).toBe(0)
  expect(() => t.store.delay('soon' as never)).toThrow('store.delay')
})

describe.each([3, 5])('a majority read on %i nodes', (nodes) => {
  const Sold = GCounterKey.create('sold')
  async function slowestOf(t: Awaited<ReturnType<typeof start>>['t'], reads: number) {
    let slowest = 0
    for (let i = 0; i < reads; i++) {
      const startedAt = t.clock.now()
      const consistency = readMajority({ timeoutMs: 10_000 })
      expect((await t.run(t.nodes[0].data.get(Sold, { consistency }))).type).toBe('NotFound')
      slowest = Math.max(slowest, t.clock.now() - startedAt)
    }
    return slowest
  }

  it('does not wait for a slow minority', async () => {
    const { t } = await start(nodes)
    await slowestOf(t, 10)
    t.network.delay('400ms', t.nodes.slice((nodes + 1) / 2))
    expect(await slowestOf(t, 30)).toBeLessThan(100)
  })

  it.each([
    ['all links', undefined],
    ['the links of one node', ['c']],
  ])(
    'contacts only the minimum number of peers when latency is steadily high on %s',
    async (_, slow) => {
      const { t } = await start(nodes)
      t.network.delay('100ms', slow)
      await slowestOf(t, 15)
      await t.clock.advance('1s')
      const post = vi.spyOn(t.nodes[0].cluster.remoting, 'post')
      await slowestOf(t, 30)
      const reads = post.mock.calls.filter(([, , sent]) => (sent as Job).type === 'Read')
      expect(reads).toHaveLength((30 * (nodes - 1)) / 2)
    },
  )
})

it("an ask's timeout error mentions the expired node lease for a sharded actor or singleton, but not for a local actor", async () => {
  await using t = await testApp(app, { arbiter: true, logger: pino({ level: 'silent' }) })
  const [a] = t.nodes
  const blamesLease = async () => {
    const refs = [refOf(a, sharded, '1'), refOf(a, Single), refOf(a, Local)]
    const asks = refs.map((ref) =>
      ref
        .ask<string>((replyTo) => ({ type: 'Silent', replyTo }), { timeoutMs: 1_000 })
        .catch(String),
    )
    return (await t.run(Promise.all(asks))).map((text) => text.includes('lease has expired'))
  }

  expect(await blamesLease()).toEqual([false, false, false])
  t.store.fail()
  await t.clock.advance('5s')
  expect(await blamesLease()).toEqual([true, true, false])
  t.store.heal()
})

it("an ask's timeout error does not mention the node lease when the node was downed and is shutting down", async () => {
  const started: RunningNode[] = []
  const observed = defineApp({
    ...app,
    setup: (node) => void started.push(node as unknown as RunningNode),
  })
  await using t = await testApp(observed, { arbiter: true, logger: pino({ level: 'silent' }) })
  const node = started[0]!
  const { cluster, system } = node
  const { monitor } = servedOf(node)
  const linger = () => new Promise<void>((end) => setTimeout(end, 3_000))
  system.coordinatedShutdown.addTask('before-service-unbind', 'linger', linger)
  const asked = refOf(node, Single)
    .ask<string>((replyTo) => ({ type: 'Silent', replyTo }), { timeoutMs: 2_500 })
    .catch(String)

  cluster.down(cluster.self.address)
  const error = await t.run(asked)

  expect([cluster.isShutDown, cluster.isFenced]).toEqual([true, true])
  expect.soft(error).toMatch(/2500 ms/)
  expect.soft(error).not.toContain('lease has expired')
  expect(monitor.answer({ type: 'Status' })).not.toHaveProperty('isFenced')
})
