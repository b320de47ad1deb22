import { hashOf, type ShardId } from '../shard-id.ts'
import type { ShardAllocation, ShardHost } from './shard-allocation.ts'

/**
 * Allocates shards by hashing their number with the nodes' addresses. If two types use it with the same shard count and
 * role, entities with equal ids share a node, such as an order and its customer. When a node joins or leaves, only its
 * own shards move. The distribution is approximately even, and improves with more shards.
 *
 * Uses rendezvous hashing (Thaler and Ravishankar, 1998), which needs no ring: the node with the highest hash wins.
 */
export function consistentHashing(): ShardAllocation {
  return {
    allocate: (shard, hosts) => bestHost(shard, withHashSeeds(hosts)),
    rebalance: (hosts) => {
      const seeded = withHashSeeds(hosts)
      return hosts.flatMap((host) => host.shards.filter((id) => bestHost(id, seeded) !== host))
    },
  }
}

type SeededHosts = readonly { readonly host: ShardHost; readonly seed: number }[]

function withHashSeeds(hosts: readonly ShardHost[]): SeededHosts {
  return hosts.map((host) => ({ host, seed: hashOf(host.node.address) }))
}

function bestHost(shard: ShardId, hosts: SeededHosts): ShardHost | undefined {
  let best: ShardHost | undefined
  let highest = -1
  for (const { host, seed } of hosts) {
    const draw = mixBits(seed ^ mixBits(shard + 1))
    if (draw > highest) {
      highest = draw
      best = host
    }
  }
  return best
}

/** Applies MurmurHash3's finalizer, so that each input bit flips about half the output bits. */
function mixBits(number: number): number {
  let hash = number
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
