import { ByteWriter } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import { decodeHeader, decodeRecord, encodeHeader, encodeRecord } from './durable-record.ts'

const text = (value: string): Uint8Array => new TextEncoder().encode(value)

describe('the file of durable keys', () => {
  it('says who wrote it and when, and of a deleted key when it was deleted', () => {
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

  it('of version 1 is read: it does not know when a key was deleted', () => {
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
    'is refused when a later version or somebody else wrote it: %j',
    (header) => expect(decodeHeader(text(header))).toBeUndefined(),
  )
})
