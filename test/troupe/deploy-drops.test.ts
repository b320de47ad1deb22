import type { SystemCore } from '@troupe/actor/spi'
import { CapturedLogs } from '@troupe/testkit'
import {
  actor,
  type ActorRef,
  type Behavior,
  Behaviors,
  defineApp,
  entity,
  EntityType,
  refOf,
  request,
} from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const range = (count: number) => Array.from({ length: count }, (_, i) => i)

describe("a method that does not change its entity's state", () => {
  async function started() {
    const runs: string[] = []
    const nodes = new Map<string, RunningNode>()
    const user = entity('user', {
      state: 0,
      methods: {
        async mail(self, name: string, ms: number, fails = false) {
          runs.push(name)
          await sleep(ms)
          if (fails) throw new Error('bounced')
          return self.id
        },
      },
    })
    const app = defineApp({
      name: 'club',
      entities: { user },
      setup: (node) => void nodes.set(node.name, node as never),
    })
    const t = await testApp(app, { arbiter: true, logger: new CapturedLogs().logger })
    const ids = range(24).map(String)
    const owners = await Promise.all(ids.map(async (id) => (await t.inspect('user', id)).node))
    return Object.assign(t, {
      runs,
      running: nodes,
      ids,
      onA: ids.filter((_, i) => owners[i] === 'a'),
    })
  }

  describe.each([
    ['another node', 2],
    ['the leaving node', 0],
  ] as const)('when called from %s', (_, caller) => {
    it.each([
      ['takes 4 s', 1, 4_000, false],
      ['takes 25 s', 1, 25_000, false],
      ['throws after 4 s', 1, 4_000, true],
      ['waits in a queue of 5 s', 12, 400, false],
    ])(
      'runs only once if it %s while its node leaves the cluster',
      async (_name, calls, ms, fails) => {
        await using t = await started()
        const names = t.onA.flatMap((id) => range(calls).map((i) => `${id}.${i}`))
        const replies = Promise.all(
          names.map((name) =>
            t.nodes[caller].client
              .user(name.split('.')[0]!)
              .mail(name, ms, fails)
              .catch(({ message }) => message),
          ),
        )
        await t.clock.advance(100)
        await t.nodes[0].leave()
        expect(await t.run(replies)).toEqual(
          names.map((name) => (fails ? 'bounced' : name.split('.')[0])),
        )
        await t.clock.advance('1m')
        expect(names.length).toBeGreaterThan(2)
        expect(t.runs.toSorted()).toEqual(names.toSorted())
        t.errors.length = 0
      },
    )
  })

  it('runs only once during a shard rebalance', async () => {
    await using t = await started()
    const added = t.nodes[2]
    await added.leave()
    const replies = Promise.all(t.ids.map((id) => t.nodes[1].client.user(id).mail(id, 25_000)))
    await added.restart()
    expect(await t.run(replies)).toEqual(t.ids)
    await t.clock.advance('1m')
    const owners = await Promise.all(t.ids.map(async (id) => (await t.inspect('user', id)).node))
    expect(owners).toContain(added.name)
    expect(t.runs.toSorted()).toEqual(t.ids.toSorted())
  })

  it.each([
    ['takes 12 s on the leaving node', true, 0, 12_000],
    ['takes 12 s on another node', false, 0, 12_000],
    ['takes 1 s on the leaving node', true, 0, 1_000],
    ['takes 1 s on another node', false, 0, 1_000],
    ['is queued behind a slow call and moves to the next owner', true, 12_000, 0],
  ])(
    'runs only once when a client retries it through another node while a node leaves (the call %s)',
    async (_, isOnA, aheadMs, ms) => {
      await using t = await started()
      const id = t.ids.find((each) => t.onA.includes(each) === isOnA)!
      const attempt = (node: string, isRetry: boolean) =>
        t.running.get(node)!.call({
          type: 'user',
          id,
          method: 'mail',
          args: ['once', ms],
          attempt: { callId: 'call', isRetry },
        })
      const ahead = t.nodes[2].client.user(id).mail('ahead', aheadMs)
      await t.clock.advance(100)
      attempt('a', false).catch(() => {})
      await t.clock.advance(300)
      const left = t.nodes[0].leave()
      await t.clock.advance(aheadMs === 0 ? 100 : 20_000)
      expect(await t.run(attempt('b', true))).toBe(id)
      await Promise.all([left, ahead])
      expect(t.runs).toEqual(['ahead', 'once'])
    },
  )
})

