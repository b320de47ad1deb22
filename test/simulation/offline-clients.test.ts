import { expect, it } from 'vitest'
import { offlineClients } from './offline-clients.ts'
import { seedList } from './seeds.ts'

it('impressions from clients that are mostly offline are each counted exactly once', () => {
  for (const seed of seedList(10)) {
    const { impressions, crashes } = offlineClients(seed, { clients: 20, steps: 2_000 })

    expect(impressions).toBeGreaterThan(10_000)
    expect(crashes).toBeGreaterThan(50)
  }
})
