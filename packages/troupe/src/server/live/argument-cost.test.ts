import { expect, it } from 'vitest'
import { encode } from '../../values.ts'
import { checkCost, countValues } from './argument-cost.ts'

const numbers = (length: number) => Array.from({ length }, (_, i) => i)

it('countValues counts JSON values, and ignores brackets and commas inside strings', () => {
  expect(countValues(JSON.stringify([1, { a: '[,{"\\', b: [2] }, '\\",,,']))).toBe(6)
})

it('checkCost accepts 50,000 numbers, a 1,000-digit bigint, a Set of 1,000 items, and a string of a million commas', () => {
  for (const args of [numbers(50_000), [10n ** 999n], [new Set(numbers(1_000))], [','.repeat(1e6)]])
    expect(() => checkCost(encode(args, 'arguments'))).not.toThrow()
})

it.each([
  ['too many values', JSON.stringify(numbers(50_001))],
  ['too deep nesting', '['.repeat(60_000)],
  ['a long bigint', encode([10n ** 1_000n], 'arguments')],
  ['a long bigint in an array', `[{"$type":"bigint","value":["0x${'f'.repeat(2_000)}"]}]`],
  [
    'a long bigint with an escaped $type key',
    `["$type",{"\\u0024type":"bigint","value":"${'9'.repeat(2_000)}"}]`,
  ],
  [
    'too many Set and Map keys',
    encode([new Set(numbers(600)), new Map(numbers(600).entries())], 'arguments'),
  ],
])('checkCost throws VALUE_TOO_LARGE for arguments that would be slow to decode: %s', (_, text) => {
  expect(() => checkCost(text)).toThrow(expect.objectContaining({ code: 'VALUE_TOO_LARGE' }))
})
