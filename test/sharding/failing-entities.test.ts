import { type ActorRef, type Behavior, Behaviors, request, SupervisorStrategy } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { DurableState, Effect, memoryStore, Persistence } from '@troupe/persistence'
import { ClusterSharding, EntityType, type StartOptions } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it, onTestFinished } from 'vitest'
import { sleep } from '../actor/sleep.ts'

type Job = { readonly n: number; readonly replyTo?: ActorRef<string> }
type Sleep = (ms: number) => Promise<void>
const range = (length: number) => Array.from({ length }, (_, i) => i)

/** One entity, on the first node. `ref` is on the last one. */
async function start(
  behavior: (sleep: Sleep) => Behavior<Job>,
  { nodes = 1, ...options }: StartOptions & { nodes?: number } = {},
) {
  const logs = new CapturedLogs()
  const t = await TestCluster.start({
    nodes,
    settings: localClusterSettings(),
    logger: () => logs.logger,
  })
  onTestFinished(() => t.stop())
  const starts: number[] = []
  const shards = t.nodes.map(({ system }) =>
    ClusterSharding.get(system).start(
      EntityType.create<Job>('job', ({ id }) => {
        if (id !== 'x') return Behaviors.ignore
        starts.push(t.clock.now)
        return behavior((ms) => sleep(system, ms))
      }),
      { ...options, settings: { shards: 1, ...options.settings } },
    ),
  )
  await t.run(shards[0]!.entityRef('first').start({ timeoutMs: 10_000 }))
  const ref = shards.at(-1)!.entityRef('x')
  const ask = (n: number) => request(ref, { n }, { timeoutMs: 60_000 }).catch(({ code }) => code)
  const logged = (pattern: RegExp) => logs.matching({ pattern })
  return { t, ref, ask, starts, logged, shards }
}

const worker = (seen: number[], isBad: (n: number) => boolean, work?: () => Promise<void>) => {
  const handle = ({ n, replyTo }: Job) => {
    seen.push(n)
    if (isBad(n)) throw new Error('bad job')
    replyTo?.tell('ok')
    return Behaviors.same
  }
  return Behaviors.receive<Job>(work ? (job) => work().then(() => handle(job)) : handle)
}
const resource = (open: () => unknown, close: () => unknown, inner: Behavior<Job>) =>
  Behaviors.withResource({ open, close }, () => inner)
const refuse = () => Promise.reject(new Error('connection refused'))

