import { ActorTestKit } from '@troupe/testkit'
import { actor, type App, defineApp, entity, type ListedEntities, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import type { RemoteClient, UserClient } from 'troupe/client'
import { EntityType } from 'troupe/sharding'
import { expectSteady, exploreApp, testApp } from 'troupe/test'
import { CapturedLogs } from 'troupe/testkit'
import { describe, expect, expectTypeOf, it, vi } from 'vitest'

type Where = { type: 'Where'; replyTo: ActorRef<string> }
const answering = (name: string) =>
  Behaviors.receive<Where>(({ replyTo }) => (replyTo.tell(name), Behaviors.same))
const where = { type: 'Where' } as const

const report = entity('report', {
  state: { ranOn: [] as string[] },
  deps: {} as { node: string },
  methods: {
    print(self) {
      self.remind('later', '1m')
      self.start('render')
      return self.state.ranOn.push(self.deps.node)
    },
  },
  queries: { ranOn: (self) => self.state.ranOn },
  indexes: { byRuns: (state) => [state.ranOn.length] },
  access: { ranOn: () => true },
  reminders: { later: (self) => void self.state.ranOn.push(self.deps.node) },
  tasks: {
    render: { run: (task) => task.commit((self) => void self.state.ranOn.push(task.deps.node)) },
  },
})
const cart = entity('cart', {
  state: { reminded: 0 },
  methods: {
    order: (self) => self.send(report, self.id).print(),
    remind: (self) => self.remind('count', '61s'),
  },
  reminders: { count: (self) => void self.state.reminded++ },
})
const Local = actor('local', ({ name }) => answering(name), { role: 'worker' })
const Single = actor('single', ({ name }) => answering(name), { role: 'worker', singleton: true })
const Sharded = EntityType.create('sharded', ({ id }) => answering(id))
const app = defineApp({
  name: 'shop',
  entities: { cart: { type: cart, role: 'api' }, printing: { type: report, role: 'worker' } },
  actors: [Local, Single],
  deps: { node: ({ name }) => name },
})
const sharded = defineApp({
  name: 'shop',
  entities: { sharded: { type: Sharded, role: 'worker' } },
})
const roles = { api: ['a'], worker: ['b', 'c'] }
const ids = Array.from({ length: 12 }, (_, i) => `${i}`)
const NO_WORKER = 'no member has the role worker'

describe('an entity() with a role', () => {
  it('runs its methods, tasks and reminders only on nodes with that role, and is reachable from other nodes', async () => {
    await using t = await testApp(app, { roles, arbiter: true, strict: true })
    const { client } = t.nodes[0]
    for (const id of ids) await client.cart(id).order()
    await t.clock.advance('2m')
    const runs = await Promise.all(ids.map((id) => client.printing(id).ranOn()))
    expect([runs.flat().length, new Set(runs.flat())]).toEqual([36, new Set(['b', 'c'])])
    expect((await t.inspect('cart', '7')).node).toBe('a')
    expect(await refOf(t.nodes[0], report, '1').ranOn()).toEqual(runs[1])
    expect(t.timeline('printing', '1')).not.toEqual([])
    const found = []
    for await (const id of client.printing.list()) found.push(id)
    for await (const { id } of client.printing.find('byRuns', [3])) found.push(id)
    for await (const ranOn of client.printing.watch('1').ranOn()) {
      expect(ranOn).toEqual(runs[1])
      break
    }
    expect(found).toHaveLength(24)
  })

  it('keeps its TypeScript types for clients, state and dependencies', async () => {
    await using t = await testApp(app)
    expectTypeOf(t.client.printing('1').print).returns.toEqualTypeOf<Promise<number>>()
    expectTypeOf((await t.inspect('printing', '1')).state.ranOn).toExtend<string[]>()
    expectTypeOf<keyof RemoteClient<typeof app.entities>>().toEqualTypeOf<'cart' | 'printing'>()
    expectTypeOf<keyof UserClient<typeof app.entities>>().toEqualTypeOf<'printing'>()
    expectTypeOf(app).toExtend<App<ListedEntities>>()
    // @ts-expect-error The dependency `node` is missing.
    expect(defineApp({ name: 'shop', entities: app.entities }).deps).toBeUndefined()
  })

  it('works under exploreApp and expectSteady', { tags: 'long' }, async () => {
    const { runs } = await exploreApp(app, { roles, arbiter: true }, async (t) => {
      const node = await request(refOf(t.nodes[0], Single), where).catch(() => 'b')
      expect(node).not.toBe('a')
    })
    expect(runs).toBeGreaterThan(0)
    const options = { roles, roundsPerDay: 1, allow: ['heap'] }
    await expectSteady(app, options, (t) => t.client.cart('1').remind())
  })

  it(
    'is hosted only on nodes with that role when the test runs in real time',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app, { roles, real: true })
      for (const id of ids) await t.nodes[0].client.printing(id).print()
      const nodes = await Promise.all(ids.map(async (id) => (await t.inspect('printing', id)).node))
      expect(nodes).not.toContain('a')
    },
  )
})

