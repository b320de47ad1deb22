import { describe, expect, it } from 'vitest'
import { StatsRound, withoutOwner } from './metrics.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const c = { address: 'c:1', uid: 'C' }

describe('StatsRound', () => {
  it('is complete only when all nodes have replied, and until then reports `entities: undefined` for a node that has not replied', () => {
    const round = new StatsRound([a, b], [b, c])
    expect(round.nodes).toEqual([a, b, c])
    round.answered(a, { entities: new Map([[1, 10]]), waiting: new Map() })
    round.answered(c, { entities: new Map(), waiting: new Map([[2, 500]]) })

    expect(round.isComplete).toBe(false)
    expect(round.stats.waiting).toEqual(new Map([[2, 500]]))
    expect(round.stats.nodes).toEqual([
      { node: a, entities: new Map([[1, 10]]) },
      { node: b, entities: undefined },
    ])
    round.answered(b, { entities: new Map(), waiting: new Map() })
    expect(round.isComplete).toBe(true)
  })
})

describe('withoutOwner', () => {
  it('returns the shards that no node reports hosting, among those that are in use or have waiting messages', () => {
    const nodes = [
      { node: a, entities: new Map([[1, 0]]) },
      { node: b, entities: undefined },
    ]

    const waiting = new Map([
      [5, 900],
      [12, 900],
    ])

    expect(withoutOwner([12, 2, 1], { nodes, waiting })).toEqual([2, 5, 12])
  })
})
