import { describe, expect, it } from 'vitest'
import { runAdServer } from '../../compat/ad-server.ts'
import { expectCompatible, restore, unpack } from '../../compat/fixture.ts'
import { setsOf } from '../../compat/sets.ts'
import { root } from '../../repo/repository.ts'
import { postgresPrograms } from '../support/postgres-server.ts'

const programs = postgresPrograms()

describe.each(['persistence', 'durable-keys'] as const)('a store in the %s format', (format) => {
  describe.each(setsOf(format))('written by release %s', (release) => {
    it('opens in LMDB with all its data, and accepts writes', () =>
      expectCompatible(format, unpack(release, format)))

    it.skipIf(programs === undefined)(
      'opens in PostgreSQL with all its data, and accepts writes',
      async () => expectCompatible(format, await restore(release, format, programs as string)),
    )
  })
})

describe.each(setsOf('ad-server'))(
  'a --data folder written by the ad server of release %s',
  (release) => {
    it('lets the current ad server resume with the stored ad spend and simulated time', async () => {
      const { folder, expected } = unpack(release, 'ad-server')
      const { spent, scenarioMs } = await runAdServer(root, folder, '--for 3s --rate 2 --speed 1')
      expect(scenarioMs).toBeGreaterThan(expected.scenarioMs)
      for (const [campaign, micros] of Object.entries<number>(expected.spent)) {
        expect(spent[campaign], campaign).toBeGreaterThanOrEqual(micros)
      }
    })
  },
)
