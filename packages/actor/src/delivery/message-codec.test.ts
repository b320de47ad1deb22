import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { joined, jsonCodec, payloadsOf } from './message-codec.ts'

describe('the JSON codec', () => {
  it('brings plain data back as it was', () => {
    const codec = jsonCodec<unknown>()

    for (const message of [null, 0, 'ä€😀', [1, [2]], { a: { b: true } }]) {
      expect(codec.decode(codec.encode(message))).toEqual(message)
    }
  })

  it('keeps the data of class instances', () => {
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

  it('refuses instances that would lose their content', () => {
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

  it('names the codec if it returns text for a message that needs parts', () => {
    const text = { bytesMax: 4, codec: { encode: JSON.stringify, decode: JSON.parse } as never }

    expect(payloadsOf('ab', text)).toEqual([{ type: 'Whole', message: 'ab' }])
    expect(() => payloadsOf('abc', text)).toThrow('the codec did not return bytes')
  })

  it('is never cut into no parts, whatever the codec returns', () => {
    const partsOf = (encoded: unknown) =>
      payloadsOf('m', { bytesMax: 4, codec: { encode: () => encoded } as never })

    expect(partsOf(new ArrayBuffer(0))).toEqual([{ type: 'Whole', message: 'm' }])
    for (const buffer of [new ArrayBuffer(9), runInNewContext('new ArrayBuffer(9)')])
      expect(partsOf(buffer)).toHaveLength(3)
    for (const encoded of [{ bytes: Buffer.of(1), version: 1 }, new DataView(new ArrayBuffer(9))])
      expect(() => partsOf(encoded)).toThrow('the codec did not return bytes')
  })

  it('is not harmed by a codec that uses its buffer again', () => {
    const buffer = Buffer.of(1, 2, 3, 4, 5)
    const codec = { encode: () => buffer, decode: () => '' }
    const payloads = payloadsOf('x', { bytesMax: 4, codec })

    buffer.fill(0)

    expect(payloads[0]).toMatchObject({ bytes: Uint8Array.of(1, 2, 3, 4) })
  })
})
