import { describe, expect, it } from 'vitest'
import { launchedCluster } from './settings.ts'

describe('launchedCluster', () => {
  it.each([1_000, Infinity])('leaves out an acceptablePauseMs of %d, which needs seeds', (ms) => {
    const cluster = { seeds: ['127.0.0.1:7400'], acceptablePauseMs: ms, linkQueueMax: 500 }

    expect(launchedCluster({ cluster })).toEqual({ linkQueueMax: 500 })
  })

  it.each([2_000, -1])('keeps an acceptablePauseMs of %d for the node to check', (ms) => {
    const cluster = { acceptablePauseMs: ms }

    expect(launchedCluster({ cluster })).toEqual(cluster)
  })
})