it('a slow read-only client call causes no store write on a running node, unless the call is a retry', async () => {
  let node!: RunningNode
  const report = entity('report', {
    state: 0,
    methods: { read: () => sleep(10_000).then(() => 'read') },
  })
  await using t = await testApp(
    defineApp({ name: 'club', entities: { report }, setup: (each) => void (node = each as never) }),
    { nodes: 1 },
  )
  await t.client.report('a').read()
  const write = vi.spyOn(node.persistence, 'write')
  const attempt = { callId: 'call', isRetry: false }
  expect(
    await t.run(node.call({ type: 'report', id: 'a', method: 'read', args: [], attempt })),
  ).toBe('read')
  expect(write).not.toHaveBeenCalled()
  await t.run(
    node.call({
      type: 'report',
      id: 'a',
      method: 'read',
      args: [],
      attempt: { callId: 'retry', isRetry: true },
    }),
  )
  expect(write).toHaveBeenCalled()
})

describe('the report of unfinished actor messages that are dropped when a node leaves', () => {
  type Job = { type: 'Stash' | 'Pipe' | 'Run' }
  const worker = Behaviors.handle<Job>({
    Stash: (job, context) => context.stash(10).stash(job),
    Pipe: (job, context) =>
      context.pipeToSelf(
        sleep(60_000),
        () => job,
        () => job,
      ),
    Run: async () => void (await sleep(25_000)),
  })
  const parent = Behaviors.setup<Job>((context) => {
    const child = context.spawn(worker)
    return Behaviors.receive((job) => (child.tell(job), Behaviors.same))
  })
  const JOBS: Job['type'][] = ['Stash', 'Stash', 'Stash', 'Pipe', 'Pipe', 'Run', 'Pipe']

  async function leaveWith(kind: string, behavior: Behavior<Job>, jobs = JOBS) {
    const logs = new CapturedLogs()
    const Listed = actor('worker', () => behavior, { singleton: kind === 'singleton' })
    const Sharded = EntityType.create('worker', () => behavior, { shardBy: () => 'one' })
    const parts = kind === 'sharded' ? { entities: { worker: Sharded } } : { actors: [Listed] }
    await using t = await testApp(defineApp({ name: 'jobs', entities: {}, ...parts } as never), {
      nodes: 2,
      logger: logs.logger,
    })
    const refs =
      kind === 'sharded'
        ? range(20).map((id) => refOf(t.nodes[0], Sharded, `${id}`))
        : [refOf(t.nodes[0], Listed)]
    for (const ref of refs) for (const type of jobs) ref.tell({ type })
    await t.clock.advance('1s')
    const host = kind === 'sharded' ? (await t.inspect('worker' as never, '0')).node : 'a'
    const node = t.nodes.find(({ name }) => name === host)!
    const { counts } = (node.system as SystemCore).abandonedWork
    await node.leave()
    const lines = logs.records.filter(({ phrase }) => phrase.includes('did not finish its work'))
    return { counts, lines: lines.map(({ fields }) => fields), times: refs.length }
  }

  it.each(['local', 'singleton', 'sharded'])(
    'counts the dropped messages of a child actor, and logs them in one line (parent: a %s actor)',
    async (kind) => {
      const { counts, lines, times } = await leaveWith(kind, parent)
      const expected = { queued: times, stashed: 3 * times, piped: 2 * times, running: times }
      expect(counts).toEqual(expected)
      expect(lines).toMatchObject([{ actor: 'worker', ...expected }])
    },
  )

  it.each([
    ['local', 3],
    ['singleton', 0],
    ['sharded', 0],
  ])(
    'counts pending pipeToSelf results, and stashed messages that do not move to another node (actor kind: %s, stashed count: %d)',
    async (kind, stashed) => {
      const { counts, times } = await leaveWith(kind, worker, JOBS.slice(0, 5))
      expect(counts).toEqual({ queued: 0, stashed, piped: 2 * times, running: 0 })
    },
  )

  it('excludes the messages of a child that its parent stopped earlier', async () => {
    const stopping = Behaviors.setup<Job>((context) => {
      const child = context.spawn(worker)
      context.timers.startSingleTimer('stop', { type: 'Run' }, 1)
      child.tell({ type: 'Pipe' })
      return Behaviors.receive(() => (context.stop(child), Behaviors.same))
    })
    expect(await leaveWith('local', stopping, [])).toMatchObject({
      counts: { piped: 0 },
      lines: [],
    })
  })
})

