import { type ActorRef, askAgain, type Behavior, Behaviors } from '@troupe/actor'
import type { Delivery } from '@troupe/actor/delivery'
import type { SystemCore } from '@troupe/actor/spi'
import { ClusterSingleton, localClusterSettings } from '@troupe/cluster'
import { DurableState, Effect, memoryStore, Persistence } from '@troupe/persistence'
import { ClusterSharding, EntityType, type StartOptions } from '@troupe/sharding'
import { ShardingConsumerController, ShardingProducerController } from '@troupe/sharding/delivery'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

const range = (length: number) => Array.from({ length }, (_, i) => i)

/** Two nodes with one shard, which lives on the first. */
async function start<M>(
  behavior: (
    sleep: (ms: number) => Promise<void>,
    id: string,
    node: SimulatedNode,
    passivate: () => void,
  ) => Behavior<M>,
  { stopMessage, ...options }: StartOptions & { stopMessage?: M } = {},
) {
  const logs = new CapturedLogs()
  const cluster = await TestCluster.start({
    nodes: 2,
    settings: localClusterSettings(),
    logger: () => logs.logger,
  })
  const on = (node: SimulatedNode) =>
    ClusterSharding.get(node.system).start(
      EntityType.create<M>(
        'job',
        (entity) =>
          behavior(
            (ms) => cluster.clock.advance(ms),
            entity.id,
            node,
            () => entity.passivate(),
          ),
        stopMessage === undefined ? {} : { stopMessage },
      ),
      { ...options, settings: { shards: 1, ...options.settings } },
    )
  const [a, b] = cluster.nodes
  const [near, far] = [on(a), on(b)]
  await cluster.run(far.entityRef('x').start({ timeoutMs: 10_000 }))
  expect(near.state.shards).toEqual([0])
  const logged = (text: string) => logs.records.filter(({ phrase }) => phrase.includes(text))
  const dispose = () => cluster[Symbol.asyncDispose]()
  return { cluster, clock: cluster.clock, a, b, near, far, logged, [Symbol.asyncDispose]: dispose }
}

