import { TestCluster } from '@troupe/testkit/cluster'
import { type App, refOf } from 'troupe'
import { askAgain } from 'troupe/actor'
import type { Arbiter } from 'troupe/cluster'
import { memoryStore } from 'troupe/persistence'
import type { SimulatedNode } from 'troupe/testkit/cluster'
import { expect } from 'vitest'
import { LINK_SETTINGS } from '../../packages/troupe/src/node/running-node.ts'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'
import { virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import app, { ENTITIES, KEYS, type Ping, Single } from './cluster-size-app.ts'

const IDLE_SECONDS = 10
const CALL_EVERY_MS = 50
/** Simulated links leave out the MAC that ends each frame of a cluster with a secret. */
const MAC_BYTES = 16

/**
 * An app on `size` nodes with production's default settings, and as many spare nodes for a deploy. `testApp` allows 26
 * nodes and has no arbiter, so this uses its backend. No time is skipped: every heartbeat and poll runs.
 */
async function runningApp(size: number, seed: number, hasArbiter: boolean) {
  const requests = { roster: 0, entities: 0 }
  let roster: Awaited<ReturnType<Arbiter['read']>>
  const travel = () => new Promise<void>((resolve) => world.after(1 + random.below(4), resolve))
  const query = async <T>(node: SimulatedNode, apply: () => T) => {
    const { incarnation } = node
    requests.roster++
    const result = await travel().then(apply)
    await travel()
    return node.isRunning && node.incarnation === incarnation ? result : new Promise<T>(() => {})
  }
  const arbiterOf = (node: SimulatedNode): Arbiter => ({
    read: () => query(node, () => roster),
    swap: (version, value) =>
      query(node, () => {
        if ((roster?.version ?? 0) !== version) return false
        roster = { version: version + 1, value }
        return true
      }),
  })
  const cluster: TestCluster = new TestCluster({
    nodes: hasArbiter ? 2 * size : size,
    seed,
    // This scenario brings its own arbiter.
    arbiter: false,
    settings: (node) => ({ ...LINK_SETTINGS, ...(hasArbiter && { arbiter: arbiterOf(node) }) }),
    ...(hasArbiter && { seedNodes: async () => [] }),
  })
  const { clock, world } = cluster
  const random = cluster.random('cluster size')
  const memory = memoryStore()
  const counted = <T extends object>(methods: T): T =>
    new Proxy(methods, {
      get(target, name) {
        const member = Reflect.get(target, name)
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          requests.entities++
          return member.apply(target, args)
        }
      },
    })
  const store = counted(withMethods(memory, { rows: counted(memory.rows!) }))
  const { machines } = await virtualBackend(app as unknown as App, cluster, store, {})
  const appOn = (node: SimulatedNode) => machines[cluster.nodes.indexOf(node)]!.node
  const isReady = (node: SimulatedNode) => appOn(node)?.isReady === true

  const sent = Array.from({ length: ENTITIES }, () => 0)
  /** Resolves with the entity's count, and with how long the call took. */
  const add = async (via: SimulatedNode, id: number) => {
    const startedAt = clock.now
    sent[id]!++
    const client = appOn(via)!.client as unknown as Record<'counter', Counter>
    const count = await client.counter(`c${id}`).add()
    return { count, ms: clock.now - startedAt }
  }
  /** The time until the singleton and every entity have replied. No entity may have lost or repeated a write. */
  const callAll = async (via: SimulatedNode) => {
    const startedAt = clock.now
    const [replies] = await cluster.run(
      Promise.all([
        Promise.all(sent.map((_, id) => add(via, id))),
        askAgain<Ping, null>(refOf(via, Single), (replyTo) => ({ replyTo }), {
          attempts: 300,
          timeoutMs: 200,
        }),
      ]),
    )
    expect(replies.map(({ count }) => count)).toEqual(sent)
    return clock.now - startedAt
  }
  const byAge = () =>
    cluster.nodes
      .filter(({ isRunning }) => isRunning)
      .sort((a, b) => a.cluster.selfMember!.upNumber - b.cluster.selfMember!.upNumber)
  const formed = (nodes: SimulatedNode[]) =>
    clock.until(() => nodes.every(isReady) && cluster.isFormed(nodes.map(({ name }) => name)))

  /** Crashes `victims`, and returns the time until everything replies. No other node may be lost, and no key. */
  const failover = async (victims: SimulatedNode[]) => {
    const survivors = byAge().filter((node) => !victims.includes(node))
    for (const node of victims) node.crash()
    const ms = await callAll(survivors.at(-1)!)
    await formed(survivors)
    await callAll(survivors[0]!)
    const starts = cluster.nodes.filter(({ incarnation }) => incarnation > 0)
    expect(starts.filter(({ incarnation }) => incarnation > 1).map(({ name }) => name)).toEqual([])
    for (const node of survivors)
      expect(KEYS.map((key) => Number(appOn(node)!.data.read(key)?.value))).toEqual(
        KEYS.map(() => starts.length),
      )
    cluster.stop()
    return ms
  }

  const first = cluster.nodes.slice(0, size)
  // A start waits for the join, and the first seed forms the cluster only when most seeds run.
  if (!hasArbiter) await cluster.run(Promise.all(first.map((node) => node.start())))
  for (const node of hasArbiter ? first : []) {
    await node.start()
    await clock.advance(random.below(200))
  }
  await formed(first)
  await callAll(first[0]!)
  await clock.advance(8_000 + random.below(1_000))
  const rosterBytes = () => roster!.value.length
  return { cluster, requests, rosterBytes, isReady, add, callAll, byAge, formed, failover }
}

