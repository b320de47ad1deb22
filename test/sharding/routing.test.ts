import { Behaviors } from '@troupe/actor'
import { localClusterSettings } from '@troupe/cluster'
import {
  ClusterSharding,
  EntityType,
  type EntityTypeOptions,
  leastShards,
  type StartOptions,
} from '@troupe/sharding'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { shardOf } from '../../packages/sharding/src/shard-id.ts'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 60 }, (_, i) => `account-${i}`)

describe('an entity', { timeout: 30_000 }, () => {
  it('is the same instance whichever node sends to it', async () => {
    await using sharded = await ShardedCluster.start()

    const replies = []
    for (const name of ['a', 'b', 'c', 'a']) replies.push(await sharded.where(name, '42'))

    expect(new Set(replies.map(({ node }) => node)).size).toBe(1)
    expect(replies.map(({ handled }) => handled)).toEqual([1, 2, 3, 4])
  })

  it('runs on the node of its shard, and the shards are spread evenly over the nodes', async () => {
    await using sharded = await ShardedCluster.start()

    const homes = new Map<number, string>()
    for (const id of ids) {
      const { node } = await sharded.where('b', id)
      const shard = shardOf(id, 100)
      expect(homes.get(shard) ?? node).toBe(node)
      homes.set(shard, node)
    }

    const counts = Object.values(sharded.hosted)
    expect(counts.reduce((sum, count) => sum + count)).toBe(homes.size)
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
  })

  it("receives the messages that were sent before the sender's node joined the cluster", async () => {
    await using sharded = await ShardedCluster.start({}, ['a'])
    for (let n = 1; n <= 3; n++) sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n })
    await sharded.cluster.clock.settle()
    expect(sharded.on('a').state.keptMessages).toBe(3)

    await sharded.cluster.form()

    expect(sharded.books.of('42', 'a')).toEqual([1, 2, 3])
    expect(sharded.on('a').state.keptMessages).toBe(0)
  })

  it('that has failed is started again by the next message', async () => {
    await using sharded = await ShardedCluster.start()
    await sharded.where('a', '42')
    sharded.ref('a', '42').tell({ type: 'Fail' })
    await sharded.cluster.clock.settle()

    expect((await sharded.where('b', '42')).handled).toBe(1)
    expect(sharded.log.violations).toEqual([])
  })

  it('that stops itself does not lose a message sent before the shard region has noticed the stop', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 1 })
    await sharded.where('a', '42')
    const ref = sharded.ref('a', '42')
    const { system } = sharded.node('a')
    const next = system.systemActorOf<string>(
      Behaviors.receive(() => {
        ref.tell({ type: 'Note', from: 'a', n: 1 })
        return Behaviors.same
      }),
      'next',
    )
    // The entity has its turn and ends, then this actor, and only then does the region hear of the end.
    ref.tell({ type: 'Close' })
    next.tell('go')
    await sharded.cluster.clock.advance(100)

    expect(sharded.books.of('42', 'a')).toEqual([1])
    expect(sharded.drops).toEqual([])
  })

  it('replies to an ask through entityRef, and is given its id, type name and epoch', async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: localClusterSettings() })
    const Echo = EntityType.create<{ replyTo: { tell(text: string): void } }>('echo', (entity) =>
      Behaviors.receive((message) => {
        message.replyTo.tell(`${entity.typeName} ${entity.id} ${entity.epoch > 0}`)
        return Behaviors.same
      }),
    )
    for (const node of cluster.nodes) ClusterSharding.get(node.system).start(Echo)
    const ref = ClusterSharding.get(cluster.nodes[1].system).entityRef(Echo, 'ä/ö')

    const reply = await cluster.run(
      ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 5_000 }),
    )

    expect(reply).toBe('echo ä/ö true')
    expect(String(ref)).toBe('entity://echo/ä/ö')
  })
})

describe("a node without the entity type's role", { timeout: 30_000 }, () => {
  it('can send to entities but hosts no shards', async () => {
    await using sharded = await ShardedCluster.start({
      nodes: ['a', 'b', 'web'],
      role: 'host',
      rolesOf: ({ name }) => (name === 'web' ? [] : ['host']),
    })

    const nodes = new Set<string>()
    for (const id of ids) nodes.add((await sharded.where('web', id)).node)

    expect([...nodes].sort()).toEqual(['a', 'b'])
    expect(sharded.hosted['web']).toBe(0)
  })

  it('runs neither the coordinator nor an entity even if it is the oldest node', async () => {
    await using sharded = await ShardedCluster.start(
      { nodes: ['a', 'b'], role: 'host', rolesOf: ({ name }) => (name === 'a' ? [] : ['host']) },
      ['a'],
    )
    await sharded.cluster.clock.advance('5s')
    await sharded.cluster.form()

    expect((await sharded.where('a', '42')).node).toBe('b')
    expect(sharded.on('a').state.coordinator?.address).toBe('b:2551')
  })
})

