import { describe, expect, it } from 'vitest'
import { LatencyHistogram } from './latency-histogram.ts'

describe('LatencyHistogram', () => {
  it('computes quantiles with an error below 5%', () => {
    const histogram = new LatencyHistogram()
    for (let i = 1; i <= 1_000; i++) histogram.record(i / 100)

    expect(histogram.total).toBe(1_000)
    expect(Math.abs(histogram.quantile(0.5) / 5 - 1)).toBeLessThan(0.05)
    expect(Math.abs(histogram.quantile(0.99) / 9.9 - 1)).toBeLessThan(0.05)
    expect(Math.abs(histogram.quantile(1) / 10 - 1)).toBeLessThan(0.05)
  })

  it("merges another histogram's snapshot without losing precision", () => {
    const [left, right, both] = [
      new LatencyHistogram(),
      new LatencyHistogram(),
      new LatencyHistogram(),
    ]
    for (const ms of [0.01, 0.5, 7]) {
      left.record(ms)
      both.record(ms)
    }
    for (const ms of [0.5, 900]) {
      right.record(ms)
      both.record(ms)
    }

    expect(left.merge(right.snapshot())).toBe(true)
    expect(left.snapshot()).toEqual(both.snapshot())
  })

  it('counts out-of-range values in the first or last bucket', () => {
    const histogram = new LatencyHistogram()
    histogram.record(0)
    histogram.record(-1)
    histogram.record(NaN)
    histogram.record(1e9)

    expect(histogram.snapshot()).toEqual([
      [0, 3],
      [429, 1],
    ])
  })

  it('refuses to merge a snapshot with an invalid bucket, and stays unchanged', () => {
    const histogram = new LatencyHistogram()

    expect(
      histogram.merge([
        [3, 1],
        [430, 1],
      ]),
    ).toBe(false)
    expect(histogram.merge([[1.5, 1]])).toBe(false)
    expect(histogram.total).toBe(0)
  })

  it('since() returns only the values recorded after a snapshot', () => {
    const histogram = new LatencyHistogram()
    histogram.record(1)
    const before = histogram.snapshot()
    histogram.record(100)

    const since = histogram.since(before)

    expect(since.total).toBe(1)
    expect(Math.abs(since.quantile(0.5) / 100 - 1)).toBeLessThan(0.05)
  })

  it('returns 0 as the quantile when it is empty', () => {
    expect(new LatencyHistogram().quantile(0.99)).toBe(0)
  })
})
