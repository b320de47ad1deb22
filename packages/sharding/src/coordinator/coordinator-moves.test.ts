import { describe, expect, it } from 'vitest'
import { a, b, c, proxy, hostsOf, Script, withNodes } from './coordinator.test-support.ts'
import { firstEpochOf } from './stored-homes.ts'

/** Shard 3 on a; b and the proxy are there too. */
function beforeMove(): Script {
  const script = withNodes(a)
  script.do(script.coordinator.onHomeRequest(a, 3)).do(script.coordinator.onHomeRequest(a, 4))
  script.registered(b).registered(proxy, { isHosting: false })
  script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
  void script.said
  return script
}

describe('a shard handoff in the coordinator', () => {
  it('waits for all regions to drain and the old owner to stop, then stores and announces the new owner', () => {
    const script = beforeMove()

    script.do(script.coordinator.rebalance(0))
    expect(script.said).toEqual(['A BeginHandOff 3', 'B BeginHandOff 3', 'P BeginHandOff 3'])

    script.do(script.coordinator.onHomeRequest(proxy, 3))
    script.drained(a, 3).drained(b, 3)
    expect(script.said).toEqual([])

    script.drained(proxy, 3)
    expect(script.said).toEqual(['A HandOff 3'])

    const before = script.epochOf(3)
    script.do(script.coordinator.onShardStopped(a, 3, before))
    expect(script.said).toEqual(['store 3 B', 'B HostShard 3', 'A Home 3 B', 'P Home 3 B'])
    expect(script.epochOf(3)).toBeGreaterThan(before)
  })

  it('is not started by a rebalance while another handoff is running or a node is unreachable', () => {
    const script = beforeMove()
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b], { unreachable: [b] }), 0))
    expect(script.do(script.coordinator.rebalance(0)).said).toEqual([])

    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
    expect(script.do(script.coordinator.rebalance(0)).said).toHaveLength(3)
    expect(script.do(script.coordinator.rebalance(0)).said).toEqual([])
  })

  it("resends BeginHandOff to a region that has not replied, and proceeds without that region's reply after a timeout", () => {
    const script = beforeMove()
    script.do(script.coordinator.rebalance(0))
    script.drained(a, 3).drained(b, 3)
    void script.said

    expect(script.do(script.coordinator.tick(1_000)).said).toEqual(['P BeginHandOff 3'])
    expect(script.do(script.coordinator.tick(5_001)).said).toEqual([
      'log shard handoff continues without unresponsive nodes; their in-flight messages may be reordered. Check the listed nodes',
      'A HandOff 3',
    ])
    expect(script.do(script.coordinator.tick(6_000)).said).toEqual(['A HandOff 3'])
  })

  it('logs only one line when the handoffs of several shards time out waiting for the same regions', () => {
    const script = beforeMove()
    script.do(script.coordinator.onRegionLeaving(a, 0))
    void script.said

    expect(script.do(script.coordinator.tick(5_001)).said).toEqual([
      'log shard handoff continues without unresponsive nodes; their in-flight messages may be reordered. Check the listed nodes',
      'A HandOff 3',
      'A HandOff 4',
    ])
  })

  it('stops waiting for a region whose node is removed', () => {
    const script = beforeMove()
    script.do(script.coordinator.rebalance(0))
    script.drained(a, 3).drained(b, 3)
    void script.said

    expect(script.do(script.coordinator.onNodeRemoved(proxy, 0, 0)).said).toContain('A HandOff 3')
  })

  it('also waits for a region that registers after the handoff has begun', () => {
    const script = beforeMove()
    script.do(script.coordinator.rebalance(0))
    script.registered(c, { isHosting: false })
    for (const node of [a, b, proxy]) script.drained(node, 3)

    expect(script.said).not.toContain('A HandOff 3')
    expect(script.drained(c, 3).said).toEqual(['A HandOff 3'])
  })

  it("ignores a late Drained message from the shard's previous epoch", () => {
    const script = beforeMove()
    script.do(script.coordinator.rebalance(0))
    const before = script.epochOf(3)
    for (const node of [a, b, proxy]) script.drained(node, 3)
    script.do(script.coordinator.onShardStopped(a, 3, before))
    script.do(script.coordinator.onRegionLeaving(b, 0))
    script.drained(a, 3).drained(b, 3)
    void script.said

    script.do(script.coordinator.onDrained(proxy, 3, before))
    expect(script.said).toEqual([])
    expect(script.drained(proxy, 3).said).toEqual(['B HandOff 3'])
  })

  it('is followed by a new allocation once all regions have registered, if the shard stopped before they had', () => {
    const stored = new Map([[1, { home: { node: b, epoch: 7 }, epoch: 7 }]])
    const script = new Script({ stored, term: 2 })
    script.do(script.coordinator.onHostsChanged(hostsOf([a]), 0)).registered(b, { isLeaving: true })
    script.do(script.coordinator.onShardStopped(b, 1, 7))
    void script.said

    // Nobody asks for it: they all believe that it is where it was.
    expect(script.registered(a).said).toContain('store 1 A')
  })

  it('ignores a ShardStopped message with an old epoch or from a node that is not the owner', () => {
    const script = beforeMove()
    script.do(script.coordinator.rebalance(0))
    void script.said

    expect(script.do(script.coordinator.onShardStopped(a, 3, script.epochOf(3) - 1)).said).toEqual(
      [],
    )
    expect(script.do(script.coordinator.onShardStopped(b, 3, script.epochOf(3))).said).toEqual([])
  })

  it('moves all shards of a leaving node to the remaining host', () => {
    const script = beforeMove()
    script.do(script.coordinator.onRegionLeaving(a, 0))
    for (const shard of [3, 4]) {
      for (const node of [a, b, proxy]) script.drained(node, shard)
      script.do(script.coordinator.onShardStopped(a, shard, script.epochOf(shard)))
    }

    expect([...script.coordinator.homes.values()].map(({ node }) => node)).toEqual([b, b])
  })

  it('is not needed if the chosen owner starts leaving before it is sent HostShard: the shard is allocated to another node', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    script.do(script.coordinator.onHomeRequest(b, 3)).do(script.coordinator.onRegionLeaving(a, 0))
    expect(script.said).toEqual(['store 3 A', 'A LeavingAck'])

    expect(script.written().said).toEqual(['store 3 B'])
    expect(script.written().said).toEqual(['B HostShard 3', 'A Home 3 B'])
  })

  it('is canceled with NobodyTakesOver when all hosting nodes are leaving', () => {
    const script = beforeMove()
    script.do(script.coordinator.onRegionLeaving(a, 0))
    void script.said

    expect(script.do(script.coordinator.onRegionLeaving(b, 0)).said).toEqual([
      'B LeavingAck',
      'A NobodyTakesOver',
      'B NobodyTakesOver',
    ])
  })
})

