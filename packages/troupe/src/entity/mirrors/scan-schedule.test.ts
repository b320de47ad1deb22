import { describe, expect, it } from 'vitest'
import { ScanSchedule } from './scan-schedule.ts'

/** A schedule of the members a and b, whose scan has ended at `endedAt`. */
function afterScan(endedAt = 0) {
  const schedule = new ScanSchedule()
  schedule.observe(new Set('ab'), 0)
  schedule.started(0)
  schedule.ended(endedAt)
  return schedule
}

describe('ScanSchedule', () => {
  it('asks the scanner for a scan when a member has gone, and not when one has joined', () => {
    const schedule = afterScan()

    schedule.observe(new Set('abc'), 5)
    expect(schedule.next(5)).toBeUndefined()
    schedule.observe(new Set('acd'), 6)
    expect([schedule.next(7), schedule.behindSince]).toEqual(['Scanner', 6])
  })

  it('scans again for a member that has gone during a scan', () => {
    const schedule = afterScan()
    schedule.request(1)
    expect(schedule.next(1)).toBe('ThisNode')

    schedule.started(2)
    schedule.observe(new Set('a'), 3)
    expect(schedule.behindSince).toBe(1)
    schedule.ended(4)

    expect([schedule.next(4), schedule.behindSince]).toEqual(['Scanner', 3])
  })

  it('pauses for a minute after a scan that has waited for the store', () => {
    const schedule = new ScanSchedule()

    schedule.started(0)
    schedule.storeFailed()
    schedule.ended(30_000)

    expect([schedule.next(89_999), schedule.next(90_000)]).toEqual([undefined, 'Scanner'])
  })

  it.each([
    [10, 60_000],
    [2_000, 200_000],
    [30_000, 600_000],
  ])('after a scan of %i ms, pauses for %i ms without being behind', (scanMs, pauseMs) => {
    const schedule = afterScan(scanMs)

    expect(schedule.next(scanMs + pauseMs - 1)).toBeUndefined()
    expect([schedule.next(scanMs + pauseMs), schedule.behindSince]).toEqual(['Scanner', undefined])
  })
})
