import { expect, it } from 'vitest'
import { simulateAudits } from './app-audit.ts'
import { HAS_USUAL_SEEDS, seeds as seedCount } from './seeds.ts'

const SEEDS = 12
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'deploy',
  'rollback',
  'canary',
  'brief canary',
  'crash',
  'full restart',
  'faults',
  'interrupted',
  'renewed',
  'checked',
  'rested in a canary',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? seedCount(SEEDS))

it(
  'find() and list() equal the running code whenever no audit is pending, and each audit ends',
  async () => {
    const reached = await simulateAudits({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    expect(SITUATIONS.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
