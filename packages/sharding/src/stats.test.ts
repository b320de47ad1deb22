import { describe, expect, it } from 'vitest'
import { StatsRound, findUnownedShards } from './metrics.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const c = { address: 'c:1', uid: 'C' }

describe('StatsRound', () => {
  it('is complete only when all nodes have replied, and until then reports `entities: undefined` for a node that has not replied', () => {
    const round = new StatsRound([a, b], [b, c])
    expect(round.nodesToQuery).toEqual([a, b, c])
    round.addReply(a, { entities: new Map([[1, 10]]), waiting: new Map() })
    round.addReply(c, { entities: new Map(), waiting: new Map([[2, 500]]) })

    expect(round.isComplete).toBe(false)
    expect(round.stats.waiting).toEqual(new Map([[2, 500]]))
    expect(round.stats.nodes).toEqual([
      { node: a, entities: new Map([[1, 10]]) },
      { node: b, entities: undefined },
    ])
    round.addReply(b, { entities: new Map(), waiting: new Map() })
    expect(round.isComplete).toBe(true)
  })
})

describe('findUnownedShards', () => {
  it('returns the shards that no node reports hosting, among those that are in use or have waiting messages', () => {
    const nodes = [
      { node: a, entities: new Map([[1, 0]]) },
      { node: b, entities: undefined },
    ]

    const waiting = new Map([
      [5, 900],
      [12, 900],
    ])

    expect(findUnownedShards([12, 2, 1], { nodes, waiting })).toEqual([2, 5, 12])
  })
})
