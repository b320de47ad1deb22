import { describe, expect, it } from 'vitest'
import {
  boolean,
  ByteReader,
  ByteWriter,
  bytes,
  type Codec,
  decode,
  encode,
  list,
  literal,
  map,
  oneOf,
  optional,
  record,
  string,
  uint,
  union,
  WireError,
} from './index.ts'

describe('ByteReader', () => {
  it('skip() advances past a length-prefixed byte string and returns its length', () => {
    const writer = new ByteWriter()
    writer.bytes(Uint8Array.of(1, 2, 3))
    writer.uint(7)
    const reader = new ByteReader(writer.finish())

    expect(reader.skip()).toBe(3)
    expect(reader.position).toBe(4)
    expect(reader.uint()).toBe(7)
  })

  it('skipIf() advances only when the next bytes match the expected bytes', () => {
    const reader = new ByteReader(Uint8Array.of(1, 2, 3))

    expect(reader.skipIf(Uint8Array.of(1, 2, 4))).toBe(false)
    expect(reader.skipIf(Uint8Array.of(1, 2, 3, 4))).toBe(false)
    expect(reader.skipIf(Uint8Array.of(1, 2))).toBe(true)
    expect(reader.uint()).toBe(3)
  })
})

describe('the number and string codecs', () => {
  it.each([
    0,
    1,
    127,
    128,
    16_383,
    16_384,
    2 ** 31 - 1,
    2 ** 31,
    2 ** 32,
    2 ** 49,
    Number.MAX_SAFE_INTEGER,
  ])('round-trip the unsigned integer %d', (value) => {
    expect(decode(uint(), encode(uint(), value))).toBe(value)
  })

  it.each([-1, 0.5, Number.NaN, Infinity, 2 ** 53])(
    'throw WireError when encoding %d as an unsigned integer',
    (value) => {
      expect(() => encode(uint(), value)).toThrow(WireError)
    },
  )

  it.each([0, -1, 1, -64, 64, 2 ** 52 - 1, -(2 ** 52) + 1])(
    'round-trip the signed integer %d',
    (value) => {
      const writer = new ByteWriter()
      writer.int(value)

      expect(new ByteReader(writer.finish()).int()).toBe(value)
    },
  )

  it.each([
    '',
    'a',
    'grüße',
    'é'.repeat(40),
    'é'.repeat(100),
    'x'.repeat(300),
    '\ufeffmark',
    '𝒳\u0000',
  ])('round-trip the string %j', (text) => {
    const codec = string({ maxBytes: 1_000 })

    expect(decode(codec, encode(codec, text))).toBe(text)
  })

  it('throw WireError when encoding a lone surrogate', () => {
    expect(() => encode(string({ maxBytes: 10 }), '\ud800')).toThrow(WireError)
  })

  it('throw WireError when decoding a varint that is longer than necessary', () => {
    expect(() => new ByteReader(Uint8Array.of(0x80, 0x00)).uint()).toThrow(WireError)
  })

  it('throw WireError when decoding a varint that exceeds 2^53 - 1 or is not terminated', () => {
    const tooLarge = Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f)

    expect(() => new ByteReader(tooLarge).uint()).toThrow(WireError)
    expect(() => new ByteReader(new Uint8Array(100).fill(0xff)).uint()).toThrow(WireError)
  })

  it('throw WireError when a length prefix exceeds the remaining bytes', () => {
    const lying = Uint8Array.of(0xff, 0xff, 0xff, 0x7f, 1, 2, 3)

    expect(() => new ByteReader(lying).view()).toThrow(WireError)
    expect(() => new ByteReader(lying).skip()).toThrow(WireError)
    expect(() => new ByteReader(lying).string(2 ** 40)).toThrow(WireError)
    expect(() => new ByteReader(lying).raw(8)).toThrow(WireError)
  })

  it('enforce maxBytes when both encoding and decoding', () => {
    const long = string({ maxBytes: 100 })

    expect(() => encode(string({ maxBytes: 2 }), 'abc')).toThrow(WireError)
    expect(() => encode(string({ maxBytes: 3 }), 'éé')).toThrow(WireError)
    expect(() => decode(string({ maxBytes: 2 }), encode(long, 'abc'))).toThrow(WireError)
    expect(() => encode(bytes({ maxBytes: 2 }), new Uint8Array(3))).toThrow(WireError)
    expect(encode(string({ maxBytes: 3 }), 'abc')).toHaveLength(4)
  })
})

type Message =
  | { readonly type: 'Put'; readonly key: string; readonly counts: readonly number[] }
  | { readonly type: 'Forget'; readonly all: boolean; readonly why: 'Old' | 'Full' }

const messageCodec: Codec<Message> = union<Message>({
  Put: record({
    type: literal('Put'),
    key: string({ maxBytes: 10 }),
    counts: list(uint(), { max: 3 }),
  }),
  Forget: record({ type: literal('Forget'), all: boolean(), why: oneOf(['Old', 'Full']) }),
})

describe('composite codecs', () => {
  it.each<Message>([
    { type: 'Put', key: 'a', counts: [1, 2, 300] },
    { type: 'Forget', all: true, why: 'Full' },
  ])('round-trip the union variant $type', (message) => {
    expect(decode(messageCodec, encode(messageCodec, message))).toEqual(message)
  })

  it('throw WireError for an unknown variant, too many list items, or trailing bytes', () => {
    const put = encode(messageCodec, { type: 'Put', key: 'a', counts: [] })

    expect(() => decode(messageCodec, Uint8Array.of(2))).toThrow(WireError)
    expect(() => encode(messageCodec, { type: 'Put', key: 'a', counts: [1, 2, 3, 4] })).toThrow(
      WireError,
    )
    expect(() => decode(messageCodec, Uint8Array.of(0, 1, 97, 4, 0, 0, 0, 0))).toThrow(WireError)
    expect(() => decode(messageCodec, Uint8Array.of(...put, 0))).toThrow(WireError)
  })

  it('throw WireError when decoding a map with a duplicate key', () => {
    const codec = map(uint(), boolean(), { max: 5 })

    expect(decode(codec, Uint8Array.of(2, 1, 0, 2, 1))).toEqual(
      new Map([
        [1, false],
        [2, true],
      ]),
    )
    expect(() => decode(codec, Uint8Array.of(2, 1, 0, 1, 1))).toThrow(WireError)
  })

  it('distinguish undefined from 0 in an optional value', () => {
    const codec = optional(uint())

    expect(decode(codec, encode(codec, undefined))).toBeUndefined()
    expect(decode(codec, encode(codec, 0))).toBe(0)
  })

  it('leave no stray bytes in the next encoded value after an encode call has failed midway', () => {
    expect(() => encode(list(uint(), { max: 2 }), [1, -1])).toThrow(WireError)

    expect(encode(uint(), 7)).toEqual(Uint8Array.of(7))
  })
})

it('the string codec decodes each of 20,000 strings correctly, regardless of the strings cached from earlier reads', () => {
  const codec = string({ maxBytes: 1_000 })
  // More strings of one length than the reader shares. The characters of 'Ã©' equal the UTF-8 bytes of 'é'.
  const texts = Array.from({ length: 20_000 }, (_, i) => `id-${10_000 + i}`).concat('', 'Ã©', 'é')

  const read = [...texts, ...texts].map((text) => decode(codec, encode(codec, text)))

  expect(read.join()).toBe([...texts, ...texts].join())
})
