import type { Member } from '@troupe/cluster'
import { GCounterKey, GSetKey, writeAll, writeMajority } from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'
import { COMPLETE, memberOf, Node, Nodes } from './machines.ts'
import { OVERLAYS, play, WORKLOADS } from './overlays.ts'

describe.each(OVERLAYS)('replication over the topology $name', (overlay) => {
  it.each(WORKLOADS)(
    'converges without sending any element more often than necessary (workload: $name)',
    { tags: 'long' },
    (workload) => {
      const { written, sent, remembered, areEqual: isSame } = play(overlay, workload, 4)

      expect(isSame).toBe(true)
      expect(sent).toBe(written * overlay.optimum)
      expect(remembered).toBeLessThan(4)
    },
  )
})

describe('replication over four nodes connected in a line', () => {
  const place = ({ node }: Member): number => node.address.charCodeAt(0)
  const line = { areNeighbours: (a: Member, b: Member) => Math.abs(place(a) - place(b)) === 1 }
  const Views = GCounterKey.create('views')

  it('forwards updates and deletions from neighbor to neighbor', async () => {
    await using cluster = await replicatedCluster({ nodes: 4, replicator: line })
    const [a, , , d] = cluster.nodes
    void dataOf(a).update(Views, (views) => views.increment())
    await cluster.clock.advance('50ms')
    expect(dataOf(d as typeof a).read(Views)?.value).toBe(1)
    expect(dataOf(a).metrics.deltasSent).toBe(1)
    void dataOf(d as typeof a).delete(Views)
    await cluster.clock.advance('50ms')

    expect(dataOf(a).read(Views)).toBeUndefined()
  })

  it('forwards a new change through a node that has not finished its initial sync', () => {
    const nodes = new Nodes('abcd', line)
    const [a, b, c] = nodes.all as [Node, Node, Node]
    const fresh = new Node('b', line)
    fresh.replicator.membersChanged(nodes.all.map((node) => memberOf(node)))
    for (const { address } of [a, c]) {
      fresh.replicator.receive(address, COMPLETE)
    }
    a.put('apple', 1)
    a.flush()
    for (const { to, message } of a.sent) {
      if (to === b.address) fresh.replicator.receive(a.address, message)
    }
    fresh.flush()

    expect(fresh.replicator.members.awaitedPeers).toHaveLength(1)
    expect(fresh.types()).toContain('Delta to c')
  })

  it('completes a majority write within 100 ms although the writer has only one neighbor', async () => {
    await using cluster = await replicatedCluster({ nodes: 4, replicator: line })
    const [a] = cluster.nodes
    const before = cluster.clock.now
    const written = dataOf(a).update(Views, (views) => views.increment(), {
      consistency: writeMajority({ timeoutMs: 5_000 }),
    })

    expect(await cluster.run(written)).toMatchObject({ type: 'UpdateSuccess' })
    expect(cluster.clock.now - before).toBeLessThan(100)
  })

  it('completes a writeAll update that takes several messages', async () => {
    await using cluster = await replicatedCluster({ nodes: 4, replicator: line })
    const Names = GSetKey.create<string>('names')
    const written = dataOf(cluster.nodes[0]).update(
      Names,
      (names) => {
        for (let i = 0; i < 200; i++) names.add(`${i} `.padEnd(1_000, 'x'))
      },
      { consistency: writeAll({ timeoutMs: 5_000 }) },
    )

    expect(await cluster.run(written)).toMatchObject({ type: 'UpdateSuccess' })
  })

  it('reaches the last node through anti-entropy repair when a node in the middle has crashed', async () => {
    await using cluster = await replicatedCluster({
      nodes: 4,
      replicator: line,
      settings: { stableAfterMs: 3_600_000 },
    })
    const [a, b, , d] = cluster.nodes
    b.crash()
    void dataOf(a).update(Views, (views) => views.increment())
    await cluster.clock.advance('1s')
    await cluster.clock.until(() => dataOf(d as typeof a).read(Views)?.value === 1, '30s')

    expect(areEqual(cluster)).toBe(true)
  })
})
