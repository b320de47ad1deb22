import { type ActorRef, Behaviors, type Logger } from '@troupe/actor'
import { type Arbiter, ClusterSingleton } from '@troupe/cluster'
import { DistributedData } from '@troupe/replicator'
import { ClusterSharding, EntityType, type Shards } from '@troupe/sharding'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { expect } from 'vitest'

type Message = { type: 'Work' } | { type: 'Who'; replyTo: ActorRef<string> }

/** A write to a database that cannot commit hangs, and no read shows it. */
export interface Database {
  record: Awaited<ReturnType<Arbiter['read']>>
  canCommit: boolean
  /** The newest instance of each entity and singleton. A standby shares it with its primary. */
  readonly latest: Map<string, number>
}

const IDS = ['1', '2', '3', '4', '5', '6', '7', '8']

/**
 * A cluster on default settings whose arbiter is a simulated database. Its entities and its singleton work
 * five times a second, and an instance that works after its successor has begun is a violation.
 */
export async function arbitrated(
  nodes: number,
  seed: number,
  started = nodes,
  acceptablePauseMs?: number,
  logger?: Logger,
) {
  const database: Database = { record: undefined, canCommit: true, latest: new Map() }
  /** The nodes that use another database. */
  const elsewhere = new Map<SimulatedNode, Database>()
  const databaseOf = (node: SimulatedNode) => elsewhere.get(node) ?? database
  const store = {
    cut: new Set<SimulatedNode>(),
    /** Each direction of a request takes `latencyMs`, and up to `delayMs` more. */
    latencyMs: 1,
    delayMs: 4,
    failingShare: 0,
    writes: 0,
    requests: 0,
  }
  const violations = new Set<string>()
  const running = new Map<SimulatedNode, { shards: Shards<Message>; single: ActorRef<Message> }>()

  /** A request takes effect even if its sender has crashed or given up, and its reply may be lost. */
  const request = <T>(node: SimulatedNode, apply: () => T) =>
    new Promise<T>((resolve, reject) => {
      store.requests++
      const { timers } = node.system.platform
      const reply = (fire: () => void) =>
        timers.start(
          { deadlineMs: 0, previous: null, next: null, slot: -1, fire },
          store.latencyMs + random.below(store.delayMs),
        )
      const fail = () => reply(() => reject(new Error('connection lost')))
      cluster.world.after(store.latencyMs + random.below(store.delayMs), () => {
        if (store.cut.has(node)) return void (random.below(2) === 0 && fail())
        const result = apply()
        if (random.next() < store.failingShare) fail()
        else reply(() => resolve(result))
      })
    })
  const arbiterOf = (node: SimulatedNode): Arbiter => ({
    read: () => request(node, () => databaseOf(node).record),
    swap(version, value) {
      const target = databaseOf(node)
      if (!target.canCommit) return new Promise(() => {})
      return request(node, () => {
        if ((target.record?.version ?? 0) !== version) return false
        target.record = { version: version + 1, value }
        store.writes++
        return true
      })
    },
  })
  const worker = (node: SimulatedNode, id: string) =>
    Behaviors.setup<Message>(({ timers }) => {
      const { latest } = databaseOf(node)
      let instance: number | undefined
      timers.startTimerWithFixedDelay('work', { type: 'Work' }, 200)
      return Behaviors.receive((message) => {
        if (instance === undefined) latest.set(id, (instance = (latest.get(id) ?? 0) + 1))
        if (instance !== latest.get(id))
          violations.add(`two owners of ${id}: stale on ${node.name}`)
        if (message.type === 'Who') message.replyTo.tell(`${node.name} ${instance}`)
        return Behaviors.same
      })
    })
  const cluster: TestCluster = new TestCluster({
    nodes,
    seed,
    isTraced: process.env['TROUPE_TRACE'] !== undefined,
    ...(logger && { logger: () => logger }),
    seedNodes: async () => [],
    settings: (node) => ({
      arbiter: arbiterOf(node),
      ...(acceptablePauseMs && { acceptablePauseMs }),
    }),
    start(node) {
      const { system } = node
      DistributedData.start(system, {})
      const type = EntityType.create<Message>('worker', ({ id }) => worker(node, id))
      running.set(node, {
        shards: ClusterSharding.get(system).start(type, { settings: { passivateAfterMs: 0 } }),
        single: ClusterSingleton.get(system).init({
          name: 'single',
          behavior: () => worker(node, 'single'),
        }),
      })
    },
  })
  const random = cluster.random('store')
  const { clock } = cluster
  const refs = (node: SimulatedNode) => {
    const { shards, single } = running.get(node)!
    return [single, ...IDS.map((id) => shards.entityRef(id))]
  }
  const alive = () => cluster.nodes.filter(({ isStarted }) => isStarted)
  const formed = () => clock.until(() => cluster.isFormed(alive().map(({ name }) => name)))
  /** The instance of the singleton and of each entity, as soon as all reply. */
  const owners = (node = alive()[0]!) => {
    const deadline = clock.now + 60_000
    const ask = (ref: ReturnType<typeof refs>[number]): Promise<string> =>
      ref
        .ask<string>((replyTo) => ({ type: 'Who', replyTo }), { timeoutMs: 200 })
        .catch(async (error: unknown) => {
          if (clock.now > deadline) throw error
          await new Promise<void>((resolve) => cluster.world.after(20, resolve))
          return ask(ref)
        })
    return cluster.run(node.whileRunning(Promise.all(refs(node).map(ask))))
  }
  for (const node of cluster.nodes.slice(0, started)) {
    await node.start()
    await clock.advance(random.below(2) * random.below(700))
  }
  await formed()
  await clock.advance(3_000)
  await owners()
  await clock.advance(5_000 + random.below(1_000))
  const byAge = alive().sort(
    (a, b) => a.cluster.selfMember!.upNumber - b.cluster.selfMember!.upNumber,
  )
  const end = () => {
    cluster.stop()
    expect([...violations]).toEqual([])
  }
  return {
    cluster,
    clock,
    store,
    database,
    elsewhere,
    byAge,
    alive,
    formed,
    owners,
    refs,
    end,
    [Symbol.dispose]: end,
  }
}

