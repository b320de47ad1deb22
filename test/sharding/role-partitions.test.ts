import { type ActorRef, Behaviors } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType, type Shards } from '@troupe/sharding'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'

interface Where {
  readonly type: 'Where'
  readonly replyTo: ActorRef<string>
}

/** ClusterShardingRolePartitioningSpec */
it('two entity types with different roles have separate coordinators, and each type waits only for its own hostsMin number of hosts', async () => {
  const hostsMin = { cat: 2, dog: 3 }
  const shards = new Map<string, Shards<Where>>()
  const cluster = new TestCluster({
    nodes: ['cat-1', 'cat-2', 'dog-1', 'dog-2', 'dog-3'],
    settings: ({ name }) => ({ ...localClusterSettings(), roles: [name.slice(0, 3)] }),
    start: ({ name, system }) => {
      for (const role of ['cat', 'dog'] as const) {
        const type = EntityType.create<Where>(role, () =>
          Behaviors.receive(({ replyTo }) => {
            replyTo.tell(name)
            return Behaviors.same
          }),
        )
        const options = { role, settings: { hostsMin: hostsMin[role] } }
        shards.set(`${role} on ${name}`, ClusterSharding.get(system).start(type, options))
      }
    },
  })
  await using _ = cluster
  const where = (role: string, from: string, id: number, timeoutMs = 10_000): Promise<string> => {
    const ref = shards.get(`${role} on ${from}`)?.entityRef(`${id}`)
    const asking = ref?.ask<string>((replyTo) => ({ type: 'Where', replyTo }), { timeoutMs })
    return cluster.run(asking ?? Promise.reject(new Error('not started')))
  }
  const homesOf = async (role: string, from: string): Promise<readonly string[]> => {
    const homes = new Set<string>()
    for (let id = 0; id < 20; id++) homes.add(await where(role, from, id))
    return [...homes].sort((a, b) => (a < b ? -1 : 1))
  }

  // All cats, but not all dogs.
  for (const node of cluster.nodes.slice(0, 4)) await node.start()
  expect(await homesOf('cat', 'dog-1')).toEqual(['cat-1', 'cat-2'])
  await expect(where('dog', 'cat-1', 1, 2_000)).rejects.toThrow('2000 ms')
  await cluster.nodes[4]?.start()
  expect(await homesOf('dog', 'cat-1')).toEqual(['dog-1', 'dog-2', 'dog-3'])

  const coordinators = ['cat', 'dog'].map(
    (role) => shards.get(`${role} on dog-3`)?.state.coordinator?.address,
  )
  expect(coordinators).toEqual(['cat-1:2551', 'dog-1:2551'])
})