describe("an entity's message backlog that takes longer than handOffTimeoutMs to process", () => {
  const worker = (done: number[]) => (sleep: (ms: number) => Promise<void>) =>
    Behaviors.receive<number>(async (n) => {
      await sleep(100)
      done.push(n)
      return Behaviors.same
    })

  it.each(['idle check', 'entitiesMax', 'handoff', 'leave'])(
    'is processed completely and in order when the entity is stopped by: %s',
    { tags: 'long' },
    async (cause) => {
      const done: number[] = []
      const settings = {
        passivateAfterMs: 500,
        entitiesMax: 1,
        passivateFirst: 'LeastRecentlyUsed',
      } as const
      await using pair = await start(worker(done), { settings })
      for (const n of range(75)) pair.near.entityRef('x').tell(n)
      if (cause === 'entitiesMax') void pair.near.entityRef('y').start({ timeoutMs: 1_000 })
      if (cause === 'handoff') void pair.near.stopShards([0], { timeoutMs: 20_000 })
      if (cause === 'leave') void pair.a.stop()
      await pair.clock.advance('10s')

      expect(done).toEqual(range(75))
      expect(pair.near.state.entities).toBe(0)
    },
  )

  it.each([{}, { stopMessage: { n: -1 } }, { rememberEntities: true }])(
    "moves to the shard's new owner when the node leaves, and is processed there before messages that were sent later (%j)",
    { tags: 'long' },
    async (options) => {
      type Job = { n: number; raw?: string; replyTo?: ActorRef<string> }
      const done: number[] = []
      await using pair = await start<Job>(
        (sleep, _, { name }) =>
          Behaviors.receive(async ({ n, replyTo }) => {
            if (n < 0) return Behaviors.stopped
            await sleep(100)
            done.push(n)
            replyTo?.tell(name)
            return Behaviors.same
          }),
        { ...options, settings: { bufferMax: 50 } },
      )
      // The backlog exceeds both bufferMax and the link's queue.
      pair.cluster.network.limitBandwidth(2e6, 'a', 'b')
      for (const n of range(500)) pair.near.entityRef('x').tell({ n, raw: 'x'.repeat(20_000) })
      const ref = pair.far.entityRef('x')
      const reply = ref.ask<string>((replyTo) => ({ n: 500, replyTo }), { timeoutMs: 60_000 })
      const leaving = pair.a.stop()
      await pair.clock.advance('1s')
      ref.tell({ n: 501 })
      await pair.cluster.run(leaving)
      await pair.clock.advance('50s')

      expect(done).toEqual(range(502))
      expect(await reply).toBe('b')
      expect(pair.logged('by force')).toEqual([])
      expect(pair.logged('shard backlog')).toEqual([])
    },
  )

  it.each(['last node', 'whole cluster'])(
    'is processed completely during the shutdown of the %s',
    { tags: 'long' },
    async (what) => {
      const done: number[] = []
      await using pair = await start(worker(done))
      if (what === 'last node') await pair.cluster.run(pair.b.stop())
      for (const n of range(85)) pair.near.entityRef('x').tell(n)
      await pair.cluster.run(Promise.all([pair.a.stop(), what === 'last node' || pair.b.stop()]))

      expect(done).toEqual(range(85))
    },
  )

  it(
    "is processed completely during the last node's shutdown, and entities of another type still receive the results",
    { tags: 'long' },
    async () => {
      const done: number[] = []
      await using pair = await start<number>((sleep) =>
        Behaviors.receive(async (n) => {
          await sleep(100)
          audit.entityRef(`entry-${n}`).tell(n)
          return Behaviors.same
        }),
      )
      await pair.cluster.run(pair.b.stop())
      const audit = ClusterSharding.get(pair.a.system).start(
        EntityType.create<number>('audit', () => worker(done)((ms) => pair.clock.advance(ms))),
      )
      await pair.clock.until(() => audit.isReady)
      for (const n of range(60)) pair.near.entityRef('x').tell(n)
      await pair.cluster.run(pair.a.stop())

      expect(done).toEqual(range(60))
    },
  )

  it(
    "is counted as dropped and logged, and its asks fail, if the last node's shutdown times out",
    { tags: 'long' },
    async () => {
      await using pair = await start<object>((sleep) =>
        Behaviors.receive(() => sleep(20_000).then(() => Behaviors.same)),
      )
      await pair.cluster.run(pair.b.stop())
      const failures = range(2).map(() =>
        pair.near
          .entityRef('x')
          .ask((replyTo) => ({ replyTo }), { timeoutMs: 60_000 })
          .catch(String),
      )
      await pair.cluster.run(pair.a.stop())

      expect(await pair.cluster.run(Promise.all(failures))).toEqual([
        expect.stringContaining('stopped by force'),
        expect.stringContaining('NodeLeftCluster'),
      ])
      expect(pair.near.state.dropped).toEqual(new Map([['NodeLeftCluster', 1]]))
      expect(pair.logged('no other node took over')).toMatchObject([{ fields: { messages: 1 } }])
    },
  )

  it.each([
    [2, 1],
    [1, 1],
    [2, 2],
  ])(
    'is also processed completely at shutdown if the actor is a cluster singleton (nodes: %i, stopping: %i)',
    { tags: 'long' },
    async (nodes, stopping) => {
      const done: number[] = []
      await using cluster = await TestCluster.start({ nodes, settings: localClusterSettings() })
      const behavior = () => worker(done)((ms) => cluster.clock.advance(ms))
      const [proxy] = cluster.nodes.map(({ system }) =>
        ClusterSingleton.get(system).init({ name: 'worker', behavior }),
      )
      await cluster.clock.advance('2s')
      for (const n of range(80)) proxy?.tell(n)
      await cluster.clock.advance(10)
      await cluster.run(Promise.all(cluster.nodes.slice(0, stopping).map((node) => node.stop())))

      expect(done).toEqual(range(80))
    },
  )
})

