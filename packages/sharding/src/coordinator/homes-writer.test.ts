import { describe, expect, it } from 'vitest'
import { HomesWriter } from './homes-writer.ts'

const home = (shard: number, epoch: number): { shard: number; home: undefined; epoch: number } => ({
  shard,
  home: undefined,
  epoch,
})

describe('HomesWriter', () => {
  it('batches the allocations that arrive during a write, keeping only the newest for each shard', () => {
    const writer = new HomesWriter()
    writer.add(home(1, 1))
    expect(writer.takeBatch()).toEqual([home(1, 1)])
    writer.add(home(2, 2))
    writer.add(home(2, 3))
    writer.add(home(3, 4))
    expect(writer.takeBatch()).toBeUndefined()

    writer.onWriteSucceeded()

    expect(writer.isIdle).toBe(false)
    expect(writer.takeBatch()).toEqual([home(2, 3), home(3, 4)])
    writer.onWriteSucceeded()
    expect(writer.isIdle).toBe(true)
  })

  it('retries the allocations of a failed write, except those that have been superseded', () => {
    const writer = new HomesWriter()
    writer.add(home(1, 1))
    writer.add(home(2, 2))
    const batch = writer.takeBatch() ?? []
    writer.add(home(2, 3))

    writer.onWriteFailed(batch)

    expect(writer.takeBatch()).toEqual([home(2, 3), home(1, 1)])
  })
})