describe("the disposal of a node's dependencies", () => {
  function appWith(events: string[], hanging?: string) {
    const create = (name: string) => () => ({
      async [Symbol.asyncDispose]() {
        events.push(`${name} begins`)
        await (name === hanging ? new Promise(() => {}) : sleep(1))
        events.push(`${name} ends`)
      },
    })
    return defineApp({
      name: 'deps',
      deps: { db: create('db'), plain: () => 1, audit: create('audit') },
    })
  }
  const IN_REVERSE = ['audit begins', 'audit ends', 'db begins', 'db ends']

  it.each([
    [undefined, IN_REVERSE],
    ['audit', ['audit begins', 'db begins', 'db ends']],
  ] as const)(
    'runs in reverse order (dependency that hangs: %s, events: %j)',
    async (hanging, expected) => {
      const events: string[] = []
      await using t = await testApp(appWith(events, hanging), {
        nodes: 1,
        disposeDeps: false,
        logger: new CapturedLogs().logger,
      })
      await t.nodes[0].leave()
      expect(events).toEqual(expected)
    },
  )

  it('each hanging disposer times out after 5 seconds', async () => {
    const job = entity('job', { state: 0, methods: {}, tasks: { work: { run: async () => {} } } })
    const hanging = () => ({ [Symbol.asyncDispose]: () => new Promise<void>(() => {}) })
    const app = defineApp({
      name: 'deps',
      entities: { job },
      deps: { a: hanging, b: hanging, c: hanging },
    })
    await using t = await testApp(app, {
      nodes: 1,
      disposeDeps: false,
      logger: new CapturedLogs().logger,
    })
    const { reports } = t.nodes[0].system.coordinatedShutdown
    await t.nodes[0].leave()
    expect(reports.find(({ phase }) => phase === 'cluster-exiting')).toMatchObject({
      tookMs: expect.closeTo(15_000, -2),
      failed: ['c', 'b', 'a'],
    })
  })

  it('runs in reverse order when the test stops', async () => {
    const events: string[] = []
    const t = await testApp(appWith(events), { nodes: 2 })
    await t.nodes[1].leave()
    events.length = 0
    await t.stop()
    expect(events).toEqual(IN_REVERSE)
  })
})

describe('a request with retryTimeouts: false', () => {
  type Get = { type: 'Get'; replyTo: ActorRef<string> }
  const RETRIES = { attempts: 3, retryTimeouts: false }

  it.each(['sharded', 'singleton'])(
    'succeeds even if a node crashes and restarts at the same address (target: a %s actor)',
    async (kind) => {
      const behavior = () => Behaviors.handle<Get>({ Get: () => 'ok' })
      const [Cart, Desk] = [
        EntityType.create('cart', behavior),
        actor('desk', behavior, { singleton: true }),
      ]
      await using t = await testApp(
        defineApp({ name: 'shop', entities: { cart: Cart }, actors: [Desk] }),
      )
      const results = new Set<string>()
      for (const i of range(220)) {
        const ref =
          kind === 'sharded' ? refOf(t.nodes[2], Cart, `${i % 30}`) : refOf(t.nodes[2], Desk)
        void request(ref, { type: 'Get' }, RETRIES).then(
          (reply) => results.add(reply),
          ({ code }) => results.add(code),
        )
        if (i === 60) {
          t.nodes[0].crash()
          void t.nodes[0].restart()
        }
        await t.clock.advance(50)
      }
      await t.clock.advance('15s')
      expect([...results]).toEqual(['ok'])
    },
  )

  it("fails without a retry when its reply is dropped because the link's buffer is full", async () => {
    const waiting: ActorRef<string>[] = []
    const Doc = actor<Get>(
      'doc',
      () =>
        Behaviors.receive(({ replyTo }) => {
          if (waiting.push(replyTo) === 200)
            for (const each of waiting) each.tell('x'.repeat(200_000))
          return Behaviors.same
        }),
      { singleton: true },
    )
    await using t = await testApp(defineApp({ name: 'docs', actors: [Doc] }), {
      nodes: 2,
      logger: new CapturedLogs().logger,
    })
    const replies = await Promise.all(
      range(200).map(() =>
        request(refOf(t.nodes[1], Doc), { type: 'Get' }, RETRIES).catch((error) => error),
      ),
    )
    const errors = replies.filter((reply) => typeof reply !== 'string')
    expect([...new Set(errors.map((error) => error.code))]).toEqual(['OUTCOME_UNKNOWN'])
    expect(errors[0].message).toContain('linkBytesMax')
    await t.clock.advance('15s')
    expect(waiting).toHaveLength(200)
  })
})

it('a cluster that stops with open watches after prepareForFullShutdown logs no warning', async () => {
  const ride = entity('ride', { state: 0, methods: {}, queries: { get: (self) => self.state } })
  const logs = new CapturedLogs()
  const app = defineApp({ name: 'rides', entities: { ride } })
  await using t = await testApp(app, { logger: logs.logger })
  for (const id of range(6)) await t.client.ride.watch(`${id}`).get()[Symbol.asyncIterator]().next()

  t.nodes[0].cluster.prepareForFullShutdown()
  await Promise.all(t.nodes.map((node) => node.leave()))

  expect(logs.matching({ level: 'warn' })).toEqual([])
})
