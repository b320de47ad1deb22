import type { ORSet } from '@troupe/crdt'
import {
  BoundedCounterKey,
  DistributedData,
  GCounterKey,
  LWWMapKey,
  ORSetKey,
  PNCounterMapKey,
} from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { Simulation } from '@troupe/testkit/simulation'
import { expect } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { dataOf } from './replicator-deploys-model.ts'
import { EXPIRY_MS, HousekeepingInvariants } from './replicator-housekeeping-invariants.ts'
import { HAS_USUAL_SEEDS, hasArbiter, seeds } from './seeds.ts'

const Views = GCounterKey.create('views')
const Stock = BoundedCounterKey.create('stock')
const Room = ORSetKey.create<number>('room')
/** It keeps an element of every process, so that the ids in `Room` are dropped as spent. */
const Guests = ORSetKey.create<number>('guests')
const Likes = PNCounterMapKey.create<string>('likes')
/** One node at a time bills a count and removes it, while the others go on counting. */
const Usage = PNCounterMapKey.create<string>('usage')
const Prices = LWWMapKey.create<string, number>('prices')

simulation(
  "the replicator's pruning, key expiry and tombstone cleanup stay correct under restarts, process pauses and partitions",
  // Without the arbiter, no node is downed, so a cut-off node stays a member.
  { nodes: 3, seeds: seeds(8, 2), settings: { stableAfterMs: 3_600_000 } },
  forgetUnderFaults,
)

simulation(
  'a key in memory expires no earlier than expireAfterMs after its last use, and within a bounded time, while nodes keep crashing',
  { nodes: 3, seeds: seeds(8, 2) },
  expireUnderCrashes,
)

async function expireUnderCrashes(world: Simulation): Promise<void> {
  const { clock, nodes, network } = world
  const random = world.random('operations')
  const usedAt = new Map<string, number>()
  // A cleanup can take a few more ticks, since each crash interrupts it.
  const longestMs = 2.5 * EXPIRY_MS + 120_000 + 60_000
  await world.onStart(({ system }) => {
    DistributedData.start(system, { expireAfterMs: { 'session-*': EXPIRY_MS } })
  })
  const formed = () =>
    clock.until(
      () => world.cluster.isFormed() && nodes.every((node) => dataOf(node).isComplete),
      '3m',
    )
  await formed()
  const plan = Array.from({ length: 24 }, () => ({
    index: random.below(3),
    isCutOff: random.below(2) === 0,
    isCrash: random.below(5) > 0,
  }))

  for (const { index, isCutOff, isCrash } of world.workload('operations', plan)) {
    const node = nodes[index]!
    const name = `session-${usedAt.size}`
    void dataOf(node).update(GCounterKey.create(name), (counter) => counter.increment())
    usedAt.set(name, clock.now)
    await clock.advance('12s')
    const heal = isCrash && isCutOff ? network.isolate(node, nodes) : undefined
    // The first session is used until the end, and the others for a while.
    for (const [each, at] of usedAt) {
      if (clock.now - at >= EXPIRY_MS || (each !== 'session-0' && random.below(3) > 0)) continue
      expect(dataOf(node).read(GCounterKey.create(each)), each).toBeDefined()
      usedAt.set(each, clock.now)
    }
    await clock.advance(100)
    if (isCrash) node.crash()
    else await node.stop()
    heal?.()
    await node.start()
    await formed()

    const kept = new Set(nodes.flatMap((each) => [...dataOf(each).keys()]))
    for (const [each, at] of usedAt) {
      const idleMs = clock.now - at
      if (kept.has(each)) expect(idleMs, `${each} has stayed`).toBeLessThan(longestMs)
      else expect(idleMs, `${each} has expired`).toBeGreaterThanOrEqual(EXPIRY_MS)
    }
  }
}

