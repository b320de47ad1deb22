import { readFileSync } from 'node:fs'
import { decode, encode, string } from '@troupe/crdt/wire'
import { expect, it } from 'vitest'
import { backlogProtocol } from '../../packages/cluster/src/singleton/messages.ts'
import { decodeHeader } from '../../packages/replicator/src/durable/durable-record.ts'
import { decodeFact } from '../../packages/replicator/src/wire/facts.ts'
import { BACKLOG, COPY } from './handover.ts'

const { frames, header } = JSON.parse(
  readFileSync(new URL('fixtures/handover-0.6.1.json', import.meta.url), 'utf8'),
) as { frames: string[]; header: string }

it('the singleton handover protocol encodes and decodes the same frames as release 0.6.1', () => {
  const codec = backlogProtocol.codec(string({ maxBytes: 100 }) as never)
  expect(frames.map((frame) => decode(codec, Buffer.from(frame, 'hex')))).toEqual(BACKLOG)
  expect(BACKLOG.map((each) => Buffer.from(encode(codec, each)).toString('hex'))).toEqual(frames)
})

it('the replicator decodes the `ages` field of a durable record header written by release 0.6.1', () => {
  const ages = decodeHeader(Buffer.from(header, 'hex'))?.ages ?? []
  expect(ages.map((age) => decodeFact(age, 5))).toEqual([COPY])
})
