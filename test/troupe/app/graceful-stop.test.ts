import { defineApp, entity } from 'troupe'
import { type TestAppOptions, testApp } from 'troupe/test'
import { CapturedLogs } from 'troupe/testkit'
import { describe, expect, it } from 'vitest'
import { shardOf } from '../../../packages/sharding/src/shard-id.ts'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const IDS = Array.from({ length: 24 }, (_, i) => `job-${i}`)
/** The longest that the handoff may take, if HTTP draining and the rest are to fit into 60 s. */
const LEAVE_MS_MAX = 48_000
const FORCED =
  'entity did not stop in time and is stopped by force; its queued messages go to its next incarnation, if there is one. Raise the named sharding setting if it needs longer'

interface Step {
  readonly ms?: number
  /** Calls this job, which takes these steps. */
  readonly job?: readonly [string, readonly Step[]]
  readonly counter?: string
}

/** An app whose method `run` takes the given steps, and records when it starts and finishes. */
async function jobs(options: TestAppOptions = {}, methodTimeout?: number) {
  const started: string[] = []
  const finished: string[] = []
  const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
  const job = entity('job', {
    state: 0,
    ...(methodTimeout !== undefined && { methodTimeout }),
    methods: {
      async run(self, name: string, steps: readonly Step[]): Promise<number> {
        started.push(name)
        for (const step of steps) {
          if (step.ms !== undefined) await sleep(step.ms)
          if (step.counter !== undefined) await self.call(counter, step.counter).add()
          if (step.job !== undefined)
            await self.call(job, step.job[0]).run(`${name}/${step.job[0]}`, step.job[1])
        }
        finished.push(name)
        return ++self.state
      },
    },
  })
  const logs = new CapturedLogs()
  const app = defineApp({ name: 'jobs', entities: { job, counter } })
  const t = await testApp(app, { logger: logs.logger, ...options })
  const owners = new Map<string, string>()
  for (const id of IDS) owners.set(id, (await t.inspect('job', id)).node)
  await t.clock.advance('1s')
  return {
    t,
    started,
    finished,
    logs,
    /** The jobs that run on node `index`. */
    idsOn: (index: 0 | 1 | 2) =>
      IDS.filter((id) => owners.get(id) === t.nodes[index].name) as [string, string, string],
    /** Resolves with the time that the leave took. */
    async leave(index: 0 | 1 | 2): Promise<number> {
      const startedAt = t.clock.now()
      await t.nodes[index].leave()
      return t.clock.now() - startedAt
    },
    [Symbol.asyncDispose]: () => t.stop(),
  }
}

