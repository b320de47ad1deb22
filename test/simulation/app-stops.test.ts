import { expect, it } from 'vitest'
import { simulateStops } from './app-stops.ts'
import { HAS_USUAL_SEEDS, seeds } from './seeds.ts'

const SEEDS = 40
const ACTORS = ['local', 'singleton', 'sharded', 'stored']
/** The seeds of a full run must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  ...ACTORS.flatMap((kind) =>
    ['await', 'pipe', 'stash', 'timer'].map((style) => `leave during ${kind} ${style}`),
  ),
  'leave with a stash',
  ...[...ACTORS, 'entity'].map((kind) => `leave of the caller: ${kind}`),
  ...['write', 'read', 'throw'].map((ending) => `leave during a slow ${ending}`),
  ...['child', 'pool'].map((via) => `leave during the work of a ${via}`),
  ...['stashed', 'piped', 'running'].map((place) => `counted as ${place}`),
  'dead letter ActorStopped',
  'ask: TARGET_TERMINATED',
  'passivation',
  'rebalance',
]
/** The few seeds of a short run must reach these. */
const FEWER_SITUATIONS = ['leave during a slow read', 'counted as running', 'passivation']

const { TROUPE_SEEDS } = process.env
const count = Number(TROUPE_SEEDS ?? seeds(SEEDS, 4))

it(
  'during graceful node stops, no actor message is handled twice, and every message that is dropped is counted',
  async () => {
    const reached = await simulateStops({ name: 'app stops', seeds: count })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS) return
    const expected = count < SEEDS ? FEWER_SITUATIONS : SITUATIONS
    expect(expected.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * count,
)
