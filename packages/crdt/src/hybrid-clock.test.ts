import { describe, expect, it } from 'vitest'
import { CrdtError } from './errors.ts'
import { compareStamps, COUNTER_MAX, HybridClock } from './hybrid-clock.ts'

function fixture(start = 1_000_000) {
  let now = start
  const clock = new HybridClock('a', { wallMs: () => now })
  return { clock, at: (wallMs: number) => void (now = wallMs) }
}

describe('HybridClock', () => {
  it('follows the wall clock, and increments its counter within a millisecond', () => {
    const { clock, at } = fixture()

    expect(clock.stamp()).toEqual({ wallMs: 1_000_000, counter: 0, replica: 'a' })
    expect(clock.stamp()).toMatchObject({ wallMs: 1_000_000, counter: 1 })
    at(1_000_000.9)
    expect(clock.stamp()).toMatchObject({ wallMs: 1_000_000, counter: 2 })
    at(1_000_001)
    expect(clock.stamp()).toMatchObject({ wallMs: 1_000_001, counter: 0 })
  })

  it('keeps its timestamps increasing when the wall clock goes back', () => {
    const { clock, at } = fixture()
    const before = clock.stamp()
    at(1)

    expect(compareStamps(clock.stamp(), before)).toBeGreaterThan(0)
  })

  it('issues a timestamp later than a remote timestamp that it has observed', () => {
    const { clock } = fixture()
    const seen = { wallMs: 1_000_500, counter: 7, replica: 'z' }

    expect(clock.observe(seen)).toBe(true)
    expect(compareStamps(clock.stamp(), seen)).toBeGreaterThan(0)
  })

  it('rejects a remote timestamp that is more than a minute ahead, counts it as refused, and does not advance to it', () => {
    const { clock, at } = fixture()

    expect(clock.observe({ wallMs: 1_060_001, counter: 0, replica: 'b' })).toBe(false)
    expect(clock.refused).toBe(1)
    expect(clock.stamp()).toMatchObject({ wallMs: 1_000_000 })
    expect(clock.observe({ wallMs: 1_060_000, counter: 0, replica: 'b' })).toBe(true)
    at(1_000_001)
    expect(clock.observe({ wallMs: 1_060_001, counter: 0, replica: 'b' })).toBe(true)
    expect(clock.refused).toBe(1)
  })

  it('advances to the next millisecond when its counter reaches COUNTER_MAX', () => {
    const { clock } = fixture()
    clock.observe({ wallMs: 1_000_000, counter: COUNTER_MAX, replica: 'b' })

    expect(clock.stamp()).toEqual({ wallMs: 1_000_001, counter: 0, replica: 'a' })
  })

  it('reuses one wall clock reading until the end of the turn when it is given a `soon` scheduler', () => {
    let now = 1_000_000
    let reads = 0
    const ends: (() => void)[] = []
    const wallMs = (): number => {
      reads++
      return now
    }
    const clock = new HybridClock('a', { wallMs, soon: (act) => void ends.push(act) })
    const first = clock.stamp()
    now += 5
    const second = clock.stamp()
    ends.pop()?.()

    expect(compareStamps(second, first)).toBeGreaterThan(0)
    expect(second.wallMs).toBe(1_000_000)
    expect(reads).toBe(1)
    expect(clock.stamp()).toEqual({ wallMs: 1_000_005, counter: 0, replica: 'a' })
    expect(ends).toHaveLength(1)
  })

  it('rereads the wall clock, instead of using its cached reading, before it rejects a remote timestamp as too far ahead', () => {
    let now = 1_000_000
    const clock = new HybridClock('a', { wallMs: () => now, soon: () => {} })
    clock.stamp()
    now += 5

    expect(clock.observe({ wallMs: 1_060_005, counter: 0, replica: 'b' })).toBe(true)
    expect(clock.observe({ wallMs: 1_060_006, counter: 0, replica: 'b' })).toBe(false)
  })

  it.each([Number.NaN, -5, Infinity])(
    'throws CrdtError when the wall clock returns %d',
    (wallMs) => {
      const clock = new HybridClock('a', { wallMs: () => wallMs })

      expect(() => clock.stamp()).toThrow(CrdtError)
    },
  )

  it('issues timestamps that compareStamps orders by time, then counter, then replica id', () => {
    const stamp = { wallMs: 5, counter: 5, replica: 'b' }

    expect(compareStamps(stamp, { ...stamp })).toBe(0)
    for (const later of [
      { wallMs: 6, counter: 0, replica: 'a' },
      { wallMs: 5, counter: 6, replica: 'a' },
      { wallMs: 5, counter: 5, replica: 'c' },
    ]) {
      expect(compareStamps(stamp, later)).toBeLessThan(0)
      expect(compareStamps(later, stamp)).toBeGreaterThan(0)
    }
  })
})
