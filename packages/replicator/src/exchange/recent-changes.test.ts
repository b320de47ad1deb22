import { describe, expect, it } from 'vitest'
import { RecentChanges } from './recent-changes.ts'

describe('RecentChanges', () => {
  it('keeps the earliest change of each key for the rest of its period, and for the next', () => {
    const recent = new RecentChanges<string>()
    recent.note('a', 1)
    recent.note('a', 2)
    recent.beginPeriod()
    recent.note('a', 3)
    recent.note('b', 0)
    expect(Object.fromEntries(recent)).toEqual({ a: 1, b: 0 })

    recent.beginPeriod()
    expect(Object.fromEntries(recent)).toEqual({ a: 3, b: 0 })
    recent.beginPeriod()
    expect([...recent]).toEqual([])
  })
})