it.each([false, true])(
  "commands that a persistent entity has stashed move with the entity to the shard's new owner (pipelining: %s)",
  async (pipelining) => {
    const store = memoryStore()
    let stored: readonly number[] = []
    await using pair = await start<number>((_, id, { system, name }) => {
      Persistence.start(system, { store })
      return DurableState.behavior({
        id: `job|${id}`,
        empty: [] as number[],
        pipelining,
        // The backlog exceeds the new owner's bound.
        commandsMax: name === 'a' ? 6 : 1,
        onCommand: (state, n: number) =>
          name === 'a' && n >= 3
            ? Effect.stash
            : Effect.persist([...state, n], (all) => void (stored = all)),
      })
    })
    for (const n of range(6)) pair.near.entityRef('x').tell(n)
    await pair.cluster.run(pair.a.stop())
    await pair.clock.advance('1s')

    expect(stored).toEqual(range(6))
  },
)

const ONE = { settings: { entitiesMax: 1, passivateFirst: 'LeastRecentlyUsed' } } as const

describe.each(['leave', 'eviction'])(
  'the next incarnation of an entity after a stop caused by %s',
  (cause) => {
    const displace = <M>(pair: Awaited<ReturnType<typeof start<M>>>) =>
      pair.cluster.run(
        cause === 'leave' ? pair.a.stop() : pair.near.entityRef('y').start({ timeoutMs: 1_000 }),
      )

    it.each([false, true])(
      'receives the stashed messages of the previous incarnation, in order (stopped by force: %s)',
      { tags: 'long' },
      async (hangs) => {
        const done: number[] = []
        let starts = 0
        await using pair = await start<number>(
          () =>
            Behaviors.setup((context) => {
              const isFirst = starts++ === 0
              if (isFirst && hangs)
                context.pipeToSelf(
                  new Promise(() => {}),
                  () => -1,
                  () => -1,
                )
              return Behaviors.receive((n) => {
                if (isFirst) context.stash(10).stash(n)
                else done.push(n)
                return Behaviors.same
              })
            }),
          ONE,
        )
        for (const n of range(3)) pair.near.entityRef('x').tell(n)
        await displace(pair)
        pair.far.entityRef('x').tell(3)
        await pair.clock.advance('10s')

        expect(done).toEqual(range(4))
      },
    )

    it.each([{}, { stopMessage: 'Stop' }])(
      "receives the message of the previous incarnation's pending timer once and on time (%j)",
      { tags: 'long' },
      async (options) => {
        const fired: number[] = []
        await using pair = await start<string>(
          () =>
            Behaviors.receive((message, { timers }) => {
              if (message === 'Place') timers.startSingleTimer('expire', 'Expire', 20_000)
              if (message === 'Expire')
                fired.push(Math.round((pair.cluster.world.now - placedAt) / 100))
              return message === 'Stop' ? Behaviors.stopped : Behaviors.same
            }),
          { ...ONE, ...options },
        )
        const placedAt: number = pair.cluster.world.now
        pair.near.entityRef('x').tell('Place')
        await pair.clock.advance('5s')
        await displace(pair)
        await pair.clock.advance('40s')

        expect(fired).toEqual([200])
      },
    )

    it.each(['same key', 'same message', 'after loading'])(
      'gets only one timer message if it starts the same timer that the previous incarnation left pending: %s',
      { tags: 'long' },
      async (how) => {
        const fired: string[] = []
        let starts = 0
        await using pair = await start<string>(
          (sleep, id) =>
            Behaviors.setup((context) => {
              if (id !== 'x') return Behaviors.empty
              const n = ++starts
              const arm = () =>
                context.timers.startSingleTimer(
                  how === 'same message' ? `t${n}` : 't',
                  how === 'same message' ? 'Due' : `Due ${n}`,
                  10_000,
                )
              if (how === 'after loading') context.pipeToSelf(sleep(300), () => 'Loaded', String)
              else arm()
              return Behaviors.receive((message) => {
                if (message === 'Loaded') arm()
                else fired.push(message)
                return Behaviors.same
              })
            }),
          ONE,
        )
        await displace(pair)
        await pair.clock.advance('40s')

        expect(fired).toEqual([how === 'same message' ? 'Due' : 'Due 2'])
      },
    )
  },
)

