import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import { ClusterSingleton, localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType, type StartOptions } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

const range = (length: number) => Array.from({ length }, (_, i) => i)

/** Two nodes with one shard, which lives on the first. */
async function start<M>(
  behavior: (sleep: (ms: number) => Promise<void>, id: string, node: SimulatedNode) => Behavior<M>,
  options: StartOptions = {},
) {
  const logs = new CapturedLogs()
  const cluster = await TestCluster.start({
    nodes: 2,
    settings: localClusterSettings(),
    logger: () => logs.logger,
  })
  const on = (node: SimulatedNode) =>
    ClusterSharding.get(node.system).start(
      EntityType.create<M>('job', ({ id }) =>
        behavior((ms) => cluster.clock.advance(ms), id, node),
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

describe('a backlog longer than handOffTimeoutMs', () => {
  const worker = (done: number[]) => (sleep: (ms: number) => Promise<void>) =>
    Behaviors.receive<number>(async (n) => {
      await sleep(100)
      done.push(n)
      return Behaviors.same
    })

  it.each(['idle check', 'entitiesMax', 'handoff', 'leave'])('survives: %s', async (cause) => {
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
  })

  it('is cut off by leaveTimeoutMs, with dead letters and a warning', async () => {
    const done: number[] = []
    await using pair = await start(worker(done))
    const { deadLetters } = pair.a.system
    for (const n of range(200)) pair.near.entityRef('x').tell(n)
    await pair.cluster.run(pair.a.stop())
    await pair.clock.advance('1s')

    expect(deadLetters.counts.get('ActorStopped')).toBeGreaterThanOrEqual(200 - done.length)
    expect(pair.logged('stopped by force')[0]?.fields).toMatchObject({ setting: 'leaveTimeoutMs' })
  })
})

it('a leaving node waits for piped results and the messages stashed behind them', async () => {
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

  expect(done).toEqual(range(35))
})

it.each([false, true])(
  'a handoff serves awaited asks (remembered: %s)',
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

describe('a pending single timer', () => {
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

  it('is named in a warning when its shard moves', async () => {
    await using pair = await start(order([]))
    pair.near.entityRef('x').tell('Place')
    await pair.cluster.run(pair.a.stop())

    expect(pair.logged('pending timers')).toMatchObject([{ fields: { timers: ['expire'] } }])
  })
})

describe('a buffer larger than the link queue arrives complete and in order', () => {
  type Reading = { readonly n: number; readonly raw?: string }
  const raw = 'x'.repeat(20_000)

  it('from a region that is leaving', async () => {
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
  })

  it('from a singleton proxy', async () => {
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
  })
})
