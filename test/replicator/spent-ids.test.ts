import { encodeState, mergeState, type ORSet } from '@troupe/crdt'
import { ORSetKey } from '@troupe/replicator'
import { replicatorOf } from '@troupe/replicator/spi'
import { MemoryStore } from '@troupe/testkit/spi'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const [Room, Banned] = [ORSetKey.create<string>('room'), ORSetKey.create<string>('banned')]
const PRUNING = { pruneAfterMs: 30_000 }

const hasId = (node: SimulatedNode, id: string) =>
  new TextDecoder()
    .decode(replicatorOf(dataOf(node)).table.encodeForMeasuring(Room.name))
    .includes(id)

async function restart(cluster: TestCluster, node: SimulatedNode): Promise<void> {
  await node.stop()
  await node.start()
  await cluster.clock.until(() => dataOf(node).isComplete)
}

/** Node c adds a guest and a lasting ban, and is replaced. Returns its former id. */
async function writeAndLeave(cluster: TestCluster): Promise<string> {
  const data = dataOf(cluster.nodes[2])
  await cluster.run(data.update(Room, (room) => room.add('ann')))
  await cluster.run(data.update(Banned, (banned) => banned.add('bob')))
  await restart(cluster, cluster.nodes[2])
  return data.self
}

const removeGuest = (cluster: TestCluster) =>
  cluster.run(dataOf(cluster.nodes[1]).update(Room, (room) => room.remove('ann')))

it("an ORSet forgets a departed replica's id once pruneAfterMs has passed since the last element added by that replica was removed", async () => {
  await using cluster = await replicatedCluster({ replicator: PRUNING })
  const id = await writeAndLeave(cluster)
  await cluster.clock.advance('2m')
  expect(cluster.nodes.map((node) => hasId(node, id))).toEqual([true, true, true])

  await removeGuest(cluster)
  await cluster.clock.advance('29s')
  expect(cluster.nodes.map((node) => hasId(node, id))).toEqual([true, true, true])
  await cluster.clock.advance('31s')

  expect(cluster.nodes.map((node) => hasId(node, id))).toEqual([false, false, false])
  expect(dataOf(cluster.nodes[2]).read(Banned)?.toJSON()).toEqual(['bob'])
  expect(areEqual(cluster)).toBe(true)
})

it.each(['is durable', 'was durable'])(
  "a returning node's old store does not resurrect a removed ORSet element that a departed replica had added (the key %s)",
  { tags: 'long' },
  async (kind) => {
    let keys = ['room']
    await using cluster = await replicatedCluster({
      nodes: 4,
      replicator: ({ disk }) => ({ ...PRUNING, durable: { keys, store: new MemoryStore(disk) } }),
    })
    const [a, b, c, d] = cluster.nodes as unknown as SimulatedNode[]
    await writeAndLeave(cluster)
    await d!.stop()
    if (kind === 'was durable') keys = ['another']
    for (const node of [a!, b!, c!]) await restart(cluster, node)
    await removeGuest(cluster)
    await cluster.clock.advance('3m')

    await d!.start()
    await cluster.clock.advance('20s')

    expect(cluster.nodes.map((node) => dataOf(node).read(Room)?.size)).toEqual([0, 0, 0, 0])
  },
)

it(
  "an ORSet keeps a departed replica's id for tombstoneMs after the only node that stored the key has left",
  { tags: 'long' },
  async () => {
    await using cluster = await replicatedCluster({
      nodes: 4,
      replicator: ({ disk, name }) => ({
        ...PRUNING,
        tombstoneMs: 300_000,
        durable: { keys: [name === 'd' ? 'room' : 'another'], store: new MemoryStore(disk) },
      }),
    })
    const [a, b, c, d] = cluster.nodes as unknown as SimulatedNode[]
    const id = await writeAndLeave(cluster)
    await d!.stop()
    for (const node of [a!, b!, c!]) await restart(cluster, node)
    await removeGuest(cluster)

    await cluster.clock.advance('3m')
    expect(hasId(a!, id)).toBe(true)
    await cluster.clock.advance('3m')
    expect(hasId(a!, id)).toBe(false)
  },
)

it.each(['source', 'target'])(
  'a removed ORSet element stays removed when one key is merged into another again after a rolling restart (removed from: %s)',
  { tags: 'long' },
  async (where) => {
    await using cluster = await replicatedCluster({ replicator: PRUNING })
    const Copy = ORSetKey.create<string>('copy')
    const data = () => dataOf(cluster.nodes[0])
    const bind = () =>
      cluster.run(
        data().update(Copy, (copy) =>
          mergeState(copy, encodeState(data().read(Room) as ORSet<string>)),
        ),
      )
    await writeAndLeave(cluster)
    await bind()
    for (const node of cluster.nodes) await restart(cluster, node)
    await cluster.run(data().update(where === 'source' ? Room : Copy, (set) => set.remove('ann')))
    await cluster.clock.advance('3m')

    await bind()

    expect(data().read(Copy)?.size).toBe(0)
  },
)