it.each(['TinyLfu', 'LeastRecentlyUsed', 'MostRecentlyUsed', 'LeastFrequentlyUsed'] as const)(
  'the passivation strategy %s evicts idle entities before an entity with a pending timer',
  async (passivateFirst) => {
    const stopped: string[] = []
    await using pair = await start<string>(
      (_, id) =>
        Behaviors.setup(({ timers }) => {
          if (id === 'e3') timers.startSingleTimer('t', 'Due', 60_000)
          return Behaviors.receive(
            () => Behaviors.same,
            () => (stopped.push(id), Behaviors.same),
          )
        }),
      { settings: { entitiesMax: 5, passivateFirst } },
    )
    for (const n of range(20))
      await pair.cluster.run(pair.far.entityRef(`e${n}`).start({ timeoutMs: 1_000 }))

    expect(stopped).toHaveLength(16)
    expect(stopped).not.toContain('e3')
  },
)

it('passivate() lets the entity receive a pending pipeToSelf result before it stops', async () => {
  const got: string[] = []
  await using pair = await start<string>((sleep, _id, _node, passivate) =>
    Behaviors.receive((message, context) => {
      if (got.push(message) === 1) context.pipeToSelf(sleep(2_000), () => 'Saved', String)
      passivate()
      return Behaviors.same
    }),
  )
  pair.near.entityRef('x').tell('Close')
  await pair.clock.advance('3s')

  expect(got).toEqual(['Close', 'Saved'])
  expect(pair.near.state.entities).toBe(0)
})

it.each(['near', 'far'] as const)(
  'a shard handoff under load still serves asks that an entity sends to its own shard through an external service (%s node)',
  { tags: 'long' },
  async (side) => {
    type Request = { type: string; replyTo: ActorRef<string> }
    const ask = (id: string, type: string): Promise<string> =>
      pair[side]
        .entityRef(id)
        .ask<string>((replyTo) => ({ type, replyTo }), { timeoutMs: 10_000 })
        .catch(String)
    // The loop below serves these outside the entity's async context, as an HTTP server would.
    const calls: ((reply: Promise<string>) => void)[] = []
    await using pair = await start<Request>((sleep) =>
      Behaviors.receive(async ({ type, replyTo }) => {
        await sleep(type === 'Order' ? 300 : 1)
        replyTo.tell(
          type === 'Order' ? await new Promise<string>((resolve) => calls.push(resolve)) : 'ok',
        )
        return Behaviors.same
      }),
    )
    const replies: Promise<string>[] = []
    let stopped: Promise<unknown> | undefined
    for (const n of range(300)) {
      if (n < 200) replies.push(ask(`order-${n}`, 'Order'))
      if (n === 10) stopped = pair.near.stopShards([0], { timeoutMs: 8_000 }).catch(String)
      for (const resolve of calls.splice(0)) resolve(ask('stock', 'Reserve'))
      await pair.clock.advance(100)
    }

    expect(new Set(await Promise.all(replies))).toEqual(new Set(['ok']))
    expect(await stopped).toBeUndefined()
  },
)

it('a leaving node lets an entity handle its pending pipeToSelf results, and the messages that it stashed while waiting for them', async () => {
  const done: number[] = []
  await using pair = await start<number | 'Saved'>((sleep) =>
    Behaviors.setup((context) => {
      const stash = context.stash(100)
      let current: number | undefined
      const behavior: Behavior<number | 'Saved'> = Behaviors.receive((message) => {
        if (message === 'Saved') {
          done.push(current ?? -1)
          current = undefined
          return stash.unstashAll(behavior)
        }
        if (current !== undefined) stash.stash(message)
        else {
          current = message
          context.pipeToSelf(
            sleep(200),
            () => 'Saved',
            () => 'Saved',
          )
        }
        return Behaviors.same
      })
      return behavior
    }),
  )
  for (const n of range(35)) pair.near.entityRef('x').tell(n)
  await pair.cluster.run(pair.a.stop())
  await pair.clock.advance('2s')

  expect(done).toEqual(range(35))
})