describe('a sharded actor whose handler throws', () => {
  it.each([{}, { rememberEntities: true }, { settings: { mailboxCapacity: 100 } }])(
    'loses only the message that caused the error (%j)',
    async (options) => {
      const seen: number[] = []
      const isBad = (n: number) => n === 0 || (n > 40 && n < 60)
      const { t, ask } = await start(() => worker(seen, isBad), options)
      const replies = await t.run(Promise.all(range(100).map(ask)))
      expect(seen).toEqual(range(100))
      expect(replies).toEqual(range(100).map((n) => (isBad(n) ? 'HANDLER_FAILED' : 'ok')))
    },
  )

  it('passes its stash to the next incarnation, but not the messages that it sent to itself', async () => {
    const seen: number[] = []
    const { t, ref, starts } = await start(() =>
      starts.length > 1
        ? worker(seen, () => false)
        : Behaviors.receive((job, context) => {
            context.self.tell({ n: -1 })
            if (job.n === 2) throw new Error('bad job')
            context.stash(10).stash(job)
            return Behaviors.same
          }),
    )
    for (const n of range(5)) ref.tell({ n })
    await t.clock.advance('2s')
    expect(seen).toEqual([0, 1, 3, 4])
  })

  it('does not pass its stash to the next incarnation if it has begun to process the stash with forEach', async () => {
    const seen: number[] = []
    const handle = ({ n }: Job) => {
      if (n === 1) throw new Error('bad job')
      seen.push(n)
    }
    const { t, ref } = await start(() =>
      Behaviors.receive((job, context) => {
        const batch = context.stash(2)
        if (!batch.isFull) return (batch.stash(job), Behaviors.same)
        batch.forEach(handle)
        batch.clear()
        return (handle(job), Behaviors.same)
      }),
    )
    for (const n of range(9)) ref.tell({ n })
    await t.clock.advance('2s')
    expect(seen).toEqual([0, ...range(9).slice(3)])
  })

  it('does not get an ask redelivered if it stashed that ask just before throwing, and the ask fails with HANDLER_FAILED', async () => {
    const seen: number[] = []
    const { t, ask } = await start(() =>
      Behaviors.receive((job, context) => {
        seen.push(job.n)
        if (job.n === 1) context.stash(10).stash(job)
        if (job.n === 1) throw new Error('bad job')
        job.replyTo?.tell('ok')
        return Behaviors.same
      }),
    )
    expect(await t.run(Promise.all(range(3).map(ask)))).toEqual(['ok', 'HANDLER_FAILED', 'ok'])
    expect(seen).toEqual([0, 1, 2])
  })

  it.each(['handoff', 'leave', 'last node'])(
    'still processes its whole backlog in order if it throws while it is being stopped (cause of the stop: %s)',
    async (event) => {
      const seen: number[] = []
      const isBad = (n: number) => n % 7 === 3
      const { t, ref, shards } = await start((sleep) => worker(seen, isBad, () => sleep(70)), {
        nodes: event === 'last node' ? 1 : 2,
      })
      for (const n of range(100)) ref.tell({ n })
      await t.clock.advance(100)
      if (event === 'handoff') await t.run(shards[0]!.stopShards([0], { timeoutMs: 20_000 }))
      else await t.nodes[0].stop()
      if (event === 'handoff') expect(seen).toHaveLength(100)
      await t.clock.advance('5s')
      expect(seen).toEqual(range(100))
    },
  )

  it('does not restart in a busy loop when each incarnation sends a failing message to its own ref', async () => {
    const { t, ref, starts } = await start(() => (ref.tell({ n: 1 }), worker([], () => true)))
    ref.tell({ n: 0 })
    await t.clock.advance('10s')
    expect(starts.length).toBeLessThan(70)
  })

  it.each([SupervisorStrategy.stop, SupervisorStrategy.restart({ limit: 0, withinMs: 1_000 })])(
    'loses its queued messages if its supervisor strategy stops it (%j)',
    async (strategy) => {
      const { t, ask } = await start(() =>
        Behaviors.supervise(worker([], (n) => n === 0)).onFailure(strategy),
      )
      expect(await t.run(Promise.all(range(2).map(ask)))).toEqual([
        'HANDLER_FAILED',
        'NOT_DELIVERED',
      ])
    },
  )
})

describe('a sharded actor that fails before it has consumed a message', () => {
  const failing: Record<string, () => Behavior<Job>> = {
    'in open': () => resource(refuse, () => {}, Behaviors.ignore),
    'in setup': () => {
      throw new Error('bad settings')
    },
    'after it has stashed': () =>
      Behaviors.receive((job, context) => {
        context.stash(10).stash(job)
        throw new Error('not ready')
      }),
  }

  it.each(Object.keys(failing))(
    'makes an ask fail at once, and has a tell dropped after five failed starts (it fails %s)',
    async (how) => {
      const { t, ref, ask, starts, logged } = await start(failing[how]!)
      ref.tell({ n: 0 })
      expect([await t.run(ask(1)), starts.length]).toEqual(['NOT_DELIVERED', 1])
      await t.clock.advance('10s')
      expect(starts.map((at) => Math.round((at - starts[0]!) / 250))).toEqual(range(5))
      expect(logged(/failed at each start/)).toMatchObject([{ fields: { messages: 1 } }])
      expect(t.nodes[0].system.deadLetters.counts.get('ActorStopped')).toBe(2)
    },
  )

  it("is not started more than five times, even if each setup sends a message to the actor's own ref", async () => {
    const { t, ref, starts } = await start(() => (ref.tell({ n: 1 }), failing['in open']!()))
    ref.tell({ n: 0 })
    await t.clock.advance('10s')
    expect(starts).toHaveLength(5)
  })

  it('receives, once a start succeeds, only the tells that were sent in about the last second', async () => {
    const seen: number[] = []
    let isDown = true
    const inner = worker(seen, () => false)
    const { t, ref, starts } = await start(() =>
      resource(
        () => isDown && refuse(),
        () => {},
        inner,
      ),
    )
    for (const n of range(30)) {
      ref.tell({ n })
      await t.clock.advance(70)
    }
    isDown = false
    await t.clock.advance('1s')
    expect(seen).toEqual(range(30).slice(15))
    expect(starts).toHaveLength(10)
  })

  it('is started again at once by an ask, which is handled after the waiting tells', async () => {
    const seen: number[] = []
    const inner = worker(seen, () => false)
    const open = () => starts.length === 1 && refuse()
    const { t, ref, ask, starts } = await start(() => resource(open, () => {}, inner))
    for (const n of range(2)) await (ref.tell({ n }), t.clock.advance(10))
    expect([await t.run(ask(2)), seen]).toEqual(['ok', [0, 1, 2]])
    expect(starts[1]! - starts[0]!).toBeLessThan(50)
  })

  it('is started only once for queued asks, which all fail, even if one of them overflowed the mailbox', async () => {
    const { t, ask, starts } = await start(failing['in open']!, {
      settings: { mailboxCapacity: 2 },
    })
    const replies = await t.run(Promise.all(range(3).map(ask)))
    expect([replies, starts.length]).toEqual([
      ['NOT_DELIVERED', 'NOT_DELIVERED', 'MAILBOX_FULL'],
      1,
    ])
  })

  it('loses no command when its durable state fails to load at first', async () => {
    const seen: number[] = []
    const { t, ref, starts } = await start(() =>
      DurableState.behavior({
        id: 'job|x',
        empty: 0,
        onCommand: (_, { n }: Job) => (seen.push(n), Effect.none),
      }),
    )
    const store = memoryStore()
    const load = store.load.bind(store)
    store.load = (...args) => (starts.length < 3 ? refuse() : load(...args))
    Persistence.start(t.nodes[0].system, { store })
    for (const n of range(3)) ref.tell({ n })
    await t.clock.advance('2s')
    expect(seen).toEqual([0, 1, 2])
  })

  it('is still restarted, and handles its message, while the last node shuts down', async () => {
    const seen: number[] = []
    const inner = worker(seen, () => false)
    const open = () => starts.length < 3 && refuse()
    const { t, ref, starts } = await start(() => resource(open, () => {}, inner))
    ref.tell({ n: 0 })
    await t.clock.advance(10)
    await t.nodes[0].stop()
    expect(seen).toEqual([0])
  })
})

