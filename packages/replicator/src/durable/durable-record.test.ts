import { ByteWriter } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import { decodeHeader, decodeRecord, encodeHeader, encodeRecord } from './durable-record.ts'

const text = (value: string): Uint8Array => new TextEncoder().encode(value)

describe('the record format of durable keys', () => {
  it('round-trips a header and a deletion record through encoding and decoding', () => {
    const header = { replica: 'uid-1', aliveAt: 1_750_000_000_000 }
    const deletion = { type: 'Deletion', name: 'prices', deletedAt: 1_750_000_000_000 } as const

    expect(decodeHeader(encodeHeader(header))).toEqual(header)
    const noted = {
      ...header,
      writer: 'x',
      ages: [{ kind: 'Used', name: 'a "b" é', ageMs: 7 }],
    } as const
    expect(decodeHeader(encodeHeader(noted))).toEqual(noted)
    expect(decodeRecord(encodeRecord(deletion))).toEqual(deletion)
  })

  it('decodes a version 1 header, and a version 1 deletion record with deletedAt 0', () => {
    const deletion = new ByteWriter(64)
    deletion.byte(3)
    deletion.string('prices')

    expect(decodeHeader(text('troupe replicated data 1 1750000000000 uid-1'))).toEqual({
      replica: 'uid-1',
      aliveAt: 1_750_000_000_000,
    })
    expect(decodeRecord(deletion.finish())).toEqual({
      type: 'Deletion',
      name: 'prices',
      deletedAt: 0,
    })
  })

  it.each(['troupe replicated data 3 1750000000000 uid-1', 'something else', ''])(
    'decodeHeader returns undefined for a header with a later version or an unknown format: %j',
    (header) => expect(decodeHeader(text(header))).toBeUndefined(),
  )
})
