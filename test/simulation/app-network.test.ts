/** The faults of `test/processes/system/real-network.long.test.ts`, with the same app, checks and outcomes. */
import type { App } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import type { PlayOptions, Simulation } from 'troupe/testkit/simulator'
import { afterEach, expect, it, vi } from 'vitest'
import { Arbitration } from '../../packages/cluster/src/arbiter/arbitration.ts'
import { EvictedSender } from '../../packages/replicator/src/driver/evicted-sender.ts'
import { harness, whenAllReady } from '../../packages/troupe/src/test/harness.ts'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { checkSimulation } from '../kits/simulator.ts'
import {
  expected,
  type Fault,
  FAULTS,
  NAMED_FAULTS,
  runFault,
} from '../processes/support/network-faults.ts'
import sample, { NODES, type Observer, type Report } from '../processes/support/network-sample.ts'
import { useFixedSeeds } from '../kits/simulation.ts'
import { seeds } from './seeds.ts'

const app = sample as unknown as App
const OPTIONS = { arbiter: true, nodes: NODES.length }

// These are the parts of `testApp`, which does not expose the network's `stall`.
async function run({ cluster }: Simulation, fault: Fault) {
  const reports: Report[] = []
  const now = () => cluster.world.now
  const observer: Observer = { tickMs: 500, now, send: (report) => reports.push(report) }
  const options = { ...OPTIONS, deps: { observer } }
  const backend = await virtualBackend(app, cluster, memoryStore(), options)
  await whenAllReady(backend)
  const { network, store, clock } = harness(app, backend)
  // Simulated nodes start together, and real ones do not. A pause shifts a node's heartbeats against the others.
  const random = cluster.random('phases')
  for (const node of cluster.nodes) {
    const resume = node.pause()
    await clock.advance(random.below(500))
    resume()
  }
  const outcome = await runFault(
    {
      reports,
      now,
      sleep: (ms) => clock.advance(ms),
      cut: (left, right) => network.partition(left, right),
      cutFromStore: (nodes) => store.cutOff(nodes),
      forget(withStore) {
        for (const a of NODES) for (const b of NODES) if (a < b) cluster.network.stall(a, b)
        if (!withStore) return
        // The simulated store has no connections. PostgreSQL's client replaces a silent one after this time.
        store.cutOff(NODES)
        cluster.world.after(2_500, () => store.heal())
      },
      heal: () => (network.heal(), store.heal()),
    },
    fault,
  )
  expect(outcome, JSON.stringify(outcome)).toMatchObject(expected(fault))
  expect(Object.values(outcome.load)).not.toContain(0)
}

const simulate = (fault: Fault, options: PlayOptions) =>
  checkSimulation(
    `app-network: ${fault.name}`,
    { ...clusterOptions(OPTIONS), virtualTimeMax: '10m', ...options },
    (simulation) => run(simulation, fault),
  )

afterEach(() => void vi.restoreAllMocks())

it.for(NAMED_FAULTS)(
  'an app behaves as expected under a simulated network fault: %s',
  ([, fault]) => simulate(fault, { seeds: seeds(4) }),
)

it('the network simulation detects lost writes, stale reads and duplicate actors if evicted nodes keep running, and hand over nothing', async () => {
  vi.spyOn(Arbitration.prototype, 'isCutOff').mockReturnValue(false)
  vi.spyOn(Arbitration.prototype, 'leaseUntil', 'get').mockReturnValue(Infinity)
  vi.spyOn(EvictedSender.prototype, 'handOver').mockReturnValue()
  const fault = FAULTS.find(({ name }) => name.endsWith('the smaller side'))!
  useFixedSeeds()
  await expect(simulate(fault, { seeds: 1, shrinkRunsMax: 0 })).rejects.toThrow(
    /"lostWrites":[1-9].*"staleReads":[1-9].*"doubledActors":\[[^\]]*"singleton"/,
  )
})
