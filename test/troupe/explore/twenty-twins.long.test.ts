import { exploreApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { protocolTwins } from './protocol-twins.ts'
import { raceTwins } from './race-twins.ts'
import { recoveryTwins } from './recovery-twins.ts'
import { replicaTwins } from './replica-twins.ts'
import { storageTwins } from './storage-twins.ts'

/** Their `foundBy` is written for `faults: 'all'`, and that of the others for the default faults. */
const forAllFaults = [...raceTwins, ...recoveryTwins, ...replicaTwins]
const apps = [...forAllFaults, ...storageTwins, ...protocolTwins]

describe.each([true, false])(
  'exploreApp with all faults and pairs of faults (arbiter: %s)',
  (arbiter) => {
    // Under two faults, some corrected apps throw the error of a failed ask, and restart.
    const options = { faults: 'all', depth: 2, runsMax: 500, arbiter, strict: false } as const

    it.each(apps)('finds the seeded bug: $bug', async (twins) => {
      const { app, scenario } = twins.create(false)
      const error = await exploreApp(app, options, scenario).catch((thrown) => thrown)
      expect(error.message).toMatch(/and the scenario failed \(run \d+ of/)
      expect(error.cause.code).toMatch(/ERR_ASSERTION|EXPECTATION_FAILED/)
      if (forAllFaults.includes(twins)) expect(error.message.split('\n')[0]).toMatch(twins.foundBy)
    })

    it.each(apps)(
      'passes the app once its seeded bug is fixed: $bug',
      { timeout: 900_000 },
      async (twins) => {
        const { app, scenario } = twins.create(true)
        const { runs } = await exploreApp(app, options, scenario)
        expect(runs).toBeGreaterThan(1)
      },
    )
  },
)
