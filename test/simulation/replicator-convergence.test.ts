import { localClusterSettings, type Member } from '@troupe/cluster'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { ArrivalRegister } from './planted-types.ts'
import { replicasAgree, replicasConverge } from './replicator-convergence.ts'
import { RUNS_MUTANTS, seeds } from './seeds.ts'

// No node is downed here, and the arbiter's lease outlasts the faults: a partition costs time, but no member.
const WORLD = { nodes: 5, settings: { stableAfterMs: 3_600_000, acceptablePauseMs: 20_000 } }

simulation(
  'replicas are byte-for-byte equal after a partition of five nodes with writes on all sides has healed',
  { ...WORLD, seeds: seeds(100), failedSeeds: [270040018] },
  (world) => replicasConverge(world),
)

simulation(
  'the remaining nodes have equal replicas after crashes, restarts and downings',
  { nodes: 5, seeds: seeds(30), settings: localClusterSettings() },
  replicasAgree,
)

simulation(
  'replicas converge after a partition on a ring topology, where each node sends to only two neighbors',
  { ...WORLD, seeds: seeds(6, 2) },
  (world) => {
    const places = world.nodes.map(({ address }) => address)
    const placeOf = ({ node }: Member): number => places.indexOf(node.address)
    const areNeighbours = (a: Member, b: Member): boolean =>
      [1, places.length - 1].includes(Math.abs(placeOf(a) - placeOf(b)))
    return replicasConverge(world, { areNeighbours })
  },
)

if (RUNS_MUTANTS)
  it('the convergence simulation fails with a faulty register that keeps the first value to arrive', async () => {
    let failed = 0
    for (let seed = 1; seed <= 5; seed++) {
      const { error } = await runSimulation(seed, WORLD, (world) =>
        replicasConverge(world, { registerType: ArrivalRegister }),
      )
      if (error !== undefined) failed++
    }

    expect(failed).toBeGreaterThan(0)
  })
