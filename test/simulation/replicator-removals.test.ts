import { readLocal, writeLocal } from '@troupe/replicator'
import { runSimulation, simulation } from '@troupe/testkit/simulation'
import { expect, it } from 'vitest'
import { ForgetfulMap } from './planted-types.ts'
import {
  removalOutlivesItsMajority,
  type RemovalOptions,
  removalsLast,
} from './replicator-removals.ts'
import { IS_SHORT_RUN, seeds } from './seeds.ts'

// Nobody is downed here: members change by crashes and restarts only.
const WORLD = { nodes: 5, settings: { stableAfterMs: 3_600_000 } }

simulation(
  'a removal that a majority acknowledged is never undone by older puts',
  { ...WORLD, seeds: seeds(100) },
  (world) => removalsLast(world),
)

simulation(
  'nor when clocks are seconds off, after a look at what a majority has',
  { ...WORLD, seeds: seeds(50) },
  (world) => removalsLast(world, { areClocksOff: true }),
)

simulation(
  'while nodes restart, no majority read misses a removal that a majority acknowledged',
  { ...WORLD, seeds: seeds(50), startWithin: '1s' },
  (world) => removalsLast(world),
)

simulation(
  'it outlives all who acknowledged it, when they go for good one after the other',
  { ...WORLD, seeds: seeds(10, 3) },
  removalOutlivesItsMajority,
)

it('which was missed in this world, when two of the three nodes that had it restarted at once', async () => {
  expect((await runSimulation(649, WORLD, (world) => removalsLast(world))).error).toBeUndefined()
})

it('which was missed in this world, when a node that had removed it said that it had the same as the reader', async () => {
  expect((await runSimulation(7657, WORLD, (world) => removalsLast(world))).error).toBeUndefined()
})

if (!IS_SHORT_RUN)
  it('finds a map that keeps no tombstones', async () => {
    expect(await isFoundOut({ mapType: ForgetfulMap })).toBe(true)
  })

if (!IS_SHORT_RUN)
  it('finds removals that only the writer acknowledged', async () => {
    expect(await isFoundOut({ removal: writeLocal })).toBe(true)
  })

if (!IS_SHORT_RUN)
  it('finds removals by those who have not looked first, when clocks are off', async () => {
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
