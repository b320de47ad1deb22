import { faults, type Simulation } from '@troupe/testkit/simulator'
import type { Backend } from './backend.ts'
import { whenAllReady } from './harness.ts'
import type { AppFaultOptions } from './types.ts'

/** Plays one round of node, network and store faults, and resolves when the cluster has recovered. */
export async function injectFaults(
  simulation: Simulation,
  backend: Backend,
  options: AppFaultOptions,
  round: number,
): Promise<void> {
  const { clock, cluster, nodes } = simulation
  const { store = true, ...others } = options
  const random = simulation.random(`faults ${round}`)
  const stalls = simulation.random(`store stalls ${round}`)
  const plan = faults.plan(random, { ...others, nodes })
  const slotMs = plan.durationMs / 3
  const outages = Array.from({ length: store ? 3 : 0 }, (_, slot) => ({
    atMs: Math.floor((slot + random.next() / 2) * slotMs),
    forMs: Math.floor((random.next() / 2) * slotMs),
    share: [0.1, 0.3, 1][random.below(3)] as number,
    stallMsMax: STALL_MS_MAX[stalls.below(3)] as number,
  }))
  await Promise.all([
    faults.play(simulation, plan),
    ...simulation.workload(`store faults ${round}`, outages).map(async (outage) => {
      const { atMs, forMs, share, stallMsMax } = outage
      await clock.advance(atMs)
      backend.store.failingShare = share
      if (stallMsMax > 0) backend.store.stall = () => clock.advance(stalls.below(stallMsMax))
      await clock.advance(forMs)
      backend.store.failingShare = 0
      backend.store.stall = undefined
    }),
  ])
  await backend.store.drained()
  await clock.until(() => cluster.isFormed(), '5m', 'a cluster of all nodes')
  await whenAllReady(backend)
}

/** None, within the 10 s for which a node waits for the store, and beyond. */
const STALL_MS_MAX = [0, 1_000, 20_000]