describe('an actor() with a role', () => {
  it('runs on nodes with that role, and refOf throws on a node without the role', async () => {
    await using t = await testApp(app, { roles })
    expect(await request(refOf(t.nodes[2], Local), where)).toBe('c')
    expect(() => refOf(t.nodes[0], Local)).toThrow(
      'actor local runs only on nodes with the role worker, which node a lacks',
    )
  })

  it('as a singleton, moves to another node with the role when its node leaves, and loses no request', async () => {
    await using t = await testApp(app, { roles: { api: ['b'], worker: ['a', 'c'] }, arbiter: true })
    const single = refOf(t.nodes[1], Single)
    const first = await request(single, where)
    const startedAt = t.clock.now()
    const leaving = t.nodes.find(({ name }) => name === first)!.leave()
    const replies = new Set<string>()
    for (let i = 0; i < 50; i++) {
      replies.add(await request(single, where))
      await t.clock.advance(100)
    }
    await leaving
    expect([...replies].at(-1)).toBe(first === 'a' ? 'c' : 'a')
    expect(t.clock.now() - startedAt).toBeLessThan(8_000)
  })

  it('as a singleton, lets its node leave within 5 seconds although the next members in join order lack the role', async () => {
    const slow = async () => (await new Promise((done) => setTimeout(done, 100)), Behaviors.same)
    const Busy = actor<'Work'>('busy', () => Behaviors.receive(slow), {
      role: 'worker',
      singleton: true,
    })
    const busy = defineApp({ name: 'shop', entities: {}, actors: [Busy] })
    await using t = await testApp(busy, {
      nodes: 4,
      seed: 2,
      roles: { worker: ['a', 'd'] },
      arbiter: true,
    })
    // Node d becomes the host, and the others join after it.
    await t.deploy(busy, { nodes: ['a', 'b', 'c', 'a'] })
    await t.clock.advance(1_074)
    for (let i = 0; i < 22; i++) refOf(t.nodes[1], Busy).tell('Work')
    const startedAt = t.clock.now()
    await t.nodes[3]!.leave()
    expect(t.clock.now() - startedAt).toBeLessThan(5_000)
  })

  it('as a singleton, replies to requests from setup() on nodes that lack the role', async () => {
    const replies: string[] = []
    const asking = defineApp({
      name: 'shop',
      entities: {},
      actors: [Single],
      setup: async (node) =>
        replies.push(await request(refOf(node, Single), where, { timeoutMs: 30_000 })),
    })
    await using _ = await testApp(asking, { roles: { api: ['a', 'b'], worker: ['c'] } })
    expect(replies).toEqual(['c', 'c', 'c'])
  })
})

it.each([[['a', 'b', 'c']], [['c', 'b', 'a']]])(
  "rolling deploys can add and remove an EntityType's role if every node has that type's coordinatorRole (node order: %j)",
  { tags: 'long' },
  async (order) => {
    const before = defineApp({ name: 'shop', entities: { sharded: Sharded } })
    const listed = { type: Sharded, role: 'worker', coordinatorRole: 'all' }
    const after = defineApp({ name: 'shop', entities: { sharded: listed } })
    await using t = await testApp(before, { roles: { ...roles, all: order }, arbiter: true })
    const hosts = async () => {
      const nodes = new Set()
      for (const id of ids) {
        await request(t.client.sharded(id), where)
        nodes.add((await t.inspect('sharded', id)).node)
      }
      return nodes
    }
    expect(await hosts()).toContain('a')
    await t.deploy(after, { nodes: order })
    expect(await hosts()).not.toContain('a')
    await t.deploy(before, { nodes: order })
    await t.clock.advance('1m')
    expect(await hosts()).toContain('a')
  },
)

