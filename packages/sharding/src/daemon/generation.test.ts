import { describe, expect, it } from 'vitest'
import { planWorkerChanges, workerAllocation, workerId, parseWorkerId } from './generation.ts'

const three = { revision: 0, count: 3 }
const two = { revision: 1, count: 2 }

describe('the workers of a daemon process', () => {
  it('have ids that encode the revision, the worker count and the index', () => {
    expect(parseWorkerId(workerId(two, 1))).toEqual({ revision: 1, count: 2, index: 1 })
  })

  it('are started only if they are not already running', () => {
    expect(planWorkerChanges(three, new Set(['0|3|1']))).toEqual({
      end: [],
      begin: ['0|3|0', '0|3|2'],
    })
    expect(planWorkerChanges(three, new Set(['0|3|0', '0|3|1', '0|3|2']))).toEqual({
      end: [],
      begin: [],
    })
  })

  it('are started after a rescale only once all workers of the previous revision have stopped', () => {
    expect(planWorkerChanges(two, new Set(['0|3|2', '1|2|0']))).toEqual({
      end: ['0|3|2'],
      begin: [],
    })
    expect(planWorkerChanges(two, new Set())).toEqual({ end: [], begin: ['1|2|0', '1|2|1'] })
  })
})

it('workerAllocation chooses the node with the fewest workers, not counting shards that have no worker (actor-ts #951)', () => {
  const busy = { node: { address: 'a:1', uid: 'A' }, appVersion: '1', shards: [0] }
  const idle = { node: { address: 'b:1', uid: 'B' }, appVersion: '1', shards: [5, 6, 7] }

  expect(workerAllocation(() => 2, 8).allocate(1, [busy, idle])?.node).toBe(idle.node)
})
