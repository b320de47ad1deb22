import { describe, expect, it } from 'vitest'
import type { Member } from '../membership/member.ts'
import { RemovalMargin } from './removal-margin.ts'

const MARGIN = 20_000
const [a, b] = ['a', 'b'].map((uid): Member => ({
  node: { address: `${uid}:1`, uid },
  status: 'Up',
  roles: [],
  upNumber: 1,
  isReplaced: false,
})) as [Member, Member]

describe('RemovalMargin.marginEndsAt', () => {
  it('returns the removal time plus the margin if the member had been unreachable for at least the margin when removed', () => {
    const margin = new RemovalMargin(MARGIN)
    margin.onMembersChanged([a, b], [b], 1_000)
    margin.onMembersChanged([a, b], [b], 9_000)

    expect(margin.marginEndsAt(b.node, 1_000 + MARGIN)).toBe(1_000 + 2 * MARGIN)
    expect(margin.marginEndsAt(b.node, 50_000)).toBe(50_000 + MARGIN)
    expect(margin.marginEndsAt(a.node, 1_000)).toBe(1_000 + MARGIN)
  })

  it('returns twice the margin after the member became unreachable if the member was removed sooner than one margin', () => {
    const margin = new RemovalMargin(MARGIN)
    margin.onMembersChanged([a, b], [b], 0)
    margin.onMembersChanged([a, b], [], 14_000)
    margin.onMembersChanged([a, b], [b], 16_000)
    margin.onMembersChanged([a], [], 16_050)

    expect(margin.marginEndsAt(b.node, 16_100)).toBe(16_000 + 2 * MARGIN)
  })

  it('returns the removal time if the margin is 0', () => {
    const margin = new RemovalMargin(0)
    margin.onMembersChanged([a, b], [b], 1_000)

    expect(margin.marginEndsAt(b.node, 1_000)).toBe(1_000)
  })
})
