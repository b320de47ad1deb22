import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { concatChunks, jsonCodec, payloadsOf } from './message-codec.ts'

describe('jsonCodec', () => {
  it('round-trips plain data', () => {
    const codec = jsonCodec<unknown>()

    for (const message of [null, 0, 'ä€😀', [1, [2]], { a: { b: true } }]) {
      expect(codec.decode(codec.encode(message))).toEqual(message)
    }
  })

  it('encodes class instances as their public fields or their toJSON result', () => {
    class Price {
      readonly #cents = 250
      toJSON() {
        return { cents: this.#cents }
      }
    }
    class Order {
      readonly item = 'tea'
      readonly price = new Price()
    }
    const codec = jsonCodec<unknown>()

    expect(codec.decode(codec.encode([new Order()]))).toStrictEqual([
      { item: 'tea', price: { cents: 250 } },
    ])
  })

  it('rejects class instances that would lose data in JSON', () => {
    class Hidden {
      readonly #cents = 250
      get cents() {
        return this.#cents
      }
    }
    class Order {
      readonly placedAt = new Date(0)
    }
    class Prices extends Map {
      readonly currency = 'EUR'
    }
    class Ratio {
      toJSON() {
        return Number.NaN
      }
    }
    const encode = (message: unknown) => jsonCodec().encode(message)

    expect(() => encode(new Hidden())).toThrow('message is a Hidden')
    expect(() => encode(new Order())).toThrow('message.placedAt is a Date')
    expect(() => encode(new Prices())).toThrow('message is a Prices')
    expect(() => encode(new Ratio())).toThrow('message is NaN')
    expect(() => encode(Buffer.of(1))).toThrow('message is a Buffer')
    expect(() => encode(Object.assign(new Error('no'), { code: 1 }))).toThrow('message is a Error')
  })

  it('rejects values that JSON cannot represent, and bytes that are not valid UTF-8', () => {
    const codec = jsonCodec<unknown>()

    expect(() => codec.encode(undefined)).toThrow('message is of type undefined')
    expect(() => codec.encode(() => 1)).toThrow('message is of type function')
    expect(() => codec.encode({ a: [new Map()] })).toThrow('message.a[0] is a Map')
    expect(() => codec.decode(Uint8Array.of(0xff))).toThrow()
  })
})

describe('payloadsOf', () => {
  const chunking = { bytesMax: 4, codec: jsonCodec<string>() }

  it.each([
    ['', 1],
    ['ab', 1],
    ['abc', 2],
    ['abcdef', 2],
    ['abcdefg', 3],
  ])('splits the message %j into %i parts of at most 4 bytes', (message, count) => {
    const payloads = payloadsOf(message, chunking)

    expect(payloads.length).toBe(count)
    if (count === 1) expect(payloads).toEqual([{ type: 'Whole', message }])
    else {
      const parts = payloads.flatMap((each) => (each.type === 'Chunk' ? [each] : []))
      expect(parts.map(({ index }) => index)).toEqual(parts.map((_, i) => i))
      expect(parts.map(({ isLast }) => isLast)).toEqual(parts.map((_, i) => i === count - 1))
      expect(Math.max(...parts.map(({ bytes }) => bytes.length))).toBeLessThanOrEqual(4)
      expect(chunking.codec.decode(concatChunks(parts.map(({ bytes }) => bytes)))).toBe(message)
    }
  })

  it('throws if the codec returns a string', () => {
    const text = { bytesMax: 4, codec: { encode: JSON.stringify, decode: JSON.parse } as never }

    expect(() => payloadsOf('a', text)).toThrow('the codec did not return bytes')
    expect(() => payloadsOf('abc', text)).toThrow('the codec did not return bytes')
  })

  it('accepts an ArrayBuffer from the codec, even an empty one, and throws for a DataView or a plain object', () => {
    const partsOf = (encoded: unknown) =>
      payloadsOf('m', { bytesMax: 4, codec: { encode: () => encoded } as never })

    expect(partsOf(new ArrayBuffer(0))).toEqual([{ type: 'Whole', message: 'm' }])
    for (const buffer of [new ArrayBuffer(9), runInNewContext('new ArrayBuffer(9)')])
      expect(partsOf(buffer)).toHaveLength(3)
    for (const encoded of [{ bytes: Buffer.of(1), version: 1 }, new DataView(new ArrayBuffer(9))])
      expect(() => partsOf(encoded)).toThrow('the codec did not return bytes')
  })

  it('copies the encoded bytes, so that the codec can reuse its buffer', () => {
    const buffer = Buffer.of(1, 2, 3, 4, 5)
    const codec = { encode: () => buffer, decode: () => '' }
    const payloads = payloadsOf('x', { bytesMax: 4, codec })

    buffer.fill(0)

    expect(payloads[0]).toMatchObject({ bytes: Uint8Array.of(1, 2, 3, 4) })
  })
})
