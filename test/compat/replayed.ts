import { faults, type SimulationBody } from '@troupe/testkit/simulation'

/** The simulation of the replay fixture: one fault plan for each of `kinds`, and a workload. */
export function withFaults(kinds: typeof faults.kinds): SimulationBody {
  return async (simulation) => {
    const { nodes, random, workload } = simulation
    workload('letters', ['a', 'b', 'c'])
    for (const kind of kinds) {
      await faults.play(
        simulation,
        faults.plan(random(kind), { nodes, kinds: [kind], duration: '8s', lastsAtMost: '1s' }),
      )
    }
  }
}
