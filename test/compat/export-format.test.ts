import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { Decoder, Encoder } from '../../packages/troupe/src/store/transfer/format.ts'
import { FIXTURES } from './sets.ts'

it.each(['store.jsonl', 'large.jsonl.gz'])(
  'decoding and re-encoding a store export in format 1 reproduces the fixture byte for byte: %s',
  (name) => {
    const stored = readFileSync(join(FIXTURES, 'export-1', name))
    const file = name.endsWith('.gz') ? gunzipSync(stored) : stored
    const { createdAt } = JSON.parse(file.toString('utf8', 0, file.indexOf('\n')))
    const chunks: Buffer[] = []
    const encoder = new Encoder((bytes) => chunks.push(Buffer.from(bytes)), createdAt)
    const decoder = new Decoder((item) => encoder.add(item))
    decoder.push(file)
    decoder.finish()
    encoder.finish()
    expect(Buffer.concat(chunks).equals(file)).toBe(true)
  },
)
