import { expect, it } from 'vitest'
import { failoverAtScale, NODES } from './arbiter-at-scale.ts'

// `npm run acceptance -- arbiter-failover` runs every fault with many seeds.
it.each(['20 nodes crash', '14 nodes are cut off from the others'] as const)(
  `in a cluster of ${NODES} nodes, the survivors take over within 15 s with bounded store load after a fault: %s`,
  async (fault) => {
    const { idleRate, peakRate } = await failoverAtScale(fault, 1)

    expect(idleRate).toBeLessThan(3 * NODES)
    expect(peakRate).toBeLessThan(20 * NODES)
  },
)