describe('a node that leaves the cluster', () => {
  it.each([
    ["the shard coordinator's node", 0],
    ['another node', 1],
  ] as const)(
    'finishes a slow method that starts during the leave, and hands the next queued call to another node (leaving node: %s)',
    { tags: 'long' },
    async (_, index) => {
      await using app = await jobs()
      const [id] = app.idsOn(index)
      const job = app.t.nodes[2].client.job(id, { timeout: '2m' })
      const results = Promise.all([
        job.run('first', [{ ms: 5_400 }]),
        job.run('last', [{ ms: 29_900 }]),
        job.run('moved', [{ ms: 29_900 }]),
      ])
      await app.t.clock.advance(100)

      const leaveMs = await app.leave(index)

      expect(app.finished).toEqual(['first', 'last'])
      expect(leaveMs).toBeLessThan(40_000)
      expect(await results).toEqual([1, 2, 3])
      expect(app.started).toEqual(['first', 'last', 'moved'])
      expect(app.logs.withPhrase(FORCED)).toEqual([])
    },
  )

  it(
    'hands off its other shards without waiting for the shard in which a slow method is running',
    { tags: 'long' },
    async () => {
      await using app = await jobs()
      const [slow, other] = app.idsOn(1)
      const { client } = app.t.nodes[0]
      const result = client.job(slow).run('slow', [{ ms: 25_000 }])
      await app.t.clock.advance(100)

      const left = app.leave(1)
      await app.t.clock.advance('1s')

      expect((await app.t.inspect('job', other)).node).not.toBe('b')
      expect(app.finished).toEqual([])
      await Promise.all([left, result])
    },
  )

  it(
    'defers new calls to a shard that is waiting for a slow method until after the handoff',
    { tags: 'long' },
    async () => {
      await using app = await jobs({ sharding: { shards: 3 } })
      const [slow, other] = app.idsOn(1)
      const { client } = app.t.nodes[0]
      const results = [client.job(slow).run('slow', [{ ms: 29_000 }])]
      await app.t.clock.advance(100)
      const left = app.leave(1)

      await app.t.clock.advance('20s')
      for (const name of ['late 1', 'late 2', 'late 3']) {
        results.push(client.job(other, { timeout: '3m' }).run(name, [{ ms: 29_000 }]))
        await app.t.clock.advance('2s')
      }

      expect(await left).toBeLessThan(33_000)
      expect(await Promise.all(results)).toEqual([1, 1, 2, 3])
      expect(app.started).toEqual(['slow', 'late 1', 'late 2', 'late 3'])
    },
  )

  it("still runs a slow method's nested calls, including calls back into that method's own shard", async () => {
    await using app = await jobs({ sharding: { shards: 3 } })
    const [slow, neighbour] = app.idsOn(1)
    const [remote] = app.idsOn(2)
    const result = app.t.nodes[0].client
      .job(slow)
      .run('slow', [
        { ms: 15_000 },
        { job: [neighbour, [{ ms: 2_000 }]] },
        { job: [remote, [{ job: [neighbour, []] }]] },
        { counter: 'new' },
      ])
    await app.t.clock.advance(100)

    expect(await app.leave(1)).toBeLessThan(23_000)

    expect(await result).toBe(1)
    expect(app.started).toHaveLength(4)
    expect(app.finished).toHaveLength(4)
  })

  it(
    'still runs a nested call that is queued behind a slow method of the target entity',
    { tags: 'long' },
    async () => {
      await using app = await jobs({ sharding: { shards: 3 } })
      const [caller, target] = app.idsOn(1)
      const { client } = app.t.nodes[0]
      const results = Promise.all([
        client.job(target).run('target', [{ ms: 20_000 }]),
        client.job(caller).run('caller', [{ ms: 50 }, { job: [target, []] }]),
      ])
      await app.t.clock.advance(100)

      const left = app.leave(1)
      await app.t.clock.advance(20_200)

      expect(app.finished).toEqual(['target', `caller/${target}`, 'caller'])
      expect(await results).toEqual([1, 1])
      await left
    },
  )

  it(
    'runs two concurrent nested calls to the same entity without a retry delay',
    { tags: 'long' },
    async () => {
      await using app = await jobs({ sharding: { shards: 3 } })
      const [first, second, target] = app.idsOn(1)
      const steps = [{ ms: 10_000 }, { job: [target, [{ ms: 1_500 }]] }] as const
      const results = Promise.all(
        [first, second].map((id) => app.t.nodes[0].client.job(id).run(id, steps)),
      )
      await app.t.clock.advance(100)

      const left = app.leave(1)
      await app.t.clock.advance(13_300)

      expect(app.finished).toHaveLength(4)
      expect(await results).toEqual([1, 1])
      await left
    },
  )

  it(
    'runs a queued nested call locally, without the retry delay that a handoff would cause',
    { tags: 'long' },
    async () => {
      await using app = await jobs({ sharding: { shards: 3 } })
      const [first, second, target] = app.idsOn(1)
      const results = Promise.all(
        [first, second].map((id) =>
          app.t.nodes[0].client.job(id).run(id, [{ ms: 5_200 }, { job: [target, [{ ms: 600 }]] }]),
        ),
      )
      await app.t.clock.advance(100)

      const left = app.leave(1)
      await app.t.clock.advance(6_600)

      expect(app.finished).toHaveLength(4)
      expect(await results).toEqual([1, 1])
      await left
    },
  )

  it(
    "as the only node, finishes a method that starts during the shutdown, including that method's nested calls",
    { tags: 'long' },
    async () => {
      await using app = await jobs({ nodes: 1 })
      const [id, other] = app.idsOn(0)
      const job = app.t.client.job(id)
      const steps = [{ ms: 29_000 }, { counter: 'new' }, { job: [other, []] }] as const
      const results = Promise.allSettled([
        job.run('first', [{ ms: 8_000 }]),
        job.run('last', steps),
        job.run('dropped', []),
      ])
      await app.t.clock.advance(100)

      expect(await app.leave(0)).toBeLessThan(39_000)

      expect(app.started).toEqual(['first', 'last', `last/${other}`])
      expect(await results).toMatchObject([{ value: 1 }, { value: 2 }, { status: 'rejected' }])
    },
  )

  it(
    "finishes a slow method even if the shard coordinator's node has crashed",
    { tags: 'long' },
    async () => {
      await using app = await jobs({ cluster: { stableAfterMs: 300_000 } })
      const [id] = app.idsOn(1)
      const result = app.t.nodes[2].client.job(id).run('slow', [{ ms: 25_000 }])
      await app.t.clock.advance(100)
      app.t.nodes[0].crash()

      expect(await app.leave(1)).toBeLessThan(LEAVE_MS_MAX)

      expect(await result).toBe(1)
      expect(app.started).toEqual(['slow'])
    },
  )

  it.each([1, 3])(
    'leaves within three seconds when no method is running (%i nodes)',
    async (nodes) => {
      await using app = await jobs({ nodes })
      expect(await app.leave(0)).toBeLessThan(nodes === 1 ? 200 : 3_000)
    },
  )

  it.each([1, 3])(
    "stops a busy entity by force within 48 seconds, even if the entity's methodTimeout is longer (%i nodes)",
    { tags: 'long' },
    async (nodes) => {
      await using app = await jobs({ nodes }, 600_000)
      const [id] = app.idsOn(0)
      const result = app.t.nodes[0].client.job(id).run('endless', [{ ms: 500_000 }])
      const outcome = Promise.allSettled([result])
      await app.t.clock.advance(100)

      expect(await app.leave(0)).toBeLessThan(LEAVE_MS_MAX)

      expect(await outcome).toMatchObject([{ status: 'rejected' }])
      expect(app.logs.withPhrase(FORCED)).toHaveLength(1)
    },
  )

  it('interrupts a method at the configured leaveTimeoutMs, and the method runs again on another node', async () => {
    await using app = await jobs({ sharding: { leaveTimeoutMs: 4_000 } })
    const [id] = app.idsOn(1)
    const result = app.t.nodes[0].client.job(id).run('slow', [{ ms: 20_000 }])
    await app.t.clock.advance(100)

    expect(await app.leave(1)).toBeLessThan(8_000)

    expect(await result).toBe(1)
    expect(app.started).toEqual(['slow', 'slow'])
  })
})