describe('node roles in testApp', () => {
  const rolesIn = ({
    nodes,
  }: {
    nodes: readonly { cluster: { settings: { roles: unknown } } }[]
  }) => nodes.map(({ cluster }) => String(cluster.settings.roles))

  it('default to all roles that the app uses when neither the test nor the settings assign any', async () => {
    await using t = await testApp(app, { nodes: 2 })
    expect(rolesIn(t)).toEqual(['api,worker', 'api,worker'])
    await using other = await testApp(sharded)
    expect(await request(other.client.sharded('x'), where)).toBe('x')
  })

  it("are the union of the test's roles option and the roles in the app's settings", async () => {
    const eu = { ...app, settings: { cluster: { roles: ['eu'] } } }
    await using t = await testApp(eu, { roles: { worker: ['b'] }, nodes: 2 })
    await t.restart()
    await t.deploy(app, { nodes: ['a'] })
    expect(rolesIn(t)).toEqual(['', 'eu,worker'])
  })

  it("become empty when a deploy removes the roles from the app's settings", async () => {
    await using t = await testApp({ ...sharded, settings: { cluster: { roles: ['worker'] } } })
    await t.deploy(sharded, { nodes: ['a'] })
    expect(rolesIn(t)).toEqual(['', 'worker', 'worker'])
  })

  it.each([
    [{ worker: ['d'] }, 'the role worker is given to the unknown node "d"; the nodes are a, b, c'],
    [{ 'api,worker': ['a'] }, 'roles: a role is one name'],
    [{ worker: 'a' }, 'roles.worker must be an array, as in { worker: ["b","c"] }'],
    [['worker'], 'roles must list the nodes of each role'],
  ])('are rejected when invalid: %j', async (given, text) => {
    await expect(testApp(app, { roles: given as never })).rejects.toThrow(text)
  })
})

describe('a deploy that adds an EntityType with a role', () => {
  const Session = EntityType.create('session', ({ id }) => answering(id))
  const release = (entities: ListedEntities) => defineApp({ name: 'shop', entities })
  const both = release({ ...sharded.entities, session: { type: Session, role: 'api' } })
  const cluster = () => testApp(release({}), { roles, arbiter: true })
  const ORDER = /role worker coordinates the entity type sharded.*nodes with its role first/

  it('fails if a node without the role is deployed first, with an error that names the type, the role and the required order', async () => {
    await using t = await cluster()
    await expect(t.deploy(sharded)).rejects.toThrow(ORDER)
    const probe = async () => (await t.nodes[0].fetch('/_troupe/ready')).json()
    expect(await probe()).toEqual({ ready: false, reason: expect.stringMatching(ORDER) })

    await t.deploy(sharded, { nodes: ['b', 'c'] })
    expect(await request(refOf(t.nodes[0], Sharded, 'x'), where)).toBe('x')
    expect(await probe()).toEqual({ ready: true })
  })

  it(
    'fails with advice to use separate deploys if it adds types for two different roles',
    { tags: 'long' },
    async () => {
      await using t = await cluster()
      await expect(t.deploy(both, { nodes: ['b'] })).rejects.toThrow(
        /role api coordinates the entity type session.*separate deploys/,
      )
    },
  )

  it('succeeds if each role gets its own deploy, and the nodes with that role are deployed first', async () => {
    await using t = await cluster()
    await t.deploy(sharded, { nodes: ['b', 'c', 'a'] })
    await t.deploy(both, { nodes: ['a', 'b', 'c'] })
    expect(await request(refOf(t.nodes[0], Sharded, 'x'), where)).toBe('x')
    expect(await request(refOf(t.nodes[1], Session, 'y'), where)).toBe('y')
  })

  it(
    "fails in the wrong node order with an error that names the type's coordinatorRole, if one is set",
    { tags: 'long' },
    async () => {
      await using t = await cluster()
      const next = release({ sharded: { type: Sharded, role: 'api', coordinatorRole: 'worker' } })
      await expect(t.deploy(next)).rejects.toThrow(ORDER)
    },
  )
})

