import { localClusterSettings } from '@troupe/cluster'
import {
  type AllocationStrategy,
  asyncAllocation,
  consistentHashing,
  externalAllocation,
} from '@troupe/sharding'
import { type FaultKind, faults } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { minorityWithoutDecider } from './minority-faults.ts'
import { nothingIsLost } from './nothing-lost.ts'
import { oneInstanceEach } from './one-instance.ts'
import { saysDrainedTooEarly, saysStoppedTooEarly, trustsRemoval } from './planted-sharding.ts'
import { mutants, RUNS_MUTANTS, seeds } from './seeds.ts'

const WORLD = { nodes: 5, settings: localClusterSettings() }

simulation(
  'an entity never has two live instances under faults, and replies again after the faults end',
  { ...WORLD, seeds: seeds(100) },
  async (world) => {
    await oneInstanceEach(world)
  },
)

/** All there is but nodes that stand still, for which `pauses.test.ts` has a story of its own. */
const TROUBLE = faults.kinds.filter((kind) => kind !== 'Pause')

simulation(
  'an entity never has two live instances when clocks jump or freeze, disks fail, links stall and nodes are slow',
  { ...WORLD, seeds: seeds(60), drawsTurns: true },
  async (world) => {
    await oneInstanceEach(world, { kinds: TROUBLE })
  },
)

const strategies: readonly (readonly [string, AllocationStrategy])[] = [
  ['are placed by consistent hashing', consistentHashing],
  ['are placed by a replicated map', externalAllocation],
  [
    'are placed by an async function that hangs, throws or succeeds',
    asyncAllocation({
      timeoutMs: 500,
      allocate: async (shard, hosts) => {
        if (shard % 5 === 0) return new Promise(() => {})
        if (shard % 5 === 1) throw new Error('the service is down')
        return hosts[shard % hosts.length]?.node
      },
    }),
  ],
]
for (const [where, allocation] of strategies) {
  simulation(
    `an entity never has two live instances under faults with a custom allocation strategy (shards ${where})`,
    { ...WORLD, seeds: seeds(20) },
    async (world) => {
      await oneInstanceEach(world, { allocation })
    },
  )
}

simulation(
  "entities on a partition's minority side stop before the majority restarts them, even if a minority node crashes meanwhile",
  { ...WORLD, seeds: seeds(20) },
  async (world) => {
    await oneInstanceEach(world, { plan: minorityWithoutDecider(world) })
  },
)

/** Only splits remove nodes that live on. */
const SPLITS: readonly FaultKind[] = ['Partition']

it.each(
  mutants([
    ['it reports a shard as stopped too early', { plant: saysStoppedTooEarly }],
    ['it assumes that a removed node has stopped', { plant: trustsRemoval, kinds: SPLITS }],
  ] as const),
)(
  'the sharding simulation detects two live instances of an entity when a node is faulty: %s',
  async (_bug, options) => {
    let found = false
    for (let seed = 1; seed <= 100 && !found; seed++) {
      const { error } = await runSimulation(seed, WORLD, async (world) => {
        await oneInstanceEach(world, options)
      })
      found = error instanceof Error && error.message.includes('two live instances')
    }

    expect(found).toBe(true)
  },
)

simulation(
  'with leases, an entity never has two live instances, even if nodes wrongly assume that a removed node has stopped',
  { ...WORLD, seeds: seeds(20), drawsTurns: true },
  async (world) => {
    await oneInstanceEach(world, { plant: trustsRemoval, kinds: SPLITS, needsLeases: true })
  },
)

const CALM_WORLD = { nodes: 4, settings: localClusterSettings() }

simulation(
  'while shards move and no link fails, every message is either handled once or counted as dropped',
  { ...CALM_WORLD, seeds: seeds(100) },
  (world) => nothingIsLost(world),
)

simulation(
  'with rememberEntities, every message is either handled once or counted as dropped while shards move',
  { ...CALM_WORLD, seeds: seeds(50) },
  (world) => nothingIsLost(world, { rememberEntities: true }),
)

if (RUNS_MUTANTS)
  it('the sharding simulation detects reordered messages when a node acknowledges a handoff before it starts buffering', async () => {
    let found = false
    for (let seed = 1; seed <= 20 && !found; seed++) {
      const { error } = await runSimulation(seed, CALM_WORLD, (world) =>
        nothingIsLost(world, { plant: saysDrainedTooEarly }),
      )
      found = error instanceof Error && error.message.includes(' after note ')
    }

    expect(found).toBe(true)
  })