/** With an even seed, the counters and maps are durable. */
async function forgetUnderFaults(world: Simulation): Promise<void> {
  const { cluster, clock, nodes, network } = world
  const random = world.random('operations')
  const invariants = new HousekeepingInvariants(clock)
  const { model } = invariants
  let round = 0
  /** The processes that were cut off or paused. One that the arbiter has evicted may still run, but is no member. */
  const away = new Set<string>()
  const isEvicted = ({ uid }: { uid: string }): boolean =>
    away.has(uid) &&
    nodes.some(
      (node) =>
        node.isRunning &&
        node.isStarted &&
        !node.cluster.state.members.some((each) => each.node.uid === uid),
    )

  const formed = () =>
    clock.until(() => cluster.isFormed() && nodes.every((node) => dataOf(node).isComplete), '3m')
  const replace = (set: ORSet<number>): void => {
    for (const each of set.toJSON()) set.remove(each)
    set.add(round)
  }
  const write = (node: SimulatedNode): void => {
    const data = dataOf(node)
    void data.delete(GCounterKey.create(`item-${round++}`))
    model.views++
    model.stock += 2
    model.usedAt.set(`session-${round}`, clock.now)
    for (const name of [Views.name, `item-${round}`, `session-${round}`])
      void data.update(GCounterKey.create(name), (counter) => counter.increment())
    void data.update(Stock, (stock) => [stock.increment(3), stock.decrement()])
    void data.update(Room, replace)
    void data.update(Guests, (guests) => guests.add(round))
    void data.update(Likes, (likes) => likes.increment('tea'))
    void data.update(Prices, (prices) => [prices.remove(`${round - 1}`), prices.put(`${round}`, 1)])
  }
  const use = (node: SimulatedNode): void => {
    model.used++
    void dataOf(node).update(Usage, (usage) => usage.increment('acme'))
  }
  const bill = (node: SimulatedNode): void =>
    void dataOf(node).update(Usage, (usage) => {
      model.billed += usage.get('acme') ?? 0
      usage.remove('acme')
    })
  /** Only this node knows of these uses. */
  const read = (node: SimulatedNode): void => {
    for (const [name, at] of model.usedAt)
      if (clock.now - at < EXPIRY_MS && dataOf(node).read(GCounterKey.create(name)))
        model.usedAt.set(name, clock.now)
  }
  /** A member misses a deletion and a removal, often for longer than the others would keep them. */
  const cutOff = async (index: number, forMs: number, isPause: boolean): Promise<void> => {
    away.add(nodes[index]!.cluster.self.uid)
    const undo = isPause ? nodes[index]!.pause() : network.isolate(nodes[index]!, nodes)
    write(nodes[(index + 1) % 3]!)
    use(nodes[(index + 2) % 3]!)
    // Without the arbiter, the node that is cut off stays a member, and its counts arrive after the reset.
    if (!isPause && !hasArbiter(world)) use(nodes[index]!)
    bill(nodes[(index + 1) % 3]!)
    await clock.advance(forMs)
    undo()
    // The arbiter evicts a node that was cut off for long, and its host restarts it.
    if (hasArbiter(world)) {
      await clock.advance('20s')
    }
    away.clear()
    for (const node of nodes) if (!node.isRunning) await node.start()
    await formed()
  }

  await world.onStart((node) => {
    const { system, disk } = node
    const keys = [Views, Stock, Likes, Usage, Prices].map(({ name }) => name)
    const data = DistributedData.start(system, {
      expireAfterMs: { 'session-*': EXPIRY_MS },
      pruneAfterMs: 20_000,
      tombstoneMs: 120_000,
      ...(world.seed % 2 === 0 && { durable: { keys, store: new MemoryStore(disk) } }),
    })
    invariants.watch(
      node.name,
      replicatorOf(data),
      () => node.isRunning && node.system === system && !isEvicted(system),
    )
  })
  await formed()
  const plan = Array.from({ length: 4 }, (_, i) => ({
    replaced: random.below(3),
    isCrash: i % 2 === 0,
    calmMs: random.below(70_000),
    cut: random.below(3),
    cutMs: random.below(80_000),
    isPause: random.below(3) === 0,
  }))
  const steps = world.workload('operations', plan)
  for (const { replaced, isCrash, calmMs, cut, cutMs, isPause } of steps) {
    const node = nodes[replaced]!
    write(node)
    for (const each of nodes) use(each)
    await clock.advance('25s')
    read(node)
    if (isCrash) node.crash()
    else await node.stop()
    await node.start()
    await formed()
    await clock.advance(calmMs)
    await cutOff(cut, cutMs, isPause)
  }
  await clock.advance('4m')

  expect([...invariants.violations].join('; ')).toBe('')
  // A shrunk run may have nothing to forget.
  if (steps.length < plan.length) return
  if (HAS_USUAL_SEEDS)
    expect([...invariants.checked].toSorted().join(', ')).toBe(
      'Counts, Deletion, Expiry, Ids, Recorded changes, Release, Rights',
    )
  const replicas = nodes.map(dataOf)
  for (const data of replicas) expect(data.read(Views)?.value).toBe(model.views)
  for (const data of replicas) expect(data.read(Usage)?.get('acme')).toBe(model.used - model.billed)
  expect(replicas.reduce((sum, data) => sum + data.read(Stock)!.rights, 0)).toBe(model.stock)
}
