/** Majority writes and reads on the arbiter, while the network and the store fail and heal at random moments. */
import assert from 'node:assert/strict'
import { type App, defineApp } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { GSetKey, readMajority, type ReplicatorError, writeMajority } from 'troupe/replicator'
import type { Simulation } from 'troupe/testkit/simulation'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { simulation } from '../kits/simulation.ts'
import { seeds } from './seeds.ts'

const app = defineApp({ name: 'orders', entities: {} }) as unknown as App
const Orders = GSetKey.create<string>('orders')
/** Until its handover, majority reads miss what an evicted side has confirmed in its first second. */
const DOUBT_MS = 1_500
const FIVE = { ...clusterOptions({ nodes: 5, arbiter: true }), startWithin: 1_000 }

async function started({ cluster, clock, random: randomFor }: Simulation) {
  const backend = await virtualBackend(app, cluster, memoryStore(), {})
  await whenAllReady(backend)
  const t = harness(app, backend)
  const random = randomFor('faults')
  const left = t.nodes.map(({ name }) => name)
  const names = t.nodes.map(() => left.splice(random.below(left.length), 1)[0]!)
  const confirmed: string[] = []
  const missed: string[] = []
  let doubtUntil = 0
  let writes = 0
  /** Every node writes and reads twice a second. A timeout outlasts a short fault, so requests wait through its end. */
  async function load(ms: number, { hasReads = true, everyMs = 500 } = {}) {
    for (const end = clock.now + ms; clock.now < end;) {
      for (const node of t.nodes.filter(({ isRunning }) => isRunning)) {
        const { data, name, cluster: member } = node
        if (member.selfMember?.status !== 'Up' || clock.now < doubtUntil) continue
        const [id, before] = [`${name}${writes++}`, [...confirmed]]
        void data
          .update(Orders, (set) => set.add(id), {
            consistency: writeMajority({ timeoutMs: 8_000 }),
          })
          .then(({ type }) => type === 'UpdateSuccess' && confirmed.push(id))
        if (!hasReads) continue
        void data.get(Orders, { consistency: readMajority({ timeoutMs: 8_000 }) }).then(
          (reply) => {
            if (reply.type !== 'GetSuccess') return
            missed.push(...before.filter((each) => !reply.value.has(each)))
          },
          (error: ReplicatorError) => {
            if (error.code !== 'READ_FAILED') throw error
          },
        )
      }
      await clock.advance(Math.min(everyMs, end - clock.now))
    }
  }
  /** Resolves with the number of nodes that have ended. */
  async function check() {
    const before = confirmed.length
    await load(10_000)
    await clock.until(() => cluster.isFormed(), '2m')
    await whenAllReady(backend)
    await clock.advance('5s')
    assert.deepEqual(missed, [], 'a majority read missed confirmed writes')
    for (const { data } of t.nodes) {
      const lost = confirmed.filter((id) => !data.read(Orders)?.has(id))
      assert.deepEqual(lost, [], 'confirmed writes were lost')
    }
    assert.ok(confirmed.length > before, 'no write was confirmed after the fault')
    return cluster.nodes.filter(({ incarnation }) => incarnation > 1).length
  }
  await load(1_000)
  await clock.advance(random.below(500))
  return { t, names, random, load, check, doubt: () => (doubtUntil = clock.now + DOUBT_MS) }
}

simulation(
  'no confirmed majority write is lost when some nodes lose their peers and the store, if writes pause for the first 1.5 s',
  { ...FIVE, seeds: seeds(16) },
  async (world) => {
    const { t, names, random, load, check, doubt } = await started(world)
    const side = names.slice(0, 2 + random.below(3))
    t.network.partition(side)
    t.store.cutOff(side)
    doubt()
    // In every third seed, the fault ends at about the moment of the evictions.
    const isClose = world.seed % 3 === 0
    await load(isClose ? 4_500 + random.below(1_500) : 2_000 + random.below(10_000))
    const heals = [() => t.network.heal(), () => t.store.heal()]
    heals.splice(random.below(isClose ? 2 : 4) === 0 ? 1 : 0, 1)[0]!()
    await load(random.below(8_000))
    heals[0]!()
    await check()
  },
)

simulation(
  'a majority read sees the last writes of several nodes that were evicted at the same time',
  { ...FIVE, seeds: seeds(8) },
  async (world) => {
    const { t, names, load, check } = await started(world)
    t.network.partition(names.slice(0, 2), names.slice(2, 4))
    // A read would repair the replicas, so there is none until the majority has shrunk.
    const hasShrunk = () =>
      t.nodes.some((node) => node.isRunning && node.cluster.state.members.length === 3)
    await load(6_000, { hasReads: false })
    while (!hasShrunk()) await load(100, { hasReads: false })
    await load(1_000, { everyMs: 100 })
    t.network.heal()
    assert.equal(await check(), 2)
  },
)

simulation(
  'short partitions and stalled connections cause no node to be evicted',
  { ...FIVE, seeds: seeds(16) },
  async (world) => {
    const { t, names, random, load, check } = await started(world)
    const kind = world.seed % 4
    if (kind === 0) {
      for (const [i, a] of names.entries())
        for (const b of names.slice(i + 1)) if (random.below(3) > 0) world.network.stall(a, b)
      await load(8_000)
    } else {
      for (let round = 0; round < 2; round++) {
        t.network.partition(names.slice(0, 1 + random.below(2)))
        await load(kind === 1 ? 5_000 : 3_000 + random.below(2_000))
        t.network.heal()
        await load(2_000 + random.below(2_000))
      }
    }
    assert.equal(await check(), 0, 'nodes have ended')
  },
)
