import { describe, expect, it } from 'vitest'
import { appTests } from './app-tests.ts'
import { acceptanceTests } from './index.ts'
import { overloadTests } from './overload.ts'
import { processTests } from './processes.ts'
import { linearizable } from './production.ts'
import { run } from './run.ts'

// `npm run acceptance` runs them in full; this shows that each of them still runs.

describe('the acceptance tests', () => {
  // Those with real processes are played in test/processes, where nothing else runs beside them.
  const inOneProcess = acceptanceTests.filter(
    (test) => ![...processTests, ...appTests, ...overloadTests, linearizable].includes(test),
  )
  const parts = inOneProcess.flatMap((test) => ('play' in test ? [test] : []))

  it.each(parts)(
    'a short run of the acceptance test $name passes and reports a numeric result',
    { timeout: 180_000 },
    async (test) => {
      expect(test.figure(await test.play(1))).toMatch(/\d/)
    },
  )

  it(
    'an acceptance test that runs Vitest files passes when all their tests pass, and reports the number of tests',
    { timeout: 60_000 },
    async () => {
      const files = ['packages/testkit/src/simulation/lanes.test.ts']
      const suite = { name: 'lanes', proves: 'that tests are counted', minutes: 1, files }

      const { isMet, figure } = await run(suite, { scale: 1 })

      expect(isMet, figure).toBe(true)
      expect(figure).toMatch(/^[1-9]\d* tests? passed, 0 failed$/)
    },
  )
})
