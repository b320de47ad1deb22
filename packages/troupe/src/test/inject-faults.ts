import { type FaultPlan, faults, type Simulation } from '@troupe/testkit/simulator'
import { type Backend, type Machine, waitFor } from './backend.ts'
import { whenAllReady } from './harness.ts'
import type { AppFaultOptions } from './types.ts'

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
  const cuts =
    store && backend.hasArbiter
      ? simulation.workload(`store cuts ${round}`, drawStoreCuts(simulation, plan, round))
      : []
  await Promise.all([
    faults.play(simulation, plan),
    ...cuts.map(async (cut) => {
      await clock.advance(cut.atMs)
      const end = backend.store.cutOff(cut.nodes)
      await clock.advance(cut.forMs)
      end()
    }),
    ...simulation.workload(`store faults ${round}`, outages).map(async (outage) => {
      const { atMs, forMs, share, stallMsMax } = outage
      await clock.advance(atMs)
      backend.store.fail(share)
      if (stallMsMax > 0) backend.store.stall = () => clock.advance(stalls.below(stallMsMax))
      await clock.advance(forMs)
      backend.store.failingShare = 0
      backend.store.stall = undefined
    }),
  ])
  await backend.store.drained()
  await clock.until(() => cluster.isFormed(), '5m', 'a cluster of all nodes')
  await whenAllReady(backend)
  if (!backend.machines.every(trustsStore))
    await waitFor(backend, () => backend.machines.every(trustsStore), 60_000)
}

function trustsStore({ node }: Machine): boolean {
  return node?.persistence.health.isHealthy !== false
}

interface StoreCut {
  readonly atMs: number
  readonly forMs: number
  readonly nodes: readonly string[]
}

/**
 * Plans when nodes are cut off from the store. One random node is cut off. Each network partition also has a 50% chance
 * that one of its sides is cut off.
 */
function drawStoreCuts(simulation: Simulation, plan: FaultPlan, round: number): StoreCut[] {
  const random = simulation.random(`store cuts ${round}`)
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)] as T
  const half = (): number => Math.floor((random.next() / 2) * plan.durationMs)
  const cuts: StoreCut[] = [{ atMs: half(), forMs: half(), nodes: [pick(simulation.nodes).name] }]
  for (const fault of plan.faults)
    if (fault.type === 'Partition' && random.below(2) === 0)
      cuts.push({ atMs: fault.atMs, forMs: fault.forMs, nodes: pick(fault.groups) })
  return cuts
}

/** The choices for the longest store stall: no stall, one shorter than the 10 s store timeout, and one longer. */
const STALL_MS_MAX = [0, 1_000, 20_000]
