import { readFileSync } from 'node:fs'
import { decode, encode, string } from '@troupe/crdt/wire'
import { expect, it } from 'vitest'
import { backlogProtocol } from '../../packages/cluster/src/singleton/messages.ts'
import { decodeHeader } from '../../packages/replicator/src/durable/durable-record.ts'
import { factOf } from '../../packages/replicator/src/housekeeping/ages.ts'
import { BACKLOG, COPY } from './handover.ts'

const { frames, header } = JSON.parse(
  readFileSync(new URL('fixtures/handover-0.6.1.json', import.meta.url), 'utf8'),
) as { frames: string[]; header: string }

it("reads and writes the frames of a singleton's backlog as 0.6.1 does", () => {
  const codec = backlogProtocol.codec(string({ maxBytes: 100 }) as never)
  expect(frames.map((frame) => decode(codec, Buffer.from(frame, 'hex')))).toEqual(BACKLOG)
  expect(BACKLOG.map((each) => Buffer.from(encode(codec, each)).toString('hex'))).toEqual(frames)
})

it('reads every field of a stored copy of 0.6.1', () => {
  const ages = decodeHeader(Buffer.from(header, 'hex'))?.ages ?? []
  expect(ages.map((age) => factOf(age, 5))).toEqual([COPY])
})