describe('a required role that no cluster member has', () => {
  it('is reported by the log, the readiness probe, a metric and timeout errors, while the node stays ready', async () => {
    const logs = new CapturedLogs()
    await using t = await testApp(app, { roles, arbiter: true, logger: logs.logger })
    const [a, b, c] = t.nodes
    await Promise.all([b.leave(), c.leave()])
    await expect(a.client.printing('1', { timeout: '20s' }).print()).rejects.toThrow(NO_WORKER)
    await expect(request(refOf(a, Single), where)).rejects.toThrow(NO_WORKER)
    await expect(t.inspect('printing', '1')).rejects.toThrow(NO_WORKER)
    const probe = await a.fetch('/_troupe/ready')
    expect([probe.status, await probe.json()]).toEqual([
      200,
      { ready: true, missingRoles: ['worker'] },
    ])
    expect(logs.matching({ pattern: /^no member has a role/ })).toMatchObject([
      { fields: { role: 'worker', needs: ['report', 'local', 'single'] } },
    ])
    const metrics = async () => (await a.fetch('/_troupe/metrics')).text()
    expect(await metrics()).toMatch(/^troupe_app_missing_roles\S* 1$/m)
    await b.restart()
    expect(await metrics()).toMatch(/^troupe_app_missing_roles\S* 0$/m)
    expect(await (await a.fetch('/_troupe/ready')).json()).toEqual({ ready: true })
    expect(await a.client.printing('2').print()).toBe(1)
  })

  it(
    'is reported at startup and by settled() when a test misspells the role',
    { tags: 'long' },
    async () => {
      using warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
      await using t = await testApp(app, { nodes: 1, roles: { api: ['a'], workers: ['a'] } })
      expect(warn).toHaveBeenCalledWith(expect.stringMatching(/role worker, but .* api, workers/))

      await t.client.cart('1').order()
      await expect(t.settled()).rejects.toThrow(NO_WORKER)
    },
  )

  it('is named in the startup error when an EntityType needs it', async () => {
    await expect(testApp(sharded, { roles: { api: ['a'] }, nodes: 1 })).rejects.toThrow(NO_WORKER)
  })

  it('is named in the error of a request to an EntityType that needs it', async () => {
    await using t = await testApp(sharded, { roles: { worker: ['b'] }, nodes: 2 })
    await t.nodes[1].leave()
    await expect(request(t.client.sharded('x'), where)).rejects.toThrow(NO_WORKER)
  })

  it('leaves due reminders in the store until a node with the role returns', async () => {
    await using t = await testApp(app, { roles, arbiter: true })
    for (const id of ids) await t.client.printing(id).print()
    for (const node of t.nodes.slice(1)) await node.leave()
    await t.clock.advance('70s')
    const metrics = await (await t.nodes[0].fetch('/_troupe/metrics')).text()
    expect(metrics).toMatch(/^troupe_sharding_messages_kept\{.*"report".*\} 0$/m)
    await t.nodes[1].restart()
    await t.settled()
    expect(await t.client.printing('1').ranOn()).toHaveLength(3)
  })
})

it.each([
  [{ report: { type: report, role: '' } }, 'entities.report: a role is one name'],
  [{ report: { type: report, role: ['worker'] } }, 'got ["worker"]'],
  [{ report: { type: report, roles: 'worker' } }, 'roles'],
  [{ report, old: { type: report, role: 'worker' } }, 'lists report with different roles'],
])(
  'defineApp rejects an invalid or conflicting role in its entities (case %#)',
  (entities, text) => {
    expect(() => defineApp({ name: 'shop', entities } as never)).toThrow(text)
  },
)

it('actor() rejects an invalid role name', () => {
  expect(() => actor('x', () => Behaviors.empty, { role: 'a b' })).toThrow('actor x: a role is')
})

it('refOf under ActorTestKit throws an error that suggests testApp or a stub', async () => {
  await using kit = ActorTestKit.create()
  expect(() => refOf(kit, Single)).toThrow(/ActorTestKit.*testApp.*a stub in place of single/)
})

describe('a periodic timer of a sharded actor', () => {
  const warningsWith = async (everyMs: number, restarts = false) => {
    const Ticker = EntityType.create<'Tick'>('ticker', () =>
      Behaviors.setup(({ timers }) => {
        const start = () => timers.startTimerWithFixedDelay('expire', 'Tick', everyMs)
        start()
        return Behaviors.receive(() => (restarts && start(), Behaviors.same))
      }),
    )
    const logs = new CapturedLogs()
    const tickers = defineApp({ name: 'shop', entities: { ticker: Ticker } })
    await using t = await testApp(tickers, { nodes: 1, logger: logs.logger, strict: false })
    for (const id of ids) t.client.ticker(id).tell('Tick')
    await t.clock.advance('5m')
    expect(await t.inspect('ticker')).toEqual([])
    return logs.matching({ pattern: /periodic timer/ })
  }

  it('causes one warning per entity type if the actor is passivated before the timer has ever fired', async () => {
    expect(await warningsWith(1_800_000)).toMatchObject([
      {
        fields: { entityType: 'ticker', timer: 'expire' },
        phrase: expect.stringContaining('reminder'),
      },
    ])
  })

  it('causes no warning if the timer has fired before the actor is passivated, even if the handler restarted the timer', async () => {
    expect([...(await warningsWith(60_000)), ...(await warningsWith(60_000, true))]).toEqual([])
  })
})
