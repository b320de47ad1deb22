import { expect, it } from 'vitest'
import { SubscriptionClaims } from './subscription-claims.ts'

it.each([
  [10, 20, ['a']],
  [20, 10, ['b']],
  [10, 10, ['a']],
])(
  'SubscriptionClaims resolves two claims to one subscription: if node a claims at time %i and node b at time %i, node %s loses',
  (atA, atB, expected) => {
    const [a, b, ended] = [new SubscriptionClaims('a'), new SubscriptionClaims('b'), [] as string[]]
    const ofA = a.claim('x', atA, () => ended.push('a'))
    const ofB = b.claim('x', atB, () => ended.push('b'))
    for (let i = 0; i < 2; i++) {
      a.onRemoteClaim('b', ofB)
      b.onRemoteClaim('a', ofA)
    }
    expect(ended).toEqual(expected)
    expect(a.ownClaims.length + b.ownClaims.length).toBe(1)
  },
)

it("SubscriptionClaims lets a node cancel another node's subscription that it knows of, even if the canceling node's clock is behind", () => {
  const [a, b, ended] = [new SubscriptionClaims('a'), new SubscriptionClaims('b'), [] as string[]]
  const now = Date.UTC(2030, 0)
  a.onRemoteClaim(
    'b',
    b.claim('x', now, () => ended.push('b')),
  )
  b.onRemoteClaim('a', a.claim('x', now - 5_000))
  expect([ended, a.ownClaims, b.ownClaims]).toEqual([['b'], [], []])
})