it.each([
  [0, 10_000, 15_400],
  [0, 29_000, 34_400],
  [25_000, 25_000, 50_000],
])(
  'an entity loses no queued messages when its node leaves, even if its resource takes %i ms to open and %i ms to close',
  { tags: 'long' },
  async (openMs, closeMs, stopMs) => {
    const seen: number[] = []
    const { t, ref, logged } = await start(
      (sleep) => {
        const inner = worker(
          seen,
          () => false,
          () => sleep(100),
        )
        return resource(
          () => sleep(openMs),
          () => sleep(closeMs),
          inner,
        )
      },
      { nodes: 2 },
    )
    for (const n of range(100)) ref.tell({ n })
    await t.clock.advance(50)
    const beganAt = t.clock.now
    await t.nodes[0].stop()
    expect(t.clock.now - beganAt).toBeLessThan(stopMs + 1_000)
    ref.tell({ n: 100 })
    await t.clock.advance('40s')
    expect(seen).toEqual(range(101))
    if (openMs === 0) expect(logged(/by force/)).toEqual([])
  },
)

it(
  "a leaving node that has waited for an entity's resource to close still transfers the entity's queued messages over a slow link",
  { tags: 'long' },
  async () => {
    const seen: number[] = []
    const behavior = (sleep: Sleep) =>
      resource(
        () => {},
        () => sleep(20_000),
        worker(
          seen,
          () => false,
          () => sleep(1_000),
        ),
      )
    const { t, shards } = await start(behavior, { nodes: 2 })
    t.network.limitBandwidth(2e6, 'a', 'b')
    const padding = 'x'.repeat(500_000)
    for (const n of range(40)) shards[0]!.entityRef('x').tell({ n, padding } as Job)
    await t.nodes[0].stop()
    await t.clock.advance('40s')
    expect(seen).toEqual(range(40))
  },
)

it(
  "a node that leaves while buffering messages for another node's slow shard handoff passes those messages on in order",
  { tags: 'long' },
  async () => {
    const seen: number[] = []
    const behavior = (sleep: Sleep) =>
      resource(
        () => {},
        () => sleep(25_000),
        worker(seen, () => false),
      )
    const { t, ref } = await start(behavior, { nodes: 3 })
    ref.tell({ n: 0 })
    await t.clock.advance(100)
    const stopped = t.nodes[0].stop()
    await t.clock.advance('1s')
    for (const n of range(30_000).slice(1)) ref.tell({ n })
    await t.nodes[2].stop()
    expect(seen).toEqual([0])
    await stopped
    await t.clock.advance('5s')
    expect(seen).toEqual(range(30_000))
  },
)
