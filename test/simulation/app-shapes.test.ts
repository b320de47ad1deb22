import { expect, it } from 'vitest'
import { NAME, simulateShapes } from './app-shapes.ts'
import { HAS_USUAL_SEEDS, seeds } from './seeds.ts'

const SEEDS = 24
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'add a top-level field',
  'add a nested field',
  'add a field to rows',
  'add a field to entries',
  'add a collection',
  'add a field with the stored name of another',
  'add a field with a given-up name',
  'remove a field of the state',
  'remove a field of rows',
  'remove a collection',
  'bring a field back',
  'change an initial value',
  "change a later field's initial value",
  'change a kind',
  'rename a field of the state',
  'rename a field of rows',
  'rename a field of items',
  'rename a collection',
  'rename a field back',
  'rename a field to a given-up name',
  'raise the version',
  'move a field by migrate',
  'drop a field by migrate',

  'started without a word',
  'started with an answer',
  'refused: a rename, with the line to add',
  'refused: a rename, without the line to add',
  'refused: a removal beside an addition',
  'refused: a name that was given up',
  'refused: two fields with one stored name',
  'refused: a change of kind',
  'refused: a lower version',
  'refused: a migrate that resets a field',
  'refused: a migrate that leaves a field undefined',
  'refused: a migrate that throws',

  'deploy',
  'rollback',
  'promotion of a canary',
  'rollback of a canary',
  'removal of a canary',
  'deploy over a failed pod',
  'restart of an old node',
  'restart of all nodes',
  'crash of all nodes',
  'pod that fails in setup',
  'reverted the code',
  'corrected the code',
  'faults',

  'call to the next release',
  ...['method', 'query', 'find', 'stream'].map((way) => `checked by ${way}`),
  ...['deleted', 'filled', 'renamed'].flatMap((origin) =>
    ['top-level', 'nested', 'row'].map((place) => `read a ${origin} ${place} field`),
  ),
  'read an earlier initial value',
  'read a converted value',
  'skipped a version',
]

const { TROUPE_SEEDS } = process.env
const count = Number(TROUPE_SEEDS ?? seeds(SEEDS, 4))

it(
  NAME,
  async () => {
    const reached = await simulateShapes({ seeds: count })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || count < SEEDS) return
    expect(SITUATIONS.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 10_000 * count,
)