/** Overlapping faults of nodes, links and the store. Afterwards all nodes form one cluster that serves. */
export async function arbiterUnderFaults(seed: number, count = 2 + (seed % 4)) {
  const { cluster, clock, store, alive, owners, refs, end } = await arbitrated(count, seed)
  const { nodes, network, world } = cluster
  const random = cluster.random('faults')
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)]!
  const paused = new Set<SimulatedNode>()
  const restart = (node: SimulatedNode) => () =>
    void (node.isRunning || node.start().catch(() => {}))
  const cutStore = (some: readonly SimulatedNode[]) => {
    for (const node of some) store.cut.add(node)
    return () => some.forEach((node) => store.cut.delete(node))
  }
  const faults: ((node: SimulatedNode, others: SimulatedNode[]) => () => void)[] = [
    (node) => (node.crash(), restart(node)),
    (node) => (void node.system.terminate(), restart(node)),
    (node) => {
      const resume = node.pause()
      paused.add(node)
      return () => (paused.delete(node), resume())
    },
    (node, others) => (node.cluster.down(pick(others).address), () => {}),
    (node) => (node.jumpWall(20_000), () => node.jumpWall(-20_000)),
    (node, others) => network.isolate(node, others),
    (node, others) => network.cutOneWay(node, pick(others)),
    (node, others) => network.partition([node, ...others.slice(2)], others.slice(0, 2)),
    (node, others) => {
      const undo = [network.isolate(node, others), cutStore([node])]
      return () => undo.forEach((each) => each())
    },
    (node) => cutStore([node]),
    () => cutStore(nodes),
    () => ((store.delayMs = pick([300, 2_000, 8_000])), () => (store.delayMs = 4)),
    () => ((store.failingShare = 0.3), () => (store.failingShare = 0)),
  ]
  for (const node of nodes) node.supervise()
  let injected = 0
  for (let step = 0; step < 180; step++) {
    const active = alive().filter((node) => !paused.has(node))
    for (const node of active) for (const ref of refs(node)) ref.tell({ type: 'Work' })
    if (step < 130 && active.length > 0 && random.below(10) === 0) {
      const node = pick(active)
      const undo = pick(faults)(
        node,
        nodes.filter((each) => each !== node),
      )
      world.after(random.below(20_000), undo)
      injected++
    }
    await clock.advance(400 + random.below(200))
  }
  await clock.advance('20s')
  await clock.until(() => cluster.isFormed(), '120s')
  for (const node of nodes) await owners(node)
  const slots = await cluster.run(
    Promise.all(nodes.map((node) => node.cluster.slot({ timeoutMs: 1 }))),
  )
  expect(new Set(slots).size).toBe(nodes.length)
  end()
  return { seeds: 1, faults: injected }
}
