import { expect, it } from 'vitest'
import { impressionMicros, isMoney, microsOfDollars } from './money.ts'

it('impressionMicros converts a CPM to the price of one impression, rounding down', () => {
  expect([5_000_000, 1_999, 1_000].map(impressionMicros)).toEqual([5_000, 1, 1])
})

it('microsOfDollars converts dollars to micro-dollars, rounding away floating-point errors', () => {
  expect([1, 0.1 + 0.2, 2.4].map(microsOfDollars)).toEqual([1_000_000, 300_000, 2_400_000])
})

it.each([[-1], [0.5], [NaN], [2 ** 53], ['1'], [undefined]])(
  'isMoney rejects a value that is not a non-negative safe integer: %j',
  (value) => {
    expect(isMoney(value)).toBe(false)
  },
)
