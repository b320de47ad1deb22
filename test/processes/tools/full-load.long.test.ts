import { expect, it } from 'vitest'
import type { Played } from '../../acceptance/acceptance-test.ts'
import { overloadTests } from '../../acceptance/overload.ts'
import { processTests } from '../../acceptance/processes.ts'

// The run checks the stored counts itself. Its speed depends on the machine, so only `npm run acceptance` judges it.
it('a short run of the overload acceptance test passes, and some of its calls succeed', async () => {
  const test = overloadTests.find(({ name }) => name === 'overload') as Played
  const { shares } = await test.play(1)

  expect((shares as number[])[0]).toBeGreaterThan(0)
})

const runs = processTests.flatMap((test) => ('play' in test ? [test] : []))

it.each(runs)('a short run of the multi-process acceptance test $name passes', async (run) => {
  expect(run.figure(await run.play(1))).toMatch(/\d/)
})
