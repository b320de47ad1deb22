import { expect, it } from 'vitest'
import { simulateUsers } from './app-users.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

const SEEDS = 8
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'call confirmed',
  'call refused',
  'call ended in doubt',
  'call sent again',
  'call id replayed',
  'token checked',
  'token fetch failed',
  'frame sent in parts',
  'watch ended with its user',
  'watch lasted',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? SEEDS)

it(
  'under faults, each request runs as the user that started it, and no two calls share a call id',
  async () => {
    const reached = await simulateUsers({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    expect(SITUATIONS.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
