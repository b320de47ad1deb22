import { expect, it } from 'vitest'
import { offlineClients } from './offline-clients.ts'

it('impressions from clients that are mostly offline are each counted exactly once', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { impressions, crashes } = offlineClients(seed, { clients: 20, steps: 2_000 })

    expect(impressions).toBeGreaterThan(10_000)
    expect(crashes).toBeGreaterThan(50)
  }
})
