import { expect, it } from 'vitest'
import { dataIn, encodeRecord } from './record.ts'

it('writes `data` first, where the SQL views look for it, whatever the order of the fields', () => {
  const { bytes } = encodeRecord({ state: '1', forgotten: 2, data: { era: 'e' } }, 1)
  expect(Buffer.from(bytes).toString()).toBe(
    '{"troupe":2,"data":{"era":"e"},"forgotten":2,"state":1}',
  )
})

it.each(['a', 'é', '€', '😀'])('writes a large state of %s in UTF-8', (letter) => {
  const state = JSON.stringify(letter.repeat(5_000))
  const { bytes } = encodeRecord({ state, running: 'ü' }, 1)
  expect(Buffer.from(bytes).toString()).toBe(`{"troupe":1,"running":"ü","state":${state}}`)
})

it.each([undefined, { era: 'e', streams: [['a"}é', 0, 1, 2]], erasing: 'd/}\\' }] as const)(
  'reads the summary %j from the start of a record, or says that the start is too short',
  (data) => {
    const { bytes } = encodeRecord({ state: '{"data":{}}', sessions: [], data }, 1)
    const read = Array.from(bytes, (_, i) =>
      dataIn({ bytes: bytes.subarray(0, i + 1), version: 1 }),
    )

    expect(read.at(-1)).toEqual({ data })
    for (const each of read) expect(each ?? { data }).toEqual({ data })
  },
)
