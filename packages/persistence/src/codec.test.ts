import { describe, expect, it } from 'vitest'
import { jsonCodec, type JsonCodecOptions } from './codec.ts'

describe('states of older releases', () => {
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
  ])('are brought up to date from version %i', (version, text) => {
    const ada = { name: { first: 'Ada', last: 'Lovelace' } }
    expect(stateCodec.decode(written(text, version))).toEqual(ada)
    expect(stateCodec.encode(ada).version).toBe(3)
  })

  it('and of newer ones are refused', () => {
    expect(() => stateCodec.decode(written('{}', 4))).toThrow('run a newer release')
  })
})

describe('a release that writes an older version', () => {
  interface Seat {
    readonly customer: string
    readonly channel?: string
  }
  const before = jsonCodec<Seat>()
  const upcasters = [(older: Seat) => ({ channel: 'web', ...older })]

  it('is understood by the release before, and reads its own values as they were', () => {
    const codec = jsonCodec<Seat>({ upcasters, writes: 1 })
    const stored = codec.encode({ customer: 'ann', channel: 'till' })

    expect(before.decode(stored)).toMatchObject({ customer: 'ann' })
    expect(codec.decode(stored)).toEqual({ customer: 'ann', channel: 'till' })
    expect(codec.decode(before.encode({ customer: 'bob' }))).toEqual({
      customer: 'bob',
      channel: 'web',
    })
  })

  it('reads what the release after it writes, so that this one can be rolled back too', () => {
    const after = jsonCodec<Seat>({ upcasters }).encode({ customer: 'ann', channel: 'till' })

    expect(after.version).toBe(2)
    expect(jsonCodec<Seat>({ upcasters, writes: 1 }).decode(after).channel).toBe('till')
  })

  it('refuses a value that would be another one when it is read again', () => {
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

  it('refuses a ref, and says what to store instead', () => {
    const waiting = { seats: ['a1'], replyTo: { tell: () => {} } }

    expect(() => jsonCodec().encode(waiting)).toThrow(
      /^value\.replyTo is a ref.*store an entity id/,
    )
  })

  it('may say how a value of another shape was written', () => {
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

  it.each([0, 3, 1.5])('cannot write version %d, of which it knows nothing', (writes) => {
    expect(() => jsonCodec<Seat>({ upcasters, writes })).toThrow('from 1 to 2')
  })
})

describe('JSON', () => {
  const circle: Record<string, unknown> = {}
  circle['itself'] = circle

  it.each([
    ['a map', { a: [new Map()] }, 'value.a[0] is a Map'],
    ['a date', { at: new Date(0) }, 'value.at is a Date'],
    ['infinity', [Infinity], 'value[0] is Infinity'],
    ['a function', { f: () => 1 }, 'value.f is of type function'],
    ['a circle', circle, 'contains itself'],
  ])('refuses %s instead of changing it silently', (_, value, sentence) => {
    expect(() => jsonCodec<unknown>().encode(value)).toThrow(sentence)
  })
})
