import { describe, expect, it } from 'vitest'
import {
  decodeChanges,
  decodeEvictedRecord,
  encodeChanges,
  encodeEvictedRecord,
  type EvictedChange,
} from './evicted-record.ts'

/** Nodes of two releases share the record during a deploy, so never regenerate this text. */
const FORMAT_1 =
  '{"format":1,"pages":[{"node":"a:1#uid","changes":"AgAFaXRlbXMBBkxXV01hcAIBAgEBAwEEY2FydOgH"}]}'
const CHANGES: readonly EvictedChange[] = [
  {
    type: 'Delta',
    name: 'items',
    mayCreate: true,
    valueType: 'LWWMap',
    state: Uint8Array.of(1, 2),
    layout: Uint8Array.of(3),
  },
  { type: 'Deletion', name: 'cart', deletedAt: 1_000 },
]

describe('the record of evicted writes', () => {
  it('reads and writes format 1', () => {
    const pages = decodeEvictedRecord(FORMAT_1)

    expect(pages.map(({ node, changes }) => [node, decodeChanges(changes)])).toEqual([
      ['a:1#uid', CHANGES],
    ])
    expect(encodeEvictedRecord([{ node: 'a:1#uid', changes: encodeChanges(CHANGES) }])).toBe(
      FORMAT_1,
    )
  })

  it.each(['', 'null', '{"format":2,"pages":[]}', '{"format":1}', '{"format":1,"pages":[null]}'])(
    'takes %j for a page of an unknown node, which the members discard',
    (text) => expect(decodeEvictedRecord(text)).toEqual([{ node: 'unknown#', changes: '' }]),
  )
})
