import { expect, it } from 'vitest'
import { type Age, ageOf, type Fact, factOf } from './ages.ts'
import { Expiry } from './expiry.ts'

const copy = { writer: 'a', survivors: ['b'], departed: ['a'], active: [] }
const at = 70

it.each<[Age['kind'], string, Fact]>([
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
  'factOf and ageOf convert a housekeeping Fact from and to its serialized form, Age (kind %s, name %j)',
  (kind, name, fact) => {
    const age = { kind, name, ageMs: 30 }

    expect(factOf(age, 100)).toEqual(fact)
    expect(ageOf(fact, 100)).toEqual(age)
  },
)

it('ageOf serializes a Grants fact as the use of a key that never expires, so that nodes on an earlier release ignore it', () => {
  const { name } = ageOf({ kind: 'Grants', names: ['stock'], at }, at)

  expect(new Expiry({ '*': 5 }, () => undefined).afterMs(name)).toBe(Infinity)
})

it("factOf and ageOf preserve unknown fields that a later release has added to a store's description (a Copy fact)", () => {
  const age: Age = { kind: 'Copy', name: JSON.stringify({ ...copy, later: 1 }), ageMs: 0 }

  expect(ageOf(factOf(age, 0), 0)).toEqual(age)
})
