import { type Crdt, encodeState, formatDigest, mergeState } from '@troupe/crdt'
import { describe, expect, it } from 'vitest'
import { counterMapOf, mapWithResets, resetAndWriter, resettableOf } from './counter-resets.ts'
import { unpack } from './fixture.ts'
import { setsOf } from './sets.ts'

const CONTENT = { taken: -7, applied: 2, pending: 3, plain: 5 }
const hexOf = (value: Crdt): string => encodeState(value).toHex()

describe.each(setsOf('counter-resets'))('counters recorded by release %s', (release) => {
  it('running totals and resets are encoded as in that release', () => {
    const { map, counters } = unpack(release, 'counter-resets').expected
    expect([mapWithResets(), ...resetAndWriter()].map(hexOf)).toEqual([map, ...counters])
  })

  it('a PNCounterMap opens with its resets, and keeps its counts through pruning', () => {
    const { expected } = unpack(release, 'counter-resets')
    const map = counterMapOf('new')
    mergeState(map, Uint8Array.fromHex(expected.map))
    expect([map.toJSON(), formatDigest(map.digest)]).toEqual([CONTENT, expected.digest])

    for (const gone of ['a', 'b']) map.prune(gone, 'new')
    for (const gone of ['gone', 'a', 'b']) map.forget(gone)
    expect(map.toJSON()).toEqual(CONTENT)
    expect(Buffer.from(encodeState(map)).toString()).not.toMatch(/gone|removed/)
  })

  it('the reset of a ResettableCounter takes only the count that it has seen from a concurrent write', () => {
    const [reset, write] = unpack(release, 'counter-resets').expected.counters
    const counter = resettableOf('new')
    mergeState(counter, Uint8Array.fromHex(write))
    expect(counter.value).toBe(1_003)
    mergeState(counter, Uint8Array.fromHex(reset))
    expect(counter.value).toBe(3)
  })
})
