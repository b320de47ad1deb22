import { exploreApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { protocolTwins } from './protocol-twins.ts'
import { storageTwins } from './storage-twins.ts'

describe.each([...storageTwins, ...protocolTwins])(
  'exploreApp on a sample app (seeded bug: $bug)',
  (twins) => {
    it('finds the bug in the faulty version', async () => {
      const { app, scenario } = twins.create(false)
      await expect(exploreApp(app, {}, scenario)).rejects.toThrow(twins.foundBy)
    })

    it('passes the corrected version', async () => {
      const { app, scenario } = twins.create(true)
      expect((await exploreApp(app, {}, scenario)).runs).toBeGreaterThan(1)
    })
  },
)
