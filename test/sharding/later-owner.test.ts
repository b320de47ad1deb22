import type { ActorRef } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { DurableState, Effect, memoryStore, Persistence } from '@troupe/persistence'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'

interface Add {
  readonly amount: number
  readonly replyTo: ActorRef<number>
}

const Counter = EntityType.create<Add>('counter', ({ id, epoch }) =>
  DurableState.behavior<Add, number>({
    id: `counter|${id}`,
    epoch,
    empty: 0,
    onCommand: (sum, { amount, replyTo }) =>
      Effect.persist(sum + amount, (now) => replyTo.tell(now)),
  }),
)

/** A cluster whose entities are kept in a store that outlives it, and a way to add to one of them until that is confirmed. */
async function counters() {
  const store = memoryStore()
  const cluster = await TestCluster.start({
    nodes: 3,
    settings: localClusterSettings(),
    start: ({ system }) => {
      Persistence.start(system, { store })
      ClusterSharding.get(system).start(Counter)
    },
  })
  const add = async (id: string, amount: number): Promise<number> => {
    for (let attempt = 0; attempt < 10; attempt++) {
      const { system } = cluster.nodes[attempt % 3] ?? cluster.nodes[0]
      const counter = ClusterSharding.get(system).entityRef(Counter, id)
      const adding = counter.ask<number>((replyTo) => ({ amount, replyTo }), { timeoutMs: 1_000 })
      const sum = await cluster.run(adding).catch(() => undefined)
      if (sum !== undefined) return sum
    }
    throw new Error(`nothing was added to ${id} in 10 s`)
  }
  return Object.assign(cluster, { add })
}

it('persistent entities accept writes after a restart with all clocks set back a day, although their stored epochs are in the future', async () => {
  await using cluster = await counters()
  const ids = ['a', 'b', 'c', 'd', 'e']
  for (const id of ids) await cluster.add(id, 1)
  for (const node of cluster.nodes) {
    node.crash()
    node.jumpWall(-24 * 3_600_000)
  }
  await cluster.form()

  for (const id of ids) expect(await cluster.add(id, 1)).toBe(2)
})
