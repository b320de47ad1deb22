import { expect, it } from 'vitest'
import { simulateDeploys } from './app-deploys.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

const SEEDS = 8
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'deploy',
  'partial deploy',
  'rollback',
  'partial rollback',
  'changed after a rollback',
  'confirmed by release 4',
  'found a newer state',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? SEEDS)

it(
  'deploys and rollbacks lose no confirmed change, and find() results match the entity states',
  async () => {
    const reached = await simulateDeploys({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    expect(SITUATIONS.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
