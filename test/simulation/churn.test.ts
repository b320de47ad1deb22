import { expect, it } from 'vitest'
import { useSeed } from '../kits/simulation.ts'
import { checkSimulation } from '../kits/simulator.ts'
import { CHURN, churn } from './churn.ts'
import { HAS_USUAL_SEEDS, seedList, seeds } from './seeds.ts'

/** The seeds of even a short run must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  ...['local', 'majority', 'all'].map((level) => `confirmed at ${level}`),
  ...['SIGTERM', 'SIGKILL'].flatMap((signal) => [
    `${signal} to a ready node`,
    `${signal} between node slot and readiness`,
  ]),
  ...['minutes', 'hours', 'days'].flatMap((length) => [
    `gap of ${length} with nodes down`,
    `gap of ${length} with nodes running`,
  ]),
  'replacement of all nodes',
  'scale to zero',
  'partition',
  'partition whose sides both have the store',
  'partition whose sides do not both have the store',
  'partition that outlasts pruneAfterMs',
  'kept addition in memory of an evicted node',
  'kept removal in memory of an evicted node',
  'quorum check',
  'loss of a majority that is not replaced',
  'store away',
  'flaky store',
  'nodes cut off from the store',
  'start with a slow clock',
  'one fast clock',
  'all clocks fast',
  'confirmed with a fast clock',
  'cold start that waits for writes from the future',
  'discard of writes from the future',
  'expiry of a key',
  'only carts',
]

/** On release 0.11.0, seeds 11, 13 and 42 lose writes to an empty copy, a replacement of all nodes and a slow clock. */
const USUAL_COUNT = seeds(300, 60)
/** These seeds have found faults in expiry after a cold start, and in joins to a node with a fast clock. */
const FAILED_SEEDS = HAS_USUAL_SEEDS ? [114, 134, 338, 418, 561] : []
const SEEDS = [...new Set([...seedList(USUAL_COUNT), ...FAILED_SEEDS])]
const reached = new Map<string, number>()

// One test for each seed, so that a long run reports every seed that fails.
it.for(SEEDS)(
  'under churn, no confirmed write is lost, undone or counted twice, and the cluster starts, seed %i',
  { timeout: 1_500_000 },
  async (seed) => {
    useSeed(seed)
    // A run has no workload that shrinking could reduce.
    await checkSimulation('churn', { ...CHURN, shrinkRunsMax: 0 }, (world) => churn(world, reached))
  },
)

it('the seeds of the churn simulation reach every situation', () => {
  if (process.env['TROUPE_SEEDS'] !== undefined) console.log(reached)
  if (!HAS_USUAL_SEEDS || SEEDS.length < USUAL_COUNT) return
  expect(SITUATIONS.filter((situation) => !reached.has(situation))).toEqual([])
})
