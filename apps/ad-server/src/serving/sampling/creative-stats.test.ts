import { describe, expect, it } from 'vitest'
import { CreativeStats, minuteOf } from './creative-stats.ts'

const MINUTE = 60_000

function counts(stats: CreativeStats, now: number, creativeId: string = 'a'): [number, number] {
  const { impressions, clicks } = stats.countsOf(creativeId, now)
  return [impressions, clicks]
}

describe('CreativeStats', () => {
  it('sums the counts of the last sixty minutes only', () => {
    const stats = new CreativeStats()
    stats.impression('a', 0)
    stats.impression('a', 30 * MINUTE)

    expect(counts(stats, 59 * MINUTE)).toEqual([2, 0])
    expect(counts(stats, 60 * MINUTE)).toEqual([1, 0])
    expect(counts(stats, 90 * MINUTE)).toEqual([0, 0])
  })

  it('still counts a recent click after the earlier impression has expired', () => {
    const stats = new CreativeStats()
    stats.impression('a', 0)
    stats.click('a', 50 * MINUTE)

    expect(counts(stats, 70 * MINUTE)).toEqual([0, 1])
  })

  it("replaceOthers() overwrites the other nodes' counts for a minute, and leaves the local counts unchanged", () => {
    const stats = new CreativeStats()
    stats.impression('a', 0)
    stats.replaceOthers('a', 0, { impressions: 10, clicks: 2 }, 0)
    stats.replaceOthers('a', 0, { impressions: 12, clicks: 2 }, 0)

    expect(counts(stats, 0)).toEqual([13, 2])
  })

  it("ignores other nodes' counts for minutes that have expired or are too far in the future", () => {
    const stats = new CreativeStats()
    stats.impression('a', 100 * MINUTE)
    for (const minute of [40, 103, 5_000])
      stats.replaceOthers('a', minute, { impressions: 99, clicks: 99 }, 100 * MINUTE)

    expect(counts(stats, 100 * MINUTE)).toEqual([1, 0])
  })

  it('discards its counts when the clock jumps back by hours', () => {
    const stats = new CreativeStats()
    stats.impression('a', 500 * MINUTE)
    stats.impression('a', 10 * MINUTE)

    expect(counts(stats, 10 * MINUTE)).toEqual([1, 0])
  })

  it("takeChanges() returns only the local node's counts for a changed creative", () => {
    const stats = new CreativeStats()
    stats.impression('a', 0)
    stats.impression('a', 10)
    stats.replaceOthers('a', 0, { impressions: 7, clicks: 7 }, 10)

    expect(stats.takeChanges()).toEqual([{ creativeId: 'a', minute: 0, impressions: 2, clicks: 0 }])
    expect(stats.takeChanges()).toEqual([])
  })

  it('takeChanges() sums the counts into five-minute periods', () => {
    const stats = new CreativeStats()
    for (const minute of [64, 65, 66]) stats.impression('a', minute * MINUTE)
    stats.takeChanges()
    stats.click('a', 69 * MINUTE)
    stats.impression('a', 70 * MINUTE)

    expect(stats.takeChanges()).toEqual([
      { creativeId: 'a', minute: 65, impressions: 2, clicks: 1 },
      { creativeId: 'a', minute: 70, impressions: 1, clicks: 0 },
    ])
  })

  it('purge() drops creatives that have not been shown for an hour', () => {
    const stats = new CreativeStats()
    stats.impression('a', 0)
    stats.impression('b', 30 * MINUTE)
    stats.purge(70 * MINUTE)

    expect(stats.size).toBe(1)
  })

  it('returns zero counts for an unknown creative', () => {
    expect(counts(new CreativeStats(), 0)).toEqual([0, 0])
  })
})

it('minuteOf converts a timestamp to whole minutes since 1970', () => {
  expect([0, 59_999, 60_000].map(minuteOf)).toEqual([0, 0, 1])
})