type Counter = (id: string) => { add(): Promise<number> }

/** One cluster with an arbiter is idle, has a rolling deploy under load, and then loses its oldest third. */
export async function appAtSize(size: number, seed: number) {
  const run = await runningApp(size, seed, true)
  const { cluster, requests } = run
  const { clock, network, world } = cluster
  const totals = () => ({
    frames: network.frames,
    bytes: network.bytes + MAC_BYTES * network.frames,
    requests: requests.roster + requests.entities,
    ms: clock.now,
  })
  let rosterRates: number[] = []
  const sample = (before: number): void =>
    world.after(1_000, () => {
      rosterRates.push(requests.roster - before)
      sample(requests.roster)
    })
  sample(requests.roster)
  /** What the cluster did while `work` ran. `peak` is the most roster requests in a second. */
  const during = async <T>(work: () => Promise<T>) => {
    const before = totals()
    rosterRates = []
    const result = await work()
    const after = totals()
    const rise = (name: keyof typeof before) => after[name] - before[name]
    return { result, rise, peak: Math.max(...rosterRates) }
  }

  const idle = await during(() => clock.advance(IDLE_SECONDS * 1_000))
  const rosterBytes = run.rosterBytes()

  // The order of docs/operating/deployment.md: start a node, stop an old one when it is ready, and stop the oldest last.
  const old = run.byAge()
  // A whole deploy of 30 nodes takes minutes to simulate, so a large cluster replaces only three.
  const fresh = cluster.nodes.slice(size, size + (size <= 10 ? size : 3))
  const calls: ReturnType<typeof run.add>[] = []
  let via: SimulatedNode | undefined = old[0]!
  const load = (): void => {
    if (via === undefined) return
    calls.push(run.add(via, calls.length % ENTITIES))
    world.after(CALL_EVERY_MS, load)
  }
  const deploy = await during(async () => {
    load()
    for (const node of fresh) {
      await node.start()
      await clock.until(() => run.isReady(node))
      via = node
      await (node === fresh.at(-1) ? old.shift() : old.pop())!.stop()
    }
    via = undefined
  })
  const replies = await cluster.run(Promise.all(calls))
  await run.formed([...old, ...fresh])
  await clock.advance(5_000 + cluster.random('crash').below(1_000))
  await run.callAll(fresh[0]!)

  const loss = await during(() => run.failover(run.byAge().slice(0, Math.round(size / 3))))
  return {
    'idle frames/s per node': idle.rise('frames') / IDLE_SECONDS / size,
    'idle kB/s per node': idle.rise('bytes') / IDLE_SECONDS / size / 1_000,
    'idle store requests/s': idle.rise('requests') / IDLE_SECONDS,
    'roster kB': rosterBytes / 1_000,
    'deploy s per node': deploy.rise('ms') / 1_000 / fresh.length,
    'deploy kB/s per node': deploy.rise('bytes') / deploy.rise('ms') / size,
    'deploy slowest call s': Math.max(...replies.map(({ ms }) => ms)) / 1_000,
    'deploy peak roster requests/s': deploy.peak,
    'failover s': loss.result / 1_000,
    'failover peak roster requests/s': loss.peak,
  }
}

/** The time until an app on three nodes serves again after its oldest node has crashed. */
export async function appFailoverMs(seed: number, hasArbiter: boolean) {
  const run = await runningApp(3, seed, hasArbiter)
  return run.failover(run.byAge().slice(0, 1))
}
