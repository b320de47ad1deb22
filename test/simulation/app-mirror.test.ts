import { expect, it } from 'vitest'
import { simulateMirrors } from './app-mirror.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

const SEEDS = 10
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'replicas compared',
  'setup checked',
  'sync true',
  'sync false',
  'crash at a commit',
  'full restart',
  'left and joined',
  'skewed clock',
  'late write Written',
  'purged',
  'record removed',
  'id used again',
  'added by a deploy',
  'changed by a deploy',
  'dropped by a deploy',
  'read of an overfull mirror',
  'overfull mirror repaired',
  'removal forgotten',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? SEEDS)

it(
  'a mirror shows only stored states, never goes back, and converges to the store under faults, purges and deploys',
  async () => {
    const reached = await simulateMirrors({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    expect(SITUATIONS.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
