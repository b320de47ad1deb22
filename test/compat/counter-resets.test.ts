import { readFileSync } from 'node:fs'
import { encodeState, formatDigest, mergeState } from '@troupe/crdt'
import { expect, it } from 'vitest'
import {
  decodeFact,
  type EncodedFact,
  encodeFact,
} from '../../packages/replicator/src/wire/facts.ts'
import { counterMapOf, mapWithResets } from './counter-resets.ts'

const { state, digest, crashed } = JSON.parse(
  readFileSync(new URL('fixtures/counter-resets-0.13.0.json', import.meta.url), 'utf8'),
) as { state: string; digest: string; crashed: EncodedFact }
const CONTENT = { taken: -7, applied: 2, pending: 3, plain: 5 }

it('a PNCounterMap encodes running totals and resets as release 0.13.0 does', () => {
  expect(Buffer.from(encodeState(mapWithResets())).toString('hex')).toBe(state)
})

it('a PNCounterMap of release 0.13.0 opens with its resets, and keeps its counts through pruning', () => {
  const map = counterMapOf('new')
  mergeState(map, Buffer.from(state, 'hex'))
  expect([map.toJSON(), formatDigest(map.digest)]).toEqual([CONTENT, digest])

  for (const gone of ['a', 'b']) map.prune(gone, 'new')
  for (const gone of ['gone', 'a', 'b']) map.forget(gone)
  expect(map.toJSON()).toEqual(CONTENT)
  expect(Buffer.from(encodeState(map)).toString()).not.toMatch(/gone|removed/)
})

it('the replicator encodes and decodes the fact of a crash as release 0.13.0 does', () => {
  expect(encodeFact({ kind: 'Crashed', at: 2 }, 7)).toEqual(crashed)
  expect(decodeFact(crashed, 7)).toEqual({ kind: 'Crashed', at: 2 })
})
