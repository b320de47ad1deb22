import { localClusterSettings, type Member } from '@troupe/cluster'
import { runSimulation, simulation } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import { ArrivalRegister } from './planted-types.ts'
import { replicasAgree, replicasConverge } from './replicator-convergence.ts'
import { IS_SHORT_RUN, seeds } from './seeds.ts'

// Nobody is downed here: what a partition costs is delay, not members.
const WORLD = { nodes: 5, settings: { stableAfterMs: 3_600_000 } }

simulation(
  'after a partition of five nodes with writes on all sides, replicas are byte for byte equal',
  { ...WORLD, seeds: seeds(100) },
  (world) => replicasConverge(world),
)

simulation(
  'after crashes, restarts and downings all who are left have equal replicas',
  { nodes: 5, seeds: seeds(30), settings: localClusterSettings() },
  replicasAgree,
)

simulation(
  'the same on a ring, where each node tells only two others',
  { ...WORLD, seeds: seeds(6, 2) },
  (world) => {
    const places = world.nodes.map(({ address }) => address)
    const placeOf = ({ node }: Member): number => places.indexOf(node.address)
    const areNeighbours = (a: Member, b: Member): boolean =>
      [1, places.length - 1].includes(Math.abs(placeOf(a) - placeOf(b)))
    return replicasConverge(world, { areNeighbours })
  },
)

if (!IS_SHORT_RUN)
  it('the convergence simulation detects a register that keeps the first value to arrive', async () => {
    let failed = 0
    for (let seed = 1; seed <= 5; seed++) {
      const { error } = await runSimulation(seed, WORLD, (world) =>
        replicasConverge(world, { registerType: ArrivalRegister }),
      )
      if (error !== undefined) failed++
    }

    expect(failed).toBeGreaterThan(0)
  })