describe('ClusterSharding.start', { timeout: 30_000 }, () => {
  it('returns the same Shards for a repeated call, and throws for a different type with the same name', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const sharding = ClusterSharding.get(cluster.nodes[0].system)
    const type = EntityType.create<never>('same', () => Behaviors.empty)
    const shards = sharding.start(type)

    expect(sharding.start(type)).toBe(shards)
    expect(() => sharding.start(EntityType.create<never>('same', () => Behaviors.ignore))).toThrow(
      expect.objectContaining({ code: 'ENTITY_TYPE_STARTED_OTHERWISE' }),
    )
  })

  it('throws ENTITY_TYPE_STARTED_OTHERWISE, naming the differing options, when it is called again with different options', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const sharding = ClusterSharding.get(cluster.nodes[0].system)
    const type = EntityType.create<never>('account', () => Behaviors.empty)
    const options = { settings: { bufferMax: 10 }, allocation: () => leastShards() }
    const shards = sharding.start(type, options)

    const same = { settings: { bufferMax: 10, shards: 100 }, rememberEntities: false }
    expect(sharding.start(type, { ...same, allocation: () => leastShards() })).toBe(shards)
    const refused = [
      [{ ...options, role: 'host' }, 'role, coordinatorRole'],
      [{ ...options, settings: { bufferMax: 20, retryMs: 500 } }, 'bufferMax, retryMs'],
      [{}, 'allocation, bufferMax'],
    ] as const
    for (const [others, names] of refused) {
      expect(() => sharding.start(type, others)).toThrow(
        expect.objectContaining({
          code: 'ENTITY_TYPE_STARTED_OTHERWISE',
          message: `entity type account was started on this node with other options (${names}); start it once, or with the same ones`,
        }),
      )
    }
  })

  it('throws for an unknown option and suggests the correct name, as does EntityType.create', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const sharding = ClusterSharding.get(cluster.nodes[0].system)
    const type = EntityType.create<never>('misspelled', () => Behaviors.empty)

    expect(() => sharding.start(type, { rememberEntites: true } as StartOptions)).toThrow(
      'there is no setting rememberEntites; did you mean rememberEntities?',
    )
    expect(() => sharding.entityRef(type, '42')).toThrow('not started')
    const misspelled = { stopMesage: 'End' } as EntityTypeOptions<string>
    expect(() => EntityType.create('x', () => Behaviors.empty, misspelled)).toThrow(
      'did you mean stopMessage?',
    )
  })

  it('must be called before entityRef, which otherwise throws ENTITY_TYPE_NOT_STARTED', async () => {
    await using cluster = await TestCluster.start({ nodes: 1 })
    const sharding = ClusterSharding.get(cluster.nodes[0].system)
    const type = EntityType.create<never>('later', () => Behaviors.empty)

    expect(() => sharding.entityRef(type, '1')).toThrow(
      expect.objectContaining({ code: 'ENTITY_TYPE_NOT_STARTED' }),
    )
    sharding.start(type)
    expect(() => sharding.entityRef(type, '')).toThrow(
      expect.objectContaining({ code: 'INVALID_ENTITY_ID' }),
    )
  })

  it("with a shard count that differs from the coordinator's turns messages into dead letters (akka #22289, actor-ts #633, #1026)", async () => {
    await using cluster = await TestCluster.start({ nodes: 2, settings: localClusterSettings() })
    const [a, b] = cluster.nodes
    const type = EntityType.create<string>('odd', () => Behaviors.ignore)
    ClusterSharding.get(a.system).start(type)
    const odd = ClusterSharding.get(b.system).start(type, { settings: { shards: 99 } })
    odd.entityRef('1').tell('before')
    await cluster.clock.advance('3s')
    odd.entityRef('1').tell('after')
    await cluster.clock.settle()

    expect(b.system.deadLetters.counts.get('ShardCountDiffers')).toBe(2)
    expect(odd.state.shards).toEqual([])
  })
})

describe('the hostsMin setting', { timeout: 30_000 }, () => {
  it('delays the first shard allocation until that many hosts have joined, and then spreads the shards evenly', async () => {
    await using sharded = await ShardedCluster.start(
      { settings: { hostsMin: 3, rebalanceMs: 3_600_000 } },
      ['a'],
    )
    for (const id of ids) sharded.ref('a', id).tell({ type: 'Note', from: 'a', n: 1 })
    await sharded.cluster.clock.advance('10s')
    expect(sharded.hosted).toEqual({ a: 0 })

    await sharded.cluster.form()
    await sharded.cluster.clock.until(() => sharded.books.size === ids.length, '5s')

    const counts = Object.values(sharded.hosted)
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
  })
})
