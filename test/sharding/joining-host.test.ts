import { type ActorRef, Behaviors } from '@troupe/actor'
import { DistributedData, LWWMapKey, writeAll } from '@troupe/replicator'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { NodeStart } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { sized } from '../repo/sized.ts'

const Products = LWWMapKey.create<string, string>('products')
const IDS = Array.from({ length: 30 }, (_, id) => `${id}`)
const SEEDS = Array.from({ length: sized(8, 1) }, (_, seed) => seed + 1)
type Command = { type: 'Get'; replyTo: ActorRef<Reply> } | { type: 'Remind' } | { type: 'Due' }
type Reply = { node: string; requests: number; products: number }

/** Nodes named `setup…` stay in their setup, and one named `web` runs neither sharding nor a replicator. */
function fleet(nodes: string[], seed = 1) {
  const due: string[] = []
  const refs = new Map<SimulatedNode, ReturnType<typeof start>>()
  function start({ name, system }: SimulatedNode) {
    const type = EntityType.create<Command>('cart', ({ id }) => {
      let requests = 0
      return Behaviors.receive((message, { timers }) => {
        const products = DistributedData.get(system).read(Products)?.size ?? 0
        if (message.type === 'Get')
          message.replyTo.tell({ node: name, requests: ++requests, products })
        else if (message.type === 'Due') due.push(id)
        else timers.startSingleTimer('due', { type: 'Due' }, 20_000)
        return Behaviors.same
      })
    })
    if (name.startsWith('setup')) NodeStart.get(system).appSetup = 'Running'
    return ClusterSharding.get(system).start(type, { role: 'host' })
  }
  const cluster = new TestCluster({
    nodes,
    seed,
    settings: ({ name }) => ({ roles: name === 'web' ? [] : ['host'] }),
    start: (node) => void (node.name === 'web' || refs.set(node, start(node))),
  })
  const carts = () => IDS.map((id) => refs.get(cluster.nodes[0])!.entityRef(id))
  const getAll = () =>
    cluster.run(
      Promise.all(
        carts().map((cart) =>
          cart.ask<Reply>((replyTo) => ({ type: 'Get', replyTo }), { timeoutMs: 60_000 }),
        ),
      ),
    )
  return Object.assign(cluster, { carts, getAll, due })
}

const distinct = (replies: Reply[], field: keyof Reply) =>
  new Set(replies.map((reply) => reply[field]))

describe('a node that joins as a shard host', () => {
  it(
    'gets no shards until its replicated data has finished the initial sync',
    { tags: 'long' },
    async () => {
      await using t = fleet(['a', 'b', 'c', 'd'])
      const [a, , , joiner] = t.nodes
      await t.form()
      await joiner.stop()
      await t.getAll()
      await t.run(
        DistributedData.get(a.system).update(
          Products,
          (map) => {
            for (let i = 0; i < 300; i++) map.put(`${i}`, 'x'.repeat(10_000))
          },
          { consistency: writeAll({ timeoutMs: 5_000 }) },
        ),
      )
      t.network.slowReader(200_000, joiner)
      await joiner.start()
      const replies = []
      for (let second = 0; second < 60; second += 3, await t.clock.advance('3s'))
        replies.push(...(await t.getAll()))
      expect(distinct(replies, 'products')).toEqual(new Set([300]))
      expect(distinct(replies, 'node')).toContain('d')
    },
  )

  it.each(
    SEEDS.flatMap(
      (seed) =>
        [
          ['c', seed],
          ['web', seed],
        ] as const,
    ),
  )(
    'gets shards at a cold start, so that no entity has to move later (third node %s, seed %d)',
    async (third, seed) => {
      await using t = fleet(['a', 'b', third], seed)
      t.network.delay({ minMs: 20, meanExtraMs: 5 })
      await t.form()
      expect(distinct(await t.getAll(), 'node')).toContain('b')
      await t.clock.advance('20s')
      expect(distinct(await t.getAll(), 'requests')).toEqual(new Set([2]))
    },
  )

  it('keeps the shards that it was given while all nodes were still running their app setup, even after another node becomes ready', async () => {
    await using t = fleet(['setup1', 'setup2'])
    await t.form()
    expect(distinct(await t.getAll(), 'node').size).toBe(2)
    ClusterSharding.get(t.nodes[0].system).endStandby()
    await t.clock.advance('20s')
    expect(distinct(await t.getAll(), 'requests')).toEqual(new Set([2]))
  })

  it.each(SEEDS)(
    "takes over the entities' pending timers when the last ready node leaves, even while its own app setup is still running (seed %d)",
    async (seed) => {
      await using t = fleet(['a', 'setup'], seed)
      await t.form()
      await t.clock.advance(2_000 + 130 * seed)
      for (const cart of t.carts()) cart.tell({ type: 'Remind' })
      expect(distinct(await t.getAll(), 'node')).toEqual(new Set(['a']))
      await t.nodes[0].stop()
      await t.clock.advance('30s')
      expect(t.due.toSorted()).toEqual(IDS.toSorted())
    },
  )
})
