import { readLocal, writeLocal } from '@troupe/replicator'
import { expect, it } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { ForgetfulMap } from './planted-types.ts'
import {
  removalOutlivesItsMajority,
  type RemovalOptions,
  removalsLast,
} from './replicator-removals.ts'
import { RUNS_MUTANTS, seeds } from './seeds.ts'

// Without the arbiter, no node is downed here: members change by crashes and restarts only.
const WORLD = { nodes: 5, settings: { stableAfterMs: 3_600_000 } }
/** The options under which the regression seeds failed. */
const AS_FOUND = { ...WORLD, arbiter: false }

simulation(
  'the removal of a map entry, once acknowledged by a majority, is never undone by older puts',
  { ...WORLD, seeds: seeds(100) },
  (world) => removalsLast(world),
)

simulation(
  'a map removal that follows a majority read and is acknowledged by a majority is never undone, even with skewed clocks',
  { ...WORLD, seeds: seeds(50) },
  (world) => removalsLast(world, { areClocksOff: true }),
)

simulation(
  'a majority read never misses the removal of a map entry that a majority acknowledged, even while nodes restart',
  { ...WORLD, seeds: seeds(50), startWithin: '1s' },
  (world) => removalsLast(world),
)

simulation(
  'a removed map entry stays removed when all nodes that acknowledged the removal crash permanently, one after the other',
  // The arbiter would evict the cut-off nodes, which must outlive the others here.
  { ...WORLD, arbiter: false, seeds: seeds(10, 3) },
  removalOutlivesItsMajority,
)

it('the map removal simulation passes with regression seed 649 (two of the three nodes that hold a removal restart at once)', async () => {
  expect((await runSimulation(649, AS_FOUND, (world) => removalsLast(world))).error).toBeUndefined()
})

it("the map removal simulation passes with regression seed 7657 (the reader's own replica changes during a majority read)", async () => {
  expect(
    (await runSimulation(7657, AS_FOUND, (world) => removalsLast(world))).error,
  ).toBeUndefined()
})

if (RUNS_MUTANTS)
  it('the map removal simulation fails with a faulty map that stores no tombstones', async () => {
    expect(await isFoundOut({ mapType: ForgetfulMap })).toBe(true)
  })

if (RUNS_MUTANTS)
  it('the map removal simulation fails when removals use writeLocal instead of a majority', async () => {
    expect(await isFoundOut({ removal: writeLocal })).toBe(true)
  })

if (RUNS_MUTANTS)
  it('the map removal simulation fails when clocks are skewed and a removal follows a local read instead of a majority read', async () => {
    expect(await isFoundOut({ areClocksOff: true, readFirst: readLocal })).toBe(true)
  })

/** Whether one of the first worlds fails. */
async function isFoundOut(options: RemovalOptions): Promise<boolean> {
  for (let seed = 1; seed <= 60; seed++) {
    const { error } = await runSimulation(seed, WORLD, (world) => removalsLast(world, options))
    if (error !== undefined) return true
  }
  return false
}
