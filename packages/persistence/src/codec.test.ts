import { describe, expect, it } from 'vitest'
import { jsonCodec, type JsonCodecOptions } from './codec.ts'

describe('jsonCodec with upcasters', () => {
  interface Named {
    readonly name: { readonly first: string; readonly last: string }
  }
  const upcasters = [
    (older: { name: string }) => ({ names: older.name.split(' ') }),
    (older: { names: string[] }) => ({ name: { first: older.names[0], last: older.names[1] } }),
  ]
  const stateCodec = jsonCodec<Named>({ upcasters })
  const written = (text: string, version: number) => ({
    bytes: new TextEncoder().encode(text),
    version,
  })

  it.each([
    [1, '{"name":"Ada Lovelace"}'],
    [2, '{"names":["Ada","Lovelace"]}'],
    [3, '{"name":{"first":"Ada","last":"Lovelace"}}'],
  ])('decodes a state of version %i into the current shape', (version, text) => {
    const ada = { name: { first: 'Ada', last: 'Lovelace' } }
    expect(stateCodec.decode(written(text, version))).toEqual(ada)
    expect(stateCodec.encode(ada).version).toBe(3)
  })

  it('throws on a state of a newer version than it supports', () => {
    expect(() => stateCodec.decode(written('{}', 4))).toThrow('run a newer release')
  })
})

describe('jsonCodec options and errors', () => {
  interface Seat {
    readonly customer: string
    readonly channel?: string
  }
  const before = jsonCodec<Seat>()
  const upcasters = [(older: Seat) => ({ channel: 'web', ...older })]

  it('with `writes: 1`, encodes values that both the previous release and the current release can decode', () => {
    const codec = jsonCodec<Seat>({ upcasters, writes: 1 })
    const stored = codec.encode({ customer: 'ann', channel: 'till' })

    expect(before.decode(stored)).toMatchObject({ customer: 'ann' })
    expect(codec.decode(stored)).toEqual({ customer: 'ann', channel: 'till' })
    expect(codec.decode(before.encode({ customer: 'bob' }))).toEqual({
      customer: 'bob',
      channel: 'web',
    })
  })

  it('with `writes: 1`, still decodes a version 2 value, so that a release that writes version 2 can be rolled back', () => {
    const after = jsonCodec<Seat>({ upcasters }).encode({ customer: 'ann', channel: 'till' })

    expect(after.version).toBe(2)
    expect(jsonCodec<Seat>({ upcasters, writes: 1 }).decode(after).channel).toBe('till')
  })

  it('with `writes: 1`, refuses to encode a value that would come back changed after decoding and upcasting', () => {
    const forgetful = [(older: Seat) => ({ ...older, channel: 'web' })]
    const codec = jsonCodec<Seat>({ upcasters: forgetful, writes: 1 })

    expect(codec.encode({ customer: 'ann', channel: 'web' }).version).toBe(1)
    expect(() => codec.encode({ customer: 'ann', channel: 'till' })).toThrow(
      expect.objectContaining({
        code: 'NOT_ENCODABLE',
        message: expect.stringContaining('value.channel would change'),
      }),
    )
  })

  it('refuses to encode an actor ref, and suggests storing an entity id instead', () => {
    const waiting = { seats: ['a1'], replyTo: { tell: () => {} } }

    expect(() => jsonCodec().encode(waiting)).toThrow(
      /^value\.replyTo is a ref.*store an entity id/,
    )
  })

  it('with `writes: 1`, stores the result of `downcast`, and throws if upcasting that result does not restore the value', () => {
    const options: JsonCodecOptions<{ readonly names: readonly string[] }> = {
      upcasters: [(older: { name: string }) => ({ names: older.name.split(' ') })],
      downcast: ({ names }) => ({ name: names.join(' ') }),
    }
    const codec = jsonCodec({ ...options, writes: 1 })
    const ada = codec.encode({ names: ['Ada', 'Lovelace'] })

    expect(jsonCodec<unknown>().decode(ada)).toEqual({ name: 'Ada Lovelace' })
    expect(codec.decode(ada)).toEqual({ names: ['Ada', 'Lovelace'] })
    expect(() => codec.encode({ names: ['Ada Lovelace'] })).toThrow('value.names[0]')
    expect(
      jsonCodec<unknown>({ upcasters: [(older) => older] }).decode(
        jsonCodec(options).encode({ names: ['Ada'] }),
      ),
    ).toEqual({ names: ['Ada'] })
  })

  it.each([0, 3, 1.5])('throws if `writes` is not a known version: %d', (writes) => {
    expect(() => jsonCodec<Seat>({ upcasters, writes })).toThrow('from 1 to 2')
  })
})

describe('jsonCodec encode()', () => {
  const circle: Record<string, unknown> = {}
  circle['itself'] = circle

  it.each([
    ['a map', { a: [new Map()] }, 'value.a[0] is a Map'],
    ['a date', { at: new Date(0) }, 'value.at is a Date'],
    ['infinity', [Infinity], 'value[0] is Infinity'],
    ['a function', { f: () => 1 }, 'value.f is of type function'],
    ['a circular reference', circle, 'contains itself'],
  ])('throws on a value that JSON cannot represent: %s', (_, value, sentence) => {
    expect(() => jsonCodec<unknown>().encode(value)).toThrow(sentence)
  })
})
