import { describe, expect, it } from 'vitest'
import { joined, jsonCodec, payloadsOf } from './message-codec.ts'

describe('the JSON codec', () => {
  it('brings plain data back as it was', () => {
    const codec = jsonCodec<unknown>()

    for (const message of [null, 0, 'ä€😀', [1, [2]], { a: { b: true } }]) {
      expect(codec.decode(codec.encode(message))).toEqual(message)
    }
  })

  it('refuses what JSON has no text for, and bytes that are no text', () => {
    const codec = jsonCodec<unknown>()

    expect(() => codec.encode(undefined)).toThrow('message is of type undefined')
    expect(() => codec.encode(() => 1)).toThrow('message is of type function')
    expect(() => codec.encode({ a: [new Map()] })).toThrow('message.a[0] is a Map')
    expect(() => codec.decode(Uint8Array.of(0xff))).toThrow()
  })
})

describe('a message', () => {
  const chunking = { bytesMax: 4, codec: jsonCodec<string>() }

  it.each([
    ['', 1],
    ['ab', 1],
    ['abc', 2],
    ['abcdef', 2],
    ['abcdefg', 3],
  ])('%j has %i parts of at most 4 bytes', (message, count) => {
    const payloads = payloadsOf(message, chunking)

    expect(payloads.length).toBe(count)
    if (count === 1) expect(payloads).toEqual([{ type: 'Whole', message }])
    else {
      const parts = payloads.flatMap((each) => (each.type === 'Chunk' ? [each] : []))
      expect(parts.map(({ index }) => index)).toEqual(parts.map((_, i) => i))
      expect(parts.map(({ isLast }) => isLast)).toEqual(parts.map((_, i) => i === count - 1))
      expect(Math.max(...parts.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(4)
      expect(chunking.codec.decode(joined(parts.map(({ bytes }) => bytes)))).toBe(message)
    }
  })

  it('is not harmed by a codec that uses its buffer again', () => {
    const buffer = Buffer.of(1, 2, 3, 4, 5)
    const codec = { encode: () => buffer, decode: () => '' }
    const payloads = payloadsOf('x', { bytesMax: 4, codec })

    buffer.fill(0)

    expect(payloads[0]).toMatchObject({ bytes: Uint8Array.of(1, 2, 3, 4) })
  })
})
