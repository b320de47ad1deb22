import { describe, expect, it } from 'vitest'
import { consistentHashing } from './consistent-hashing.ts'
import type { ShardHost } from './shard-allocation.ts'

const SHARDS = Array.from({ length: 1_000 }, (_, shard) => shard)

const hostsNamed = (names: string) =>
  names.split('').map((name): ShardHost => ({
    node: { address: `10.0.0.${name.charCodeAt(0)}:2551`, uid: name },
    appVersion: '1.0.0',
    shards: [],
  }))

const homes = (names: string) =>
  SHARDS.map((shard) => consistentHashing().allocate(shard, hostsNamed(names))?.node.uid)

describe('consistentHashing', () => {
  it('gives each of four nodes about a quarter of the shards', () => {
    const found = homes('abcd')

    for (const name of 'abcd') {
      const { length } = found.filter((home) => home === name)
      expect(length).toBeGreaterThan(200)
      expect(length).toBeLessThan(300)
    }
  })

  it('moves shards only to the new node when a node is added', () => {
    const before = homes('abc')
    const after = homes('abcd')

    expect(after.every((home, shard) => home === before[shard] || home === 'd')).toBe(true)
  })

  it('rebalances exactly the shards that are not on the node to which they hash', () => {
    const hosts = hostsNamed('abc').map((host) => ({
      ...host,
      shards: host.node.uid === 'b' ? SHARDS : [],
    }))
    const found = homes('abc')
    const right = SHARDS.filter((shard) => found[shard] === 'b')

    const moving = consistentHashing().rebalance(hosts)

    expect(new Set([...moving, ...right]).size).toBe(SHARDS.length)
    expect(moving).toHaveLength(SHARDS.length - right.length)
  })
})
