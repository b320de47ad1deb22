import { expect, it } from 'vitest'
import { ClaimTable } from './claim-table.ts'

it.each([
  [10, 20, ['a']],
  [20, 10, ['b']],
  [10, 10, ['a']],
])(
  'ClaimTable resolves two claims to one subscription: if node a claims at time %i and node b at time %i, node %s loses',
  (atA, atB, expected) => {
    const [a, b, ended] = [new ClaimTable('a'), new ClaimTable('b'), [] as string[]]
    const ofA = a.claim('x', atA, () => ended.push('a'))
    const ofB = b.claim('x', atB, () => ended.push('b'))
    for (let i = 0; i < 2; i++) {
      a.claimedBy('b', ofB)
      b.claimedBy('a', ofA)
    }
    expect(ended).toEqual(expected)
    expect(a.held.length + b.held.length).toBe(1)
  },
)

it("ClaimTable lets a node cancel another node's subscription that it knows of, even if the canceling node's clock is behind", () => {
  const [a, b, ended] = [new ClaimTable('a'), new ClaimTable('b'), [] as string[]]
  const now = Date.UTC(2030, 0)
  a.claimedBy(
    'b',
    b.claim('x', now, () => ended.push('b')),
  )
  b.claimedBy('a', a.claim('x', now - 5_000))
  expect([ended, a.held, b.held]).toEqual([['b'], [], []])
})