it.each([false, true])(
  'a shard handoff still serves the asks that a stopping entity sends to another entity of the same shard (rememberEntities: %s)',
  async (rememberEntities) => {
    type Request = { readonly replyTo: ActorRef<string> }
    const ask = (from: 'near' | 'far', id: string): Promise<string> =>
      pair[from].entityRef(id).ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 4_000 })
    await using pair = await start<Request>(
      (sleep, id, { name }) =>
        Behaviors.receive(async ({ replyTo }) => {
          if (id !== 'stock') await sleep(500)
          replyTo.tell(id === 'stock' ? name : await ask('near', 'stock'))
          return Behaviors.same
        }),
      { rememberEntities },
    )
    const replies = Promise.all(range(5).map(() => ask('far', 'x')))
    await pair.clock.advance(100)
    await pair.cluster.run(pair.a.stop())

    expect(await pair.cluster.run(replies)).toEqual(['a', 'a', 'a', 'a', 'a'])
    expect(pair.logged('only in memory')).toHaveLength(rememberEntities ? 2 : 0)
  },
)

describe("an entity's pending single timer", () => {
  const order = (fired: string[]) => () =>
    Behaviors.receive<string>((message, { timers }) => {
      if (message === 'Place') timers.startSingleTimer('expire', 'Expire', 10_000)
      else fired.push(message)
      return Behaviors.same
    })

  it('postpones idle passivation until it has fired', async () => {
    const fired: string[] = []
    await using pair = await start(order(fired), { settings: { passivateAfterMs: 1_000 } })
    pair.near.entityRef('x').tell('Place')
    await pair.clock.advance('12s')

    expect(fired).toEqual(['Expire'])
    expect(pair.near.state.entities).toBe(0)
  })

  it.each([
    ['one key', {}],
    ['new keys', {}],
    ['one key', ONE.settings],
  ])(
    'does not prevent idle passivation if the entity starts a new timer each time one fires (%s, %j)',
    { tags: 'long' },
    async (keys, settings) => {
      let ticks = 0
      await using pair = await start<string>(
        () =>
          Behaviors.receive((_, { timers }) => {
            ticks++
            timers.startSingleTimer(keys === 'one key' ? 't' : `t${ticks}`, 'Tick', 300)
            return Behaviors.same
          }),
        { settings: { ...settings, passivateAfterMs: 1_000 } },
      )
      for (const id of ['x', 'y']) pair.near.entityRef(id).tell('Tick')
      await pair.clock.advance('10s')

      expect(pair.near.state.entities).toBe(0)
    },
  )

  it('is named in a warning if its message cannot be serialized when the entity moves to another node', async () => {
    await using pair = await start<unknown>(() =>
      Behaviors.receive((_, { timers }) => {
        timers.startSingleTimer('expire', { run: () => {} }, 10_000)
        return Behaviors.same
      }),
    )
    pair.near.entityRef('x').tell('Place')
    await pair.cluster.run(pair.a.stop())

    expect(pair.logged('pending timers')).toMatchObject([{ fields: { timers: ['expire'] } }])
  })
})

