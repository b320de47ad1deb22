import fc from 'fast-check'
import { deepStrictEqual } from 'node:assert'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { decode, encode } from './values.ts'

it('returns every supported value as it was', () => {
  const text = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.constantFrom('$type', 'value', 'Date', '__proto__', 'toJSON', '\ud800'),
  )
  const bytes = fc.uint8Array()
  const values = [
    text,
    fc.double(),
    fc.bigInt(),
    fc.date({ noInvalidDate: true }),
    bytes,
    bytes.map((each) => Buffer.from(each)),
    fc.constantFrom(null, undefined, true),
  ]
  fc.assert(
    fc.property(fc.anything({ key: text, values, withMap: true, withSet: true }), (value) => {
      deepStrictEqual(decode(Buffer.from(encode(value, 'value')).toString()), value)
    }),
    { seed: 1, numRuns: 300 },
  )
})

it('takes values of another realm', () => {
  expect(decode(encode(runInNewContext('({ a: new Map([[1, new Date(2)]]) })'), 'value'))).toEqual({
    a: new Map([[1, new Date(2)]]),
  })
})

it('refuses what it would change, and says where that is', () => {
  class Prices extends Map {}
  const circular: unknown[] = []
  circular.push(circular)
  for (const bad of [
    new Prices(),
    Promise.resolve(),
    new Error(),
    Symbol(),
    circular,
    new Float32Array(1),
  ]) {
    expect(() => encode({ a: [bad] }, 'state')).toThrow('state.a[0]')
  }
  expect(() => decode('{"$type":"Date","value":"soon"}')).toThrow('invalid "value"')
  expect(() => encode(Array(1e5).fill('x'.repeat(1e5)), 'result')).toThrow('exceeds the limit')
})
