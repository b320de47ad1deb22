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

describe('a removed member has certainly stopped', () => {
  it('after the margin, when it was silent for as long before', () => {
    const margin = new RemovalMargin(MARGIN)
    margin.viewed([a, b], [b], 1_000)
    margin.viewed([a, b], [b], 9_000)

    expect(margin.stoppedAt(b.node, 1_000 + MARGIN)).toBe(1_000 + 2 * MARGIN)
    expect(margin.stoppedAt(b.node, 50_000)).toBe(50_000 + MARGIN)
    expect(margin.stoppedAt(a.node, 1_000)).toBe(1_000 + MARGIN)
  })

  it('later, when it has only just fallen silent: it has to find out first that it is cut off', () => {
    const margin = new RemovalMargin(MARGIN)
    margin.viewed([a, b], [b], 0)
    margin.viewed([a, b], [], 14_000)
    margin.viewed([a, b], [b], 16_000)
    margin.viewed([a], [], 16_050)

    expect(margin.stoppedAt(b.node, 16_100)).toBe(16_000 + 2 * MARGIN)
  })

  it('at once, when nobody ever decides for a side of a split', () => {
    const margin = new RemovalMargin(0)
    margin.viewed([a, b], [b], 1_000)

    expect(margin.stoppedAt(b.node, 1_000)).toBe(1_000)
  })
})
