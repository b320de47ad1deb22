import { Behaviors } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType, type Shards, type StartOptions } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

const MISPLACED =
  'another node mapped an entity to a different shard, so it may run twice. Use the same shardBy and spread on all nodes'
const DIFFER =
  'a node started an entity type with different options; entities may be misplaced. Use the same options on all nodes'

/** What logs say of three nodes; the type is started on `c` with other options than on `a` and `b`. */
async function differences(common: StartOptions, onC: StartOptions): Promise<readonly unknown[]> {
  const logs = new CapturedLogs()
  const start = ({ name, system }: SimulatedNode): void => {
    const type = EntityType.create<string>('account', () => Behaviors.ignore)
    ClusterSharding.get(system).start(type, name === 'c' ? onC : common)
  }
  await using cluster = await TestCluster.start({
    nodes: ['a', 'b', 'c'],
    settings: ({ name }) => ({
      ...localClusterSettings(),
      roles: name === 'c' ? ['late'] : ['host', 'old'],
    }),
    logger: () => logs.logger,
    start,
  })
  await cluster.clock.advance('20s')
  const c = cluster.nodes[2]?.address
  return logs
    .withPhrase(DIFFER)
    .map(({ fields }) => (fields['node'] === c ? fields['differences'] : fields))
}

const lease = () => ({ acquire: async () => true, release: async () => true, check: () => true })

describe('a node that starts an entity type with different options than its peers', () => {
  it.each([
    [{ rememberEntities: true }, {}, 'rememberEntities is "true" here and "false" there'],
    [{}, { lease }, 'lease is "false" here and "true" there'],
    [
      { coordinatorRole: 'host' },
      { coordinatorRole: 'old' },
      'coordinatorRole is "host" here and "old" there',
    ],
  ])(
    'is logged once by the coordinator, in a line that names the differing option: %j',
    async (common, onC, expected) => {
      expect(await differences(common, onC)).toEqual([expected])
    },
  )

  it('is not logged if the node is only a proxy and the differing option matters only to nodes that host shards', async () => {
    expect(await differences({ role: 'host', rememberEntities: true }, { role: 'host' })).toEqual(
      [],
    )
  })
})

it('a node logs the address of a peer whose messages show that the peer uses a different shardBy function', async () => {
  const logs = new CapturedLogs()
  const shards = new Map<string, Shards<string>>()
  await using cluster = await TestCluster.start({
    nodes: 2,
    settings: localClusterSettings(),
    logger: () => logs.logger,
    start: ({ name, system }) => {
      const options = name === 'b' ? { shardBy: (id: string) => id.slice(0, 4) } : {}
      const type = EntityType.create<string>('account', () => Behaviors.ignore, options)
      shards.set(name, ClusterSharding.get(system).start(type))
    },
  })
  for (let i = 0; i < 20; i++) shards.get('b')?.entityRef(`${i}-account`).tell('hello')
  await cluster.clock.advance('5s')

  const b = cluster.nodes[1]?.address
  const lines = logs.withPhrase(MISPLACED)
  expect(lines[0]?.fields).toMatchObject({ entityType: 'account', node: b, count: 1 })
  expect(new Set(lines.map(({ fields }) => fields['node']))).toEqual(new Set([b]))
})