describe('a shard rebalance after a node joins', () => {
  it('does not rerun slow methods or their nested calls', async () => {
    await using app = await jobs({ nodes: 2, sharding: { shards: 4 } })
    const { t } = app
    await app.leave(1)
    for (const id of IDS) await t.inspect('job', id)
    const callers = IDS.slice(0, 12)
    const results = Promise.all(
      callers.map((id, i) =>
        t.client.job(id).run(id, [{ ms: 25_000 }, { job: [`job-${12 + i}`, [{ ms: 2_000 }]] }]),
      ),
    )
    await t.clock.advance(100)

    await t.nodes[1].restart()

    expect(await results).toEqual(callers.map(() => 1))
    expect(app.started).toHaveLength(IDS.length)
    await t.clock.advance('1s')
    const owners = await Promise.all(IDS.map(async (id) => (await t.inspect('job', id)).node))
    expect(owners).toContain('b')
  })

  it(
    'does not interrupt a method that starts during the handoff and calls back into its own shard via another node',
    { tags: 'long' },
    async () => {
      await using app = await jobs({ nodes: 2, sharding: { shards: 2, rebalanceMs: 1_000 } })
      const { t } = app
      // Of the two shards, the rebalance moves shard 0.
      const idsIn = (shard: number) => IDS.filter((id) => shardOf(id, 2) === shard)
      const [first = '', late = '', neighbour = ''] = idsIn(0)
      const [stays = ''] = idsIn(1)
      await app.leave(1)
      await t.inspect('job', stays)
      const results = [t.client.job(first).run('first', [{ ms: 29_000 }])]
      await t.nodes[1].restart()
      await t.clock.advance('20s')

      results.push(
        t.client
          .job(late)
          .run('late', [{ ms: 20_000 }, { job: [stays, [{ job: [neighbour, []] }]] }]),
      )

      expect(await Promise.all(results)).toEqual([1, 1])
      expect(app.started).toHaveLength(4)
      expect((await t.inspect('job', late)).node).toBe('b')
    },
  )
})
