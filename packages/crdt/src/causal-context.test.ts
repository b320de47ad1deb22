import { describe, expect, it } from 'vitest'
import { CausalContext } from './causal-context.ts'
import { decode, encode } from './wire/codec.ts'

function knowing(...ranges: readonly (readonly [string, number, number])[]): CausalContext {
  const context = new CausalContext()
  for (const [replica, from, to] of ranges) context.add(replica, from, to)
  return context
}

describe('CausalContext', () => {
  it("tracks each replica's change numbers as ranges, and joins two ranges when a merge fills the gap between them", () => {
    const context = knowing(['a', 1, 2], ['a', 5, 5])
    expect([context.has('a', 2), context.has('a', 3)]).toEqual([true, false])

    context.merge(knowing(['a', 3, 4], ['b', 1, 1]))

    expect(context.toJSON()).toEqual({ a: [[1, 5]], b: [[1, 1]] })
    expect(context.next('a')).toBe(6)
    expect(context.includes(knowing(['a', 2, 6]))).toBe(true)
    expect(context.includes(knowing(['b', 2, 2]))).toBe(false)
  })

  it('encodes equal contexts to the same bytes, and decodes them again', () => {
    const one = knowing(['b', 1, 3], ['a', 1, 2], ['a', 7, 1_000])
    const other = knowing(['a', 7, 1_000], ['a', 2, 2], ['a', 1, 1], ['b', 1, 3])
    const bytes = encode(CausalContext.codec, one)

    expect(encode(CausalContext.codec, other)).toEqual(bytes)
    expect(decode(CausalContext.codec, bytes).toJSON()).toEqual({
      a: [
        [1, 2],
        [7, 1_000],
      ],
      b: [[1, 3]],
    })
  })

  it.each([
    ['replicas out of order', [2, 1, 98, 2, 1, 0, 1, 97, 2, 1, 0], 'out of order'],
    ['a replica without changes', [1, 1, 97, 0], 'half a range'],
    ['a range without an end', [1, 1, 97, 1, 1], 'half a range'],
    ['a range that starts at change number 0', [1, 1, 97, 2, 0, 1], 'touch'],
    ['adjacent ranges that are not joined', [1, 1, 97, 4, 1, 0, 1, 0], 'touch'],
  ])('throws when decoding malformed bytes: %s', (_, bytes, reason) => {
    expect(() => decode(CausalContext.codec, Uint8Array.from(bytes))).toThrow(reason)
  })
})