describe("buffered messages that exceed the connection's send queue", () => {
  type Reading = { readonly n: number; readonly raw?: string }
  const raw = 'x'.repeat(20_000)

  it(
    'arrive completely and in order when a leaving shard region forwards them',
    { tags: 'long' },
    async () => {
      const got: number[] = []
      await using pair = await start<Reading>((sleep) =>
        Behaviors.receive(({ n }) => {
          if (n < 0) return sleep(1_000).then(() => Behaviors.same)
          got.push(n)
          return Behaviors.same
        }),
      )
      pair.cluster.network.limitBandwidth(10e6, 'a', 'b')
      const ref = pair.near.entityRef('x')
      ref.tell({ n: -1 })
      const leaving = pair.a.stop()
      await pair.clock.advance(500)
      for (const n of range(500)) ref.tell({ n, raw })
      await pair.clock.until(() => got.length > 0)
      ref.tell({ n: 500 })
      await pair.cluster.run(leaving)

      expect(got).toEqual(range(501))
    },
  )

  it(
    'arrive completely and in order when a singleton proxy forwards them',
    { tags: 'long' },
    async () => {
      const got: number[] = []
      await using cluster = await TestCluster.start({ nodes: 2 })
      const [a, b] = cluster.nodes
      cluster.network.limitBandwidth(10e6, 'b', 'a')
      const init = ({ system }: SimulatedNode) =>
        ClusterSingleton.get(system).init({
          name: 'meter',
          behavior: () => Behaviors.receive<Reading>(({ n }) => (got.push(n), Behaviors.same)),
        })
      const proxy = init(b)
      for (const n of range(500)) proxy.tell({ n, raw })
      init(a)
      await cluster.clock.until(() => got.length > 0)
      proxy.tell({ n: 500 })
      await cluster.clock.advance('5s')

      expect(got).toEqual(range(501))
    },
  )
})

describe('an entity that moves to another node with a long backlog', () => {
  it.each([
    ['tell', 'Tick'],
    ['tell', { type: 'Tick' }],
    ['pipe', { type: 'Tick' }],
  ])(
    'does not take the messages that it sent to itself along to the new node (%s %j)',
    { tags: 'long' },
    async (how, tick) => {
      const done: number[] = []
      const ticks: string[] = []
      await using pair = await start<unknown>((sleep, _, { name }) =>
        Behaviors.setup((context) => {
          if (how === 'tell') void sleep(500).then(() => context.self.tell(tick))
          else context.pipeToSelf(sleep(500), () => tick, String)
          return Behaviors.receive(async (message) => {
            if (typeof message === 'number') await sleep(100).then(() => done.push(message))
            else if (how === 'pipe' && name === 'a') context.stash(1).stash(message)
            else ticks.push(name)
            return Behaviors.same
          })
        }),
      )
      for (const n of range(100)) pair.near.entityRef('x').tell(n)
      await pair.clock.advance('1s')
      await pair.cluster.run(pair.a.stop())
      await pair.clock.advance('10s')

      expect(done).toEqual(range(100))
      expect(ticks).toEqual(how === 'tell' ? ['a', 'b'] : ['b'])
    },
  )

  it.each([false, true])(
    'has its timers restored before it processes the backlog, so a queued message can still cancel a timer (rememberEntities: %s)',
    { tags: 'long' },
    async (rememberEntities) => {
      const fired: string[] = []
      await using pair = await start<string>(
        (sleep) =>
          Behaviors.receive(async (message, { timers }) => {
            if (message === 'Place') {
              timers.startSingleTimer('expire', 'Expire', 20_000)
              for (const key of ['first', 'second']) timers.startSingleTimer(key, 'Remind', 20_000)
            } else if (message === 'Pay') timers.cancel('expire')
            else if (message === 'Work') await sleep(100)
            else fired.push(message)
            return Behaviors.same
          }),
        { rememberEntities },
      )
      for (const message of ['Place', ...range(100).map(() => 'Work'), 'Pay'])
        pair.near.entityRef('x').tell(message)
      await pair.cluster.run(pair.a.stop())
      await pair.clock.advance('30s')

      expect(fired).toEqual(['Remind', 'Remind'])
    },
  )

  it.each([false, true])(
    'processes each reliably delivered message once and in order (stashed: %s)',
    { tags: 'long' },
    async (stashes) => {
      const done: number[] = []
      await using pair = await start((sleep, _, { name }) =>
        ShardingConsumerController.create(
          Behaviors.receive<Delivery<number>>(async (delivery, context) => {
            const { message, confirmTo, seqNr } = delivery
            await sleep(500)
            if (stashes && name === 'a') context.stash(1).stash(delivery)
            else {
              done.push(message)
              confirmTo.tell({ type: 'Confirmed', seqNr })
            }
            return Behaviors.same
          }),
        ),
      )
      const producer = pair.b.system.systemActorOf(
        ShardingProducerController.create('p', pair.far),
        'p',
      )
      for (const message of range(30)) producer.tell({ type: 'Deliver', entityId: 'x', message })
      await pair.clock.advance('1s')
      await pair.cluster.run(pair.a.stop())
      await pair.clock.advance('40s')

      expect(done).toEqual(range(30))
    },
  )
})

