import { expect, it } from 'vitest'
import { Expiry } from '../housekeeping/expiry.ts'
import { type EncodedFact, encodeFact, type Fact, decodeFact } from './facts.ts'

const copy = { writer: 'a', survivors: ['b'], departed: ['a'], active: [] }
const at = 70

it.each<[EncodedFact['kind'], string, Fact]>([
  ['Running', '', { kind: 'Running', at }],
  ['Used', 'cart', { kind: 'Used', name: 'cart', at }],
  ['Used', '', { kind: 'AllUsed', at }],
  ['Used', 'sharding||grants|["stock"]', { kind: 'Grants', names: ['stock'], at }],
  ['Used', 'sharding||grants|true', { kind: 'Grants', names: true, at }],
  ['Outlived', 'a', { kind: 'Outlived', name: 'a', at }],
  ['Outlived', '', { kind: 'OutlivedEarlierRelease', at }],
  ['Retired', '["a","b"]', { kind: 'Retired', replica: 'a', heir: 'b', at }],
  ['Expires', '{"s*":5}', { kind: 'Expires', afterMs: { 's*': 5 }, at }],
  ['Copy', JSON.stringify(copy), { kind: 'Copy', copy, at }],
])(
  'decodeFact and encodeFact convert a housekeeping Fact from and to its serialized form, Age (kind %s, name %j)',
  (kind, name, fact) => {
    const age = { kind, name, ageMs: 30 }

    expect(decodeFact(age, 100)).toEqual(fact)
    expect(encodeFact(fact, 100)).toEqual(age)
  },
)

it('encodeFact serializes a Grants fact as the use of a key that never expires', () => {
  const { name } = encodeFact({ kind: 'Grants', names: ['stock'], at }, at)

  expect(new Expiry({ '*': 5 }, () => undefined).idleTimeoutMs(name)).toBe(Infinity)
})

it("decodeFact and encodeFact preserve unknown fields that a later release has added to a store's description (a Copy fact)", () => {
  const age: EncodedFact = { kind: 'Copy', name: JSON.stringify({ ...copy, later: 1 }), ageMs: 0 }

  expect(encodeFact(decodeFact(age, 0), 0)).toEqual(age)
})
