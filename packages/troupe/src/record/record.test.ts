import { expect, it } from 'vitest'
import { dataIn, encodeRecord } from './record.ts'

it('encodeRecord writes the `data` field right after the format version, where the SQL views expect it', () => {
  const { bytes } = encodeRecord({ state: '1', forgotten: 2, data: { era: 'e' } }, 1)
  expect(Buffer.from(bytes).toString()).toBe(
    '{"troupe":2,"data":{"era":"e"},"forgotten":2,"state":1}',
  )
})

it.each(['a', 'é', '€', '😀'])(
  'encodeRecord encodes a large state as UTF-8 (character: %s)',
  (letter) => {
    const state = JSON.stringify(letter.repeat(5_000))
    const { bytes } = encodeRecord({ state, running: 'ü' }, 1)
    expect(Buffer.from(bytes).toString()).toBe(`{"troupe":1,"running":"ü","state":${state}}`)
  },
)

it.each([undefined, { era: 'e', streams: [['a"}é', 0, 1, 2]], erasing: 'd/}\\' }] as const)(
  'dataIn returns the correct `data` field or undefined for any truncation of a record (data: %j)',
  (data) => {
    const { bytes } = encodeRecord({ state: '{"data":{}}', sessions: [], data }, 1)
    const read = Array.from(bytes, (_, i) =>
      dataIn({ bytes: bytes.subarray(0, i + 1), version: 1 }),
    )

    expect(read.at(-1)).toEqual({ data })
    for (const each of read) expect(each ?? { data }).toEqual({ data })
  },
)
