/** A simulated week of an app on three nodes: daily deploys, a full restart, a crash and a short partition. */
import { replicatorOf } from '@troupe/replicator/spi'
import type { App, DistributedData } from 'troupe'
import { LWWMap } from 'troupe/crdt'
import { type Harness, testApp } from 'troupe/test'

/** What a use of replicated data sees of the week. */
export interface Week {
  readonly t: Harness
  /** Whether all nodes have been ready and connected for 5 s. */
  readonly isCalm: boolean
  /** The replicators of the ready nodes. A restarted node has a new one. */
  readonly replicas: DistributedData[]
  below(bound: number): number
  pick<T>(items: readonly T[]): T
  /** Runs an idempotent call on a random node until it succeeds, as a client would. */
  repeated<T>(call: (data: DistributedData) => Promise<T>): Promise<T>
  /** Counts a comparison with the ledger, and fails the week unless `isRight`. */
  check(isRight: boolean, what: string): void
}

export interface Use {
  /** Runs every second of a round. A day has four rounds of 40 s, and each fault begins during one. */
  second(round: number, second: number): unknown
  /** Runs after each round. */
  end?(): unknown
  /** Runs every 5 minutes between rounds, like a page that stays open. */
  poll?(): unknown
}

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }
const [ROUNDS_A_DAY, ROUND_SECONDS, POLL_MS] = [4, 40, 300_000]
const ROUND_MS = 86_400_000 / ROUNDS_A_DAY

/** Resolves with the number of comparisons. Rejects at the first wrong reply, or if the replicated data grows. */
export async function week(app: App, useOf: (week: Week) => Use, seed = 1): Promise<number> {
  await using t = await testApp(app, { seed, logger, strict: false })
  let state = seed
  let [calmAt, checks] = [0, 0]
  const origin = t.clock.now()
  const self: Week = {
    t,
    get isCalm() {
      return t.clock.now() >= calmAt
    },
    get replicas() {
      const isReady = (node: (typeof t.nodes)[number]) =>
        node.isRunning && node.data.isComplete && !node.system.coordinatedShutdown.reason
      return t.nodes.filter(isReady).map(({ data }) => data)
    },
    below: (bound) => ((state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0) >>> 8) % bound,
    pick: (items) => items[self.below(items.length)]!,
    async repeated(call) {
      for (let attempts = 1; ; attempts++) {
        try {
          // A call on a node that ends never settles.
          const late = t.clock.advance('5s').then(() => Promise.reject(new Error('no reply')))
          return await Promise.race([call(self.pick(self.replicas)), late])
        } catch (error) {
          self.check(attempts < 30, `a request keeps failing: ${String(error)}`)
          await t.clock.advance('1s')
        }
      }
    },
    check(isRight, what) {
      checks++
      if (!isRight) throw new Error(`${what}, at ${(t.clock.now() - origin) / 1_000} s`)
    },
  }
  const use = useOf(self)
  const FAULTS: Record<number, () => Promise<unknown>> = {
    [ROUNDS_A_DAY + 2]: () => t.restart(),
    async [2 * ROUNDS_A_DAY + 2]() {
      const node = self.pick(t.nodes)
      node.crash()
      await t.clock.advance('15s')
      await node.restart()
    },
    async [3 * ROUNDS_A_DAY + 2]() {
      t.network.partition([self.pick(t.nodes)])
      await t.clock.advance('4s')
      t.network.heal()
    },
  }
  async function disturb(fault: () => Promise<unknown>) {
    calmAt = Infinity
    await fault()
    calmAt = t.clock.now() + 5_000
  }

  let disturbed: Promise<void> | undefined
  // After a wrong reply, the deploy and the timeouts of open calls must end before the cluster does.
  await using _ = {
    [Symbol.asyncDispose]: async () =>
      void (await Promise.all([disturbed, t.clock.advance('15s')])),
  }
  const sizes: Record<string, number>[] = []
  for (let round = 0; round < 7 * ROUNDS_A_DAY; round++) {
    const fault = round % ROUNDS_A_DAY === 1 ? () => t.deploy(app) : FAULTS[round]
    for (let second = 0; second < ROUND_SECONDS || !self.isCalm; second++) {
      if (second === 10 && fault !== undefined) disturbed = disturb(fault)
      if (self.replicas.length > 0) await use.second(round, second)
      await t.clock.advance('1s')
      if (second > 600) throw new Error(`the fault of round ${round} has not ended`)
    }
    await disturbed
    await use.end?.()
    const end = origin + (round + 1) * ROUND_MS
    while (t.clock.now() < end) {
      await t.clock.advance(Math.min(use.poll ? POLL_MS : Infinity, end - t.clock.now()))
      await use.poll?.()
    }
    if (round % ROUNDS_A_DAY === ROUNDS_A_DAY - 1) sizes.push(sizeOf(t.nodes[0].data))
  }
  // The faults end on the fourth day, and restart the idle time of all keys.
  for (const [name, size] of Object.entries(sizes[6]!)) {
    const before = sizes[4]![name]!
    self.check(size <= 1.2 * before, `the ${name} grow: ${sizes.map((each) => each[name]).join()}`)
  }
  return checks
}

function sizeOf(data: DistributedData) {
  const { table } = replicatorOf(data)
  const size = { keys: 0, tombstones: 0, bytes: 0 }
  for (const { name, value } of table.entries) {
    size.keys++
    if (value instanceof LWWMap) size.tombstones += value.tombstones
    if (value !== undefined) size.bytes += table.encodeForMeasuring(name).length
  }
  return size
}
