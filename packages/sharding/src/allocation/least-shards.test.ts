import { describe, expect, it } from 'vitest'
import { leastLoaded, leastShards } from './least-shards.ts'
import type { ShardHost } from './shard-allocation.ts'

const rebalance = (hosts: readonly ShardHost[]) => leastShards().rebalance(hosts)

const hostsWith = (counts: Record<string, number>, versions: Record<string, string> = {}) => {
  let next = 0
  return Object.entries(counts).map(([name, count]): ShardHost & { shards: number[] } => ({
    node: { address: name, uid: name },
    appVersion: versions[name] ?? '1.0.0',
    shards: Array.from({ length: count }, () => next++),
  }))
}

describe('leastLoaded', () => {
  it('returns the node with the fewest shards', () => {
    expect(leastLoaded(hostsWith({ a: 2, b: 1, c: 3 }))?.node.address).toBe('b')
  })

  it('returns the first node when all have equally many shards', () => {
    expect(leastLoaded(hostsWith({ a: 1, b: 1, c: 1 }))?.node.address).toBe('a')
  })

  it('prefers a node with the newest appVersion, even if an older node has fewer shards', () => {
    const hosts = hostsWith({ a: 2, b: 9, c: 8 }, { b: '1.10.0', c: '1.10.0', a: '1.9.0' })

    expect(leastLoaded(hosts)?.node.address).toBe('c')
  })

  it('returns undefined when there are no nodes', () => {
    expect(leastLoaded([])).toBeUndefined()
  })
})

describe('leastShards().rebalance', () => {
  it.each([
    [{}, 0],
    [{ a: 5 }, 0],
    [{ a: 5, b: 5 }, 0],
    [{ a: 6, b: 5 }, 0],
    [{ a: 7, b: 5 }, 1],
    [{ a: 34, b: 33, c: 33 }, 0],
    [{ a: 100, b: 0, c: 0 }, 66],
    [{ a: 12, b: 0, c: 0 }, 8],
    [{ a: 1, b: 1, c: 0 }, 0],
    [{ a: 2, b: 2, c: 0 }, 1],
  ])(
    'moves only as many shards as needed for an even distribution (shards per node: %j, moves: %i)',
    (counts, moves) => {
      expect(rebalance(hostsWith(counts))).toHaveLength(moves)
    },
  )

  it('takes shards from the node with the most shards first (akka #29543, #32928)', () => {
    const hosts = hostsWith({ a: 6, b: 9, c: 0 })

    const [first, second] = rebalance(hosts)
    expect(hosts[1]?.shards).toEqual(expect.arrayContaining([first, second]))
  })

  it('balances the nodes to within one shard when applied repeatedly, ten moves at a time', () => {
    const hosts = hostsWith({ a: 100, b: 3, c: 0, d: 0 })
    let rounds = 0
    for (;;) {
      const moves = rebalance(hosts).slice(0, 10)
      if (moves.length === 0) break
      for (const shard of moves) {
        for (const { shards } of hosts) {
          const at = shards.indexOf(shard)
          if (at >= 0) shards.splice(at, 1)
        }
        hosts.find((host) => host === leastLoaded(hosts))?.shards.push(shard)
      }
      expect(++rounds).toBeLessThan(20)
    }

    const sizes = hosts.map(({ shards }) => shards.length)
    expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1)
  })
})

it('leastShards allocates to the only node with a newer appVersion about 25% more than an even share of the shards', () => {
  const hosts = hostsWith({ a: 10, b: 10, c: 10, d: 10, e: 10, f: 10, g: 10 }, { g: '2.0.0' })
  for (let shard = 70; shard < 100; shard++) {
    const chosen = leastShards({ shards: 100 }).allocate(shard, hosts)
    hosts.find((host) => host === chosen)?.shards.push(shard)
  }
  expect(hosts.map(({ shards }) => shards.length)).toEqual([14, 14, 14, 14, 13, 13, 18])
})