it.each(['deadline', 'another key'])(
  'a timer started in onRecovered replaces the timer that moved with the entity (timer key: %s)',
  async (key) => {
    const store = memoryStore()
    const fired: string[] = []
    await using pair = await start<string>((_, id, { system, name }) => {
      Persistence.start(system, { store })
      return DurableState.behavior<string, boolean>({
        id: `job|${id}`,
        empty: false,
        onRecovered: (isPlaced, { timers }) => {
          if (isPlaced) timers.startSingleTimer(key, 'Expire', 0)
        },
        onCommand: (_state, command, { timers }) => {
          if (command === 'Place') timers.startSingleTimer('deadline', 'Expire', 10_000)
          else fired.push(name)
          return Effect.persist(command === 'Place')
        },
      })
    })
    pair.near.entityRef('x').tell('Place')
    await pair.cluster.run(pair.a.stop())
    await pair.clock.advance('20s')

    expect(fired).toEqual(['b'])
  },
)

it.each(['tell', 'timer'])(
  'an entity that keeps sending messages to itself does not delay the shutdown of the last node (%s)',
  async (how) => {
    await using pair = await start<string>((sleep) =>
      Behaviors.receive(async (_, { self, timers }) => {
        if (how === 'tell') self.tell('Poll')
        else timers.startSingleTimer('poll', 'Poll', 50)
        await sleep(100)
        return Behaviors.same
      }),
    )
    await pair.cluster.run(pair.b.stop())
    pair.near.entityRef('x').tell('Poll')
    const before = pair.cluster.world.now
    await pair.cluster.run(pair.a.stop())

    expect(pair.cluster.world.now - before).toBeLessThan(2_500)
  },
)

it("when a singleton is force-stopped after stopTimeoutMs, the ask in progress fails and the singleton's successor serves the next ask", async () => {
  await using cluster = await TestCluster.start({ nodes: 2, settings: localClusterSettings() })
  let requests = 0
  const behavior = () =>
    Behaviors.receive<{ replyTo: ActorRef<string> }>(({ replyTo }) =>
      ++requests === 1 ? new Promise(() => {}) : (replyTo.tell('answered'), Behaviors.same),
    )
  const [, proxy] = cluster.nodes.map(({ system }) =>
    ClusterSingleton.get(system).init({ name: 'worker', behavior, stopTimeoutMs: 1_000 }),
  )
  const failures = range(2).map(async () =>
    proxy
      ?.ask<string>((replyTo: ActorRef<string>) => ({ replyTo }), { timeoutMs: 20_000 })
      .catch(String),
  )
  await cluster.clock.advance('2s')
  await cluster.run(cluster.nodes[0].stop())

  expect(await cluster.run(Promise.all(failures))).toEqual([
    expect.stringContaining('stopped by force'),
    'answered',
  ])
})

it("askAgain retries on the shard's new owner when a leaving node stops waiting for the handler of the first attempt", async () => {
  await using pair = await start<{ replyTo: ActorRef<string> }>((sleep, _, { name }) =>
    Behaviors.receive(async ({ replyTo }) => {
      if (name === 'a') await sleep(12_000)
      replyTo.tell(name)
      return Behaviors.same
    }),
  )
  const reply = askAgain(pair.far.entityRef('x'), (replyTo: ActorRef<string>) => ({ replyTo }), {
    timeoutMs: 15_000,
    attempts: 3,
  }).catch(String)
  await pair.cluster.run(pair.a.stop())

  expect(await pair.cluster.run(reply)).toBe('b')
})