describe('a shard whose node was removed', () => {
  it('is not reallocated until the removal margin has passed', () => {
    const script = beforeMove()
    const effects = script.coordinator.onNodeRemoved(a, 20_000, 0)
    script.do(script.coordinator.onHomeRequest(b, 3)).do(script.coordinator.tick(19_999))

    expect(effects).toEqual([
      {
        type: 'Log',
        phrase:
          'shards of a removed node are reallocated after the removal margin; their messages are buffered until then',
        fields: { node: 'a:1', shards: 2 },
        until: 20_000,
      },
    ])
    expect(script.said).toEqual([])
    expect(script.do(script.coordinator.tick(20_000)).said).toEqual([
      'store 3 B',
      'B HostShard 3',
      'P Home 3 B',
      'store 4 nowhere',
    ])
  })

  it("is reallocated at once when a new process starts at that node's address", () => {
    const script = beforeMove()
    script.do(script.coordinator.onNodeRemoved(a, 20_000, 0))
    script
      .do(script.coordinator.onHomeRequest(b, 3))
      .do(script.coordinator.onNodeReplaced(c, 5_000))
    expect(script.said).not.toContain('B HostShard 3')

    script.do(script.coordinator.onNodeReplaced({ address: a.address, uid: 'next' }, 5_000))

    expect(script.said).toContain('B HostShard 3')
  })

  it('is reallocated at once if the removal margin is zero', () => {
    const script = beforeMove()
    script.do(script.coordinator.onHomeRequest(b, 7))
    script.do(script.coordinator.onNodeRemoved(a, 0, 0)).do(script.coordinator.onHomeRequest(b, 3))

    expect(script.said).toContain('B HostShard 3')
  })

  it("is not reallocated before the removal margin even if the node's report of hosting the shard was not stored yet", () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    script.registered(a, { hosted: [[3, firstEpochOf(9)]] })
    script
      .do(script.coordinator.onNodeRemoved(a, 20_000, 0))
      .do(script.coordinator.onHomeRequest(b, 3))
    script.do(script.coordinator.tick(19_999))
    expect(script.said.filter((word) => word.startsWith('store'))).toEqual(['store 3 A'])

    expect(script.do(script.coordinator.tick(20_000)).said).toEqual(['store 3 B'])
  })

  it('is reallocated at once if the node had not yet been told to host it', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    script.do(script.coordinator.onHomeRequest(b, 3))
    script.do(script.coordinator.onNodeRemoved(a, 20_000, 0))

    expect(script.said).toEqual(['store 3 A', 'store 3 B'])
    expect(script.written().said).toEqual(['B HostShard 3'])
  })

  it('is stored as unallocated after the removal margin if no region has requested it, and is allocated on demand', () => {
    const script = beforeMove()
    script.do(script.coordinator.onNodeRemoved(a, 20_000, 0))
    void script.said

    const shards = script.do(script.coordinator.tick(20_000), 20_000).said
    expect(shards).toEqual(['store 3 nowhere', 'store 4 nowhere'])
    expect(script.do(script.coordinator.onHomeRequest(b, 3)).said).toContain('B HostShard 3')
  })

  it('causes no log entry about waiting if the removal margin is zero', () => {
    const left = withNodes(a, b)
    const replaced = beforeMove()

    expect(left.do(left.coordinator.onNodeRemoved(a, 20_000, 0)).said).toEqual([])
    const said = replaced.do(replaced.coordinator.onNodeRemoved(a, 0, 0)).said
    expect(said.filter((word) => word.startsWith('log'))).toEqual([])
  })

  it('is not announced as hosted on the removed node when the store acknowledges that outdated allocation late', () => {
    const script = withNodes(a, b)
    script.holdsWrites = true
    script.do(script.coordinator.onHomeRequest(b, 3))
    const [first] = script.stored
    script.do(script.coordinator.onNodeRemoved(a, 20_000, 0))
    void script.said

    expect(script.do(script.coordinator.onHomeStored(3, first?.home, 0)).said).toEqual([])
  })
})

