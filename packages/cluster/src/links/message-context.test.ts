import { describe, expect, it } from 'vitest'
import { decodeContext, encodeContext, encodeHeaders } from './message-context.ts'

const trace = { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }

describe('message context encoding', () => {
  it('round-trips a record of strings', () => {
    const context = { ...trace, tracestate: 'congo=t61rcWkgMzE' }

    expect({ ...decodeContext(encodeContext(context) ?? new Uint8Array()) }).toEqual(context)
  })

  it.each([
    ['undefined', undefined],
    ['an empty record', {}],
    ['a string', 'trace'],
    ['a record that contains a number', { ...trace, span: 5 }],
    ['an instance of a class', new Date(0)],
    ['an array', ['a']],
    [
      'a record with too many entries',
      Object.fromEntries(Array.from({ length: 9 }, (_, i) => [`k${i}`, 'v'])),
    ],
    ['a value that is too long', { traceparent: 'x'.repeat(513) }],
    ['a value with an unpaired surrogate', { traceparent: '\ud800' }],
  ])('returns undefined for an empty or unsupported context: %s', (_, carried) => {
    expect(encodeContext(carried)).toBeUndefined()
  })

  it('omits a baggage header that is too long, and keeps the other trace headers', () => {
    const bytes = encodeHeaders({ ...trace, baggage: 'x'.repeat(513) }) ?? new Uint8Array()

    expect({ ...decodeContext(bytes) }).toEqual(trace)
  })

  it('decodes a __proto__ key as an own property of an object without a prototype', () => {
    const bytes = encodeContext(JSON.parse('{"__proto__":"x","a":"b"}')) ?? new Uint8Array()
    const context = decodeContext(bytes)

    expect(Object.getPrototypeOf(context)).toBeNull()
    expect(Object.keys(context ?? {})).toEqual(['__proto__', 'a'])
  })

  it('decodes malformed bytes as undefined', () => {
    for (const bytes of [[], [1], [9, 0], [1, 1, 97], [2, 1, 97, 1, 98, 1, 97, 1, 98]]) {
      expect(decodeContext(Uint8Array.from(bytes))).toBeUndefined()
    }
  })
})