it.each(['leave', 'handoff'])(
  "an entity's stashed messages all reach its next incarnation even if they exceed mailboxCapacity (cause: %s)",
  { tags: 'long' },
  async (cause) => {
    const done: number[] = []
    let starts = 0
    await using pair = await start<number>(
      () =>
        Behaviors.setup((context) => {
          const isFirst = ++starts === 1
          return Behaviors.receive((n) => {
            if (isFirst) context.stash(100).stash(n)
            else done.push(n)
            return Behaviors.same
          })
        }),
      { settings: { mailboxCapacity: 10 } },
    )
    for (const n of range(30)) {
      pair.near.entityRef('x').tell(n)
      await pair.clock.advance(1)
    }
    if (cause === 'leave') void pair.a.stop()
    else void pair.near.stopShards([0], { timeoutMs: 20_000 })
    await pair.clock.advance('20s')
    expect(done.splice(0)).toEqual(range(30))

    const owner = pair.far.state.entities === 1 ? pair.far : pair.near
    for (const n of range(30)) owner.entityRef('x').tell(n)
    await pair.clock.advance('1s')
    expect(done).toEqual(range(10))
  },
)

it('the last node drops a message sent during its shutdown instead of waiting for a shard owner (pekko #3552)', async () => {
  let notify = () => {}
  await using pair = await start<string>(
    (sleep) =>
      Behaviors.receive(async () => {
        notify()
        await sleep(10)
        return Behaviors.stopped
      }),
    { stopMessage: 'Stop' },
  )
  notify = () => pair.near.entityRef('y').tell('Stopped')
  await pair.cluster.run(pair.b.stop())
  const startedAt = pair.cluster.world.now
  await pair.cluster.run(pair.a.stop())

  expect(pair.cluster.world.now - startedAt).toBeLessThan(1_000)
  expect(pair.near.state.dropped).toEqual(new Map([['NodeLeftCluster', 1]]))
})

it.each([
  ['for a slow result if no new message is waiting', 3_000, false, ['Saved at 3000']],
  [
    'for a quick result before its next incarnation starts',
    900,
    true,
    ['Saved at 900', 'Next at 900'],
  ],
  ['at most a second if a new message is waiting', 3_000, true, ['Next at 1000']],
])(
  'an entity that passivates itself while a pipeToSelf result is pending waits before it stops: %s',
  async (_, saveMs, hasNext, expected) => {
    const got: string[] = []
    let startedAt = 0
    await using pair = await start<string>((sleep, _id, { system }, passivate) =>
      Behaviors.receive((message, context) => {
        const now = system.platform.clock.monotonicMs()
        if (message === 'Save') {
          startedAt = now
          context.pipeToSelf(sleep(saveMs), () => 'Saved', String)
          passivate()
        } else got.push(`${message} at ${Math.round((now - startedAt) / 100) * 100}`)
        return Behaviors.same
      }),
    )
    pair.near.entityRef('x').tell('Save')
    await pair.clock.advance(100)
    if (hasNext) pair.near.entityRef('x').tell('Next')
    await pair.clock.advance('4s')

    expect(got).toEqual(expected)
  },
)

it('a region whose node has left does not restart a remembered entity when a late Drained message arrives', async () => {
  let starts = 0
  await using pair = await start(() => (starts++, Behaviors.ignore), { rememberEntities: true })
  const { systemGuardian } = pair.a.system as unknown as SystemCore
  const region = systemGuardian.child('sharding-job') as ActorRef<unknown>
  // A peer's message can be in the mailbox behind this event.
  region.tell({ type: 'Cluster', event: { type: 'ClusterShuttingDown' } })
  region.tell({ type: 'Drained', shard: 0, by: pair.b.cluster.self, epoch: 1 })
  await pair.clock.advance('2s')

  expect([starts, pair.near.state.entities]).toEqual([1, 0])
})

it("a sharded actor's unsupervised failure is logged with the decision Restart", async () => {
  await using pair = await start<string>(() =>
    Behaviors.receive(() => {
      throw new Error('bad message')
    }),
  )
  pair.near.entityRef('x').tell('Throw')
  await pair.clock.advance('1s')

  expect(pair.logged('actor failed')).toMatchObject([{ fields: { decision: 'Restart' } }])
})
