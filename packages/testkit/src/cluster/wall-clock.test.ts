import { describe, expect, it } from 'vitest'
import { WallClock } from './wall-clock.ts'

const HOUR_MS = 3_600_000

describe('the wall clock of a simulated machine', () => {
  it('returns whole milliseconds, or multiples of its quantum if one is set', () => {
    expect(new WallClock(100).at(1.9)).toBe(101)
    expect([0, 14.9, 15, 29, 30].map((now) => new WallClock(0, 15).at(now))).toEqual([
      0, 0, 15, 15, 30,
    ])
  })

  it('keeps running from the new time after a jump', () => {
    const clock = new WallClock(0)

    clock.jump(-HOUR_MS)

    expect(clock.at(10)).toBe(10 - HOUR_MS)
  })

  it('applies drift only to the time after drift() is called', () => {
    const clock = new WallClock(0)

    clock.drift(10_000, 1_000)

    expect([clock.at(1_000), clock.at(101_000)]).toEqual([1_000, 102_000])
  })

  it('stops while frozen, and resumes from the frozen time', () => {
    const clock = new WallClock(0)

    clock.freeze(true, 500)
    const during = clock.at(10_000)
    clock.freeze(false, 10_000)

    expect([during, clock.at(10_100)]).toEqual([500, 600])
  })

  it('rejects a quantum of 0', () => {
    expect(() => new WallClock(0, 0)).toThrow('must be > 0')
  })
})
