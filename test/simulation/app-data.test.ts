import { expect, it } from 'vitest'
import { simulateData } from './app-data.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

const SEEDS = 16
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'confirmed',
  'unknown outcome',
  'threw',
  'read own changes',
  'read changes that were not durable',
  'read on a deposed owner',
  'rows Conflict',
  'late write Conflict',
  'late write Written',
  'write failed during a fill',
  'trimmed',
  'method behind a trim',
  'client read',
  'client read several pages',
  'deleted',
  'recreated',
  'purged',
  'erased',
  'erased beside live rows',
  'byColor found',
  'bySize found',
  'bySize refused',
  'find with a cursor',
  'index became incomplete',
  'task committed',
  'task cancelled',
  'task replaced',
  'task retried',
  'task timed out',
  'task failed over',
  'task left behind',
  'erasure left behind',
  'task moved by a deploy',
  'late commit refused',
  'commit overtaken by the end of its attempt',
]
/** A few seeds reach these too, but a change of timing could take them away. */
const RARE = [
  'STREAM_TRIMMED between pages',
  'STREAM_RESET between pages',
  'rows Fenced',
  'task ran out of attempts',
  'commit with an unknown outcome',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? SEEDS)

it(
  "an entity's state, collections, streams, indexes and tasks stay consistent under faults, deploys and purges",
  async () => {
    const reached = await simulateData({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    const required = seeds < 100 ? SITUATIONS : [...SITUATIONS, ...RARE]
    expect(required.filter((situation) => reached[situation] === undefined)).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