describe('a StopShards request to the coordinator', () => {
  const stop = (script: Script, epoch = 0): readonly string[] => {
    const order = { type: 'StopShards', request: 1, shards: [3, 9], epoch } as const
    return script.do(script.coordinator.stopShards(b, order, 0)).said
  }

  it('stops the shard through a handoff, and leaves it unallocated until a region requests it', () => {
    const script = beforeMove()
    const epoch = script.epochOf(3)
    expect(stop(script)).toEqual([
      'A BeginHandOff 3',
      'B BeginHandOff 3',
      'P BeginHandOff 3',
      'B StoppingShards 3',
    ])
    expect(stop(script, epoch)).toEqual(['B StoppingShards 3'])
    for (const node of [a, b, proxy]) script.drained(node, 3)
    expect(script.do(script.coordinator.onShardStopped(a, 3, epoch)).said).toEqual([
      'A HandOff 3',
      'store 3 nowhere',
    ])
    expect(stop(script, epoch)).toEqual(['B StoppingShards '])

    expect(script.do(script.coordinator.onHomeRequest(b, 3)).said).toContain('B HostShard 3')
    expect(stop(script, epoch)).toEqual(['B StoppingShards '])
  })

  it('is followed by a new allocation at once if a region requested the shard while it was stopping', () => {
    const script = beforeMove()
    stop(script)
    script.do(script.coordinator.onHomeRequest(b, 3))
    for (const node of [a, b, proxy]) script.drained(node, 3)
    void script.said

    expect(script.do(script.coordinator.onShardStopped(a, 3, script.epochOf(3))).said[0]).toBe(
      'store 3 B',
    )
  })

  it('reports the shard of a removed node as still stopping until the removal margin has passed', () => {
    const script = beforeMove()
    const epoch = script.epochOf(3)
    script.do(script.coordinator.onNodeRemoved(a, 20_000, 0))
    void script.said
    expect(stop(script, epoch)).toEqual(['B StoppingShards 3'])

    script.do(script.coordinator.tick(20_000))
    void script.said

    expect(stop(script, epoch)).toEqual(['B StoppingShards '])
  })

  it('gets no reply until all regions have registered', () => {
    const script = new Script()
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0)).registered(b)
    void script.said

    expect(stop(script)).toEqual([])
  })
})

describe('a shard that its owner stops without a handoff', () => {
  it('is reallocated with a higher epoch', () => {
    const script = beforeMove()
    const before = script.epochOf(3)
    script.do(script.coordinator.onShardStopped(a, 3, before))

    expect(script.said[0]).toBe('store 3 B')
    expect(script.epochOf(3)).toBeGreaterThan(before)
  })
})

describe('a coordinator with hostsAll', () => {
  it('allocates all shards without a request, and reallocates those of a removed node after the removal margin', () => {
    const script = new Script({ hostsAll: true })
    script.do(script.coordinator.onHostsChanged(hostsOf([a, b]), 0))
    script.registered(a).registered(b)
    expect(script.coordinator.homes.size).toBe(10)

    script.do(script.coordinator.onHostsChanged(hostsOf([a]), 1_000), 1_000)
    script.do(script.coordinator.onNodeRemoved(b, 2_000, 1_000), 1_000)
    expect(script.coordinator.homes.size).toBe(5)
    script.do(script.coordinator.tick(2_000), 2_000)

    expect([...script.coordinator.homes.values()].every(({ node }) => node === a)).toBe(true)
    expect(script.coordinator.homes.size).toBe(10)
  })
})
