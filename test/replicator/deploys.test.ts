import { addShutdownStep } from '@troupe/actor/spi'
import {
  BoundedCounterKey,
  decrementOnDemand,
  DistributedData,
  GCounterKey,
  grantOnDemand,
  type KeyIds,
  LWWMapKey,
  ORSetKey,
  PNCounterMapKey,
  type ReplicatorSettings,
} from '@troupe/replicator'
import { type BoundedCounter, encodeState, type LWWMap, type PNCounterMap } from '@troupe/crdt'
import { spentReplicas } from '@troupe/crdt/spi'
import { MemoryStore } from '@troupe/testkit/spi'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { encodeFact } from '../../packages/replicator/src/wire/facts.ts'
import { replicatorProtocol } from '../../packages/replicator/src/wire/protocol.ts'
import { dataOf, replicatedCluster } from './fixture.ts'
import { three } from './machines.ts'

const Session = GCounterKey.create('session-1')
const Stock = BoundedCounterKey.create('stock')
const expiring = { expireAfterMs: { 's*': 60_000 } }
const keysOf = (node: SimulatedNode) => [...dataOf(node).keys()]
const rightsOf = (...nodes: SimulatedNode[]) =>
  nodes.map((node) => dataOf(node).read(Stock)?.rights)
/** Lets the first node form a cluster alone. */
const seedNodes = () => Promise.resolve(['a:2551'])
const durable =
  (settings: Partial<ReplicatorSettings>) =>
  ({ disk }: SimulatedNode) => ({
    ...settings,
    durable: { keys: ['*'], store: new MemoryStore(disk) },
  })

async function start(cluster: TestCluster, node: SimulatedNode): Promise<void> {
  await node.start()
  await cluster.clock.until(() => dataOf(node).isComplete)
}

async function deploy(cluster: TestCluster, losesDisk = false): Promise<void> {
  for (const node of cluster.nodes) {
    await node.stop()
    node.crash({ losesDisk })
    await start(cluster, node)
  }
}

describe('key expiry', () => {
  it.each([
    ['two nodes', 2, expiring],
    ['one node with a store', 1, durable(expiring)],
  ])(
    'removes an idle key on time although the nodes restart more often than the expiry period: %s',
    { tags: 'long' },
    async (_, nodes, replicator) => {
      await using cluster = await replicatedCluster({ nodes, replicator })
      const { clock } = cluster
      const [a] = cluster.nodes
      await cluster.run(dataOf(a).update(Session, (hits) => hits.increment()))
      const writtenAt = clock.now
      while (keysOf(a).length > 0 && clock.now < 200_000) {
        await deploy(cluster)
        await clock.advance('12s')
      }

      expect(clock.now - writtenAt).toBeGreaterThan(60_000)
      expect(clock.now - writtenAt).toBeLessThan(100_000)
    },
  )

  it('is postponed by a read that a leaving node makes after it has already reported its key usage to the other nodes', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: expiring })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(a).update(Session, (hits) => hits.increment()))
    await cluster.clock.advance('50s')
    // The handover is step 2 of this phase.
    addShutdownStep(
      b.system.coordinatedShutdown,
      'cluster-exiting',
      3,
      'read',
      () => (dataOf(b).read(Session), cluster.world.sleep(10)),
    )
    await b.stop()
    await cluster.clock.advance('50s')

    expect(keysOf(a)).toEqual([Session.name])
  })

  it(
    'removes 3,000 idle keys on time, but keeps 3,000 keys that were read only on a node other than their writer',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({ nodes: 2, replicator: expiring })
      const [a, b] = cluster.nodes
      const keys = Array.from({ length: 6_000 }, (_, i) => GCounterKey.create(`session-${i}`))
      const used = keys.slice(0, 3_000)
      for (const key of keys) void dataOf(a).update(key, (hits) => hits.increment())
      await cluster.clock.advance('40s')
      for (const key of used) dataOf(b).read(key)
      await cluster.clock.advance('45s')

      expect(keysOf(a)).toEqual(used.map(({ name }) => name))
    },
  )

  it("does not apply to sharding's internal keys, which are also exempt from keysMax", async () => {
    await using cluster = await replicatedCluster({
      nodes: 1,
      replicator: { ...expiring, keysMax: 1 },
    })
    const [a] = cluster.nodes
    const names = [
      'sharding|cart',
      'sharding-locations|cart',
      'shard-cart|100|7',
      'shard-|daemon|x',
    ]
    for (const name of ['shard-of-glass', ...names])
      void dataOf(a).update(GCounterKey.create(name), (hits) => hits.increment())
    await cluster.clock.advance('90s')

    expect(keysOf(a)).toEqual(names)
  })

  it(
    'is not undone when a node that left before the expiry returns with the key in its store',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
      const [a, b] = cluster.nodes
      await cluster.run(dataOf(a).update(Session, (hits) => hits.increment()))
      await cluster.clock.advance('50s')
      await b.stop()
      await cluster.clock.until(() => keysOf(a).length === 0)
      await start(cluster, b)

      expect(keysOf(b)).toEqual([])
    },
  )

  it.each(['a restart of all nodes', 'a rollback of the setting', 'a failed start', 'a late join'])(
    'is not undone when a crashed node returns with the key in its store, after %s',
    { tags: 'long' },
    async (event) => {
      let settings: Partial<ReplicatorSettings> = expiring
      await using cluster = await replicatedCluster({
        nodes: 2,
        replicator: (node) => durable(settings)(node),
      })
      const [a, b] = cluster.nodes
      await cluster.run(dataOf(a).update(Session, (hits) => hits.increment()))
      await cluster.run(dataOf(a).update(GCounterKey.create('views'), (hits) => hits.increment()))
      await cluster.clock.advance('1s')
      b.crash()
      cluster.network.partition([a], [b])
      if (event === 'a failed start' || event === 'a late join') await b.start()
      await cluster.clock.advance('110s')
      expect(keysOf(a)).toEqual(['views'])
      if (event === 'a failed start') b.crash()
      if (event === 'a rollback of the setting') settings = {}
      if (event === 'a restart of all nodes') a.crash()
      cluster.network.heal()
      await cluster.form()
      await cluster.clock.advance('5s')

      expect([a, b].map(keysOf)).toEqual([['views'], ['views']])
    },
  )

  it(
    'does not drop a key that only a crashed node has stored, if the key was written after the expireAfterMs setting was removed',
    { tags: 'long' },
    async () => {
      let settings: Partial<ReplicatorSettings> = expiring
      await using cluster = await replicatedCluster({
        nodes: 2,
        replicator: (node) => durable(settings)(node),
      })
      const [a, b] = cluster.nodes
      settings = {}
      await deploy(cluster)
      cluster.network.partition([a], [b])
      await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
      b.crash()
      await cluster.clock.advance('2m')
      cluster.network.heal()
      await start(cluster, b)
      await cluster.clock.advance('5s')

      expect(keysOf(a)).toEqual([Session.name])
    },
  )

  it('keeps a recently written key that exists only in the store of a crashed node', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    cluster.network.partition([a], [b])
    await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
    b.crash()
    cluster.network.heal()
    await start(cluster, b)
    await cluster.clock.advance('5s')

    expect(keysOf(a)).toEqual([Session.name])
  })

  it('does not hide stored keys from an application that reads and updates them right after a restart', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    const Roles = ORSetKey.create<string>('session-roles')
    await cluster.run(dataOf(b).update(Roles, (roles) => [roles.add('admin'), roles.add('user')]))
    await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
    await b.stop()
    cluster.network.partition([a], [b])
    await b.start()
    await cluster.run(dataOf(b).update(Roles, (roles) => roles.remove('admin')))
    const atStart = [keysOf(b), dataOf(b).read(Session)?.value]
    cluster.network.heal()
    await cluster.clock.advance('20s')

    expect(dataOf(a).read(Roles)?.toJSON()).toEqual(['user'])
    expect(atStart).toEqual([[Roles.name, Session.name], 1])
  })

  it('does not hide a stored key from GetKeyIds before the initial sync has finished', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
    await b.stop()
    cluster.network.partition([a], [b])
    await b.start()
    const { keyIds } = await cluster.run(
      dataOf(b).replicator.ask<KeyIds>((replyTo) => ({ type: 'GetKeyIds', replyTo }), {
        timeoutMs: 1_000,
      }),
    )

    expect(dataOf(b).isComplete).toBe(false)
    expect([...keyIds]).toEqual([Session.name])
  })

  it.each(['before', 'after'])(
    'is not undone when an isolated node shows its stored key to a prefix subscriber (subscribed %s the store was loaded)',
    { tags: 'long' },
    async (when) => {
      await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
      const [a, b] = cluster.nodes
      const Roles = ORSetKey.create<string>('session-roles')
      await cluster.run(dataOf(b).update(Roles, (roles) => [roles.add('admin'), roles.add('user')]))
      await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
      await b.stop()
      await cluster.clock.until(
        () => dataOf(a).read(Roles) !== undefined && keysOf(a).length === 1,
        '2m',
      )
      await cluster.run(dataOf(a).update(Roles, (roles) => roles.remove('admin')))
      cluster.network.partition([a], [b])
      const heard: string[] = []
      const listen = (data: DistributedData) =>
        data.subscribePrefix(
          'session-',
          ({ name, value, changed }) =>
            heard.push(`${name} ${JSON.stringify(value)} -${changed.removed.join()}`),
          { onDeleted: (name) => heard.push(`${name} gone`) },
        )
      await cluster.onStart(
        ({ name, system }) =>
          name === 'b' && when === 'before' && listen(DistributedData.get(system)),
      )
      await b.start()
      await cluster.clock.advance('1s')
      if (when === 'after') listen(dataOf(b))
      await cluster.clock.advance('10s')
      const alone = heard.splice(0)
      cluster.network.heal()
      await cluster.clock.advance('20s')

      expect(alone).toEqual(['session-roles ["admin","user"] -', 'session-1 1 -'])
      expect([heard[0], heard.at(-1)]).toEqual(['session-roles ["user"] -admin', 'session-1 gone'])
      expect([a, b].map(keysOf)).toEqual([[Roles.name], [Roles.name]])
    },
  )

  it('does not hide a stored key from a subscriber that registers before the store is loaded', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
    await b.stop()
    cluster.network.partition([a], [b])
    const heard: string[] = []
    await cluster.onStart((node) => dataOf(node).subscribe(Session, () => heard.push(node.name)))
    await b.start()
    await cluster.clock.advance('11s')

    expect(heard).toEqual(['a', 'b'])
  })

  it.each(['key', 'prefix'])(
    "hides an expired key in a restarted node's store from a subscriber if the node rejoins at once (subscription: %s)",
    { tags: 'long' },
    async (kind) => {
      await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
      const [a, b] = cluster.nodes
      await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
      await b.stop()
      await cluster.clock.until(() => keysOf(a).length === 0, '2m')
      const heard: unknown[] = []
      await cluster.onStart((node) => {
        const data = dataOf(node)
        const read = () => heard.push(data.read(Session)?.value)
        if (kind === 'key') data.subscribe(Session, read)
        else data.subscribePrefix('session-', read)
      })
      await b.start()
      await cluster.clock.advance('11s')

      expect([heard, keysOf(a), keysOf(b)]).toEqual([[], [], []])
    },
  )

  it('is not undone when a restarted node that cannot rejoin yet serves the expired key from its store to a subscriber', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(b).update(Session, (hits) => hits.increment()))
    await b.stop()
    await cluster.clock.until(() => keysOf(a).length === 0, '2m')
    cluster.network.partition(['a'], ['b'])
    await b.start()
    await cluster.clock.advance('1s')
    const read: unknown[] = []
    const listener = () => read.push(dataOf(b).read(Session)?.value)
    dataOf(b).subscribePrefix('session-', listener, { onDeleted: listener })
    const copies = new Set()
    dataOf(b).subscribePrefix('session-', () => {
      copies.add(dataOf(b).read(Session)).add(dataOf(b).read(Session))
    })
    await cluster.clock.advance('10s')
    cluster.network.heal()
    await cluster.clock.advance('20s')

    expect([read, keysOf(a), keysOf(b)]).toEqual([[1, undefined], [], []])
    expect(copies.size, 'the stored value is decoded once').toBe(1)
  })

  it('keeps an unexpired key after a full restart in which only one of two nodes still has its disk', async () => {
    await using cluster = await replicatedCluster({ nodes: 2, replicator: durable(expiring) })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(a).update(Session, (hits) => hits.increment()))
    await b.stop()
    a.crash({ losesDisk: true })
    await cluster.form()
    await cluster.clock.advance('30s')

    expect(keysOf(a)).toEqual([Session.name])
  })
})

describe('the decrement rights of a bounded counter', () => {
  it('are available again right after a rolling restart', async () => {
    await using cluster = await replicatedCluster({ nodes: 2 })
    await cluster.run(dataOf(cluster.nodes[0]).update(Stock, (stock) => stock.increment(100)))
    await deploy(cluster)

    expect(cluster.nodes.map((node) => dataOf(node).read(Stock)?.rights)).toEqual([100, 0])
  })

  type Role = (data: DistributedData) => unknown
  const reads: Role = (data) => data.subscribe(Stock, () => {})
  const grants: Role = (data) => grantOnDemand(data, Stock)
  const hasPolicy: Role = (data) => data.update(Stock, (stock) => stock.grant())
  const restocks: Role = (data) => data.update(Stock, (stock) => stock.increment(1))
  const grantsSeats: Role = (data) => grantOnDemand(data, BoundedCounterKey.create('seats'))
  const hasGranted: Role = (data) => grantOnDemand(data, Stock)()
  const endsOneOfTwo: Role = (data) => {
    const end = grantOnDemand(data, Stock)
    grants(data)
    end()
    end()
  }

  it.each<[string, Role, Role, number[]]>([
    ['the youngest member if none calls grantOnDemand', restocks, reads, [1, 100]],
    ['the youngest of the members that call grantOnDemand', grants, grants, [0, 100]],
    [
      'a member that calls grantOnDemand, rather than one that has only written',
      grants,
      restocks,
      [100, 1],
    ],
    [
      'a member that calls grantOnDemand for this counter, not for another',
      grants,
      grantsSeats,
      [100, 0],
    ],
    ['a member whose grantOnDemand is still active', endsOneOfTwo, hasGranted, [100, 0]],
    [
      'a member that calls grant() itself, rather than one that only reads',
      hasPolicy,
      reads,
      [100, 0],
    ],
  ])(
    'pass from a leaving node to the preferred heir: %s',
    async (_, oldest, youngest, expected) => {
      await using cluster = await replicatedCluster({})
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
      await cluster.clock.advance('1s')
      oldest(dataOf(a))
      youngest(dataOf(c))
      await cluster.clock.advance('1s')
      await b.stop()

      expect(rightsOf(a, c)).toEqual(expected)
    },
  )

  it('pass from a leaving node to a member that called grantOnDemand before the leaving node joined', async () => {
    await using cluster = await replicatedCluster({})
    const [a, b, c] = cluster.nodes
    await b.stop()
    grants(dataOf(a))
    await start(cluster, b)
    await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
    await cluster.clock.advance('1s')
    await b.stop()

    expect(rightsOf(a, c)).toEqual([100, 0])
  })

  it('are announced as grantable one message at a time, so that an unresponsive member gets only the first and last of 50 changes', () => {
    const { nodes, a, b } = three()
    const announced: string[] = []
    let isSilent = true
    nodes.loses = (from, to, message) => {
      if (from === a && to === b && message.type === 'Ages' && !isSilent)
        announced.push(...message.ages.map(({ name }) => name))
      return isSilent && to === b
    }
    for (let i = 0; i < 50; i++) {
      a.replicator.changeGranterCount(`k${i}`, 1)
      if (i > 0) a.replicator.changeGranterCount(`k${i - 1}`, -1)
      nodes.deliver()
    }
    isSilent = false
    a.replicator.gossipTick()
    nodes.deliver()

    expect(announced.map((name) => /k\d+/.exec(name)?.[0])).toEqual(['k0', 'k49'])
  })

  it(
    'are not duplicated when a node that shut down during a partition rejoins the cluster',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        // With the arbiter, the evicted node would hand its transfer over through the store.
        arbiter: false,
        replicator: durable({ pruneAfterMs: 10_000 }),
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
      await cluster.clock.advance('1s')
      b.system.coordinatedShutdown.addTask(
        'cluster-exiting',
        'cut',
        () => void cluster.network.partition([a, c], [b]),
      )
      await b.stop()
      await cluster.clock.advance('90s')
      await cluster.run(dataOf(a).update(Stock, (stock) => stock.decrement(100)))
      cluster.network.heal()
      await start(cluster, b)
      await cluster.clock.advance('5s')

      expect(dataOf(a).read(Stock)?.value).toBe(0)
      expect(cluster.nodes.map((node) => dataOf(node).read(Stock)?.rights)).toEqual([0, 0, 0])
    },
  )

  it(
    'reach their heir through the store, once, if a partition cuts off the leaving node',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        replicator: durable({ pruneAfterMs: 10_000 }),
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
      await cluster.clock.advance('1s')
      b.system.coordinatedShutdown.addTask(
        'cluster-exiting',
        'cut',
        () => void cluster.network.partition([a, c], [b]),
      )
      await b.stop()
      await cluster.clock.advance('90s')
      expect(rightsOf(a, c)).toEqual([0, 100])

      await cluster.run(dataOf(c).update(Stock, (stock) => stock.decrement(60)))
      cluster.network.heal()
      await start(cluster, b)
      await cluster.clock.advance('90s')
      expect(rightsOf(a, b, c)).toEqual([0, 0, 40])
    },
  )

  it('are not reclaimed from the stale store of a node that left before the rights were spent', async () => {
    await using cluster = await replicatedCluster({
      nodes: 2,
      replicator: durable({ pruneAfterMs: 10_000 }),
    })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
    await a.stop()
    await cluster.run(dataOf(b).update(Stock, (stock) => stock.decrement(100)))
    await b.stop()
    b.crash({ losesDisk: true })
    await cluster.form()
    await cluster.clock.advance('1m')

    expect(dataOf(a).read(Stock)?.value).toBe(100)
    expect(cluster.nodes.map((node) => dataOf(node).read(Stock)?.rights)).toEqual([0, 0])
  })

  it.each([
    ['its own node', 0],
    ['another member', 1],
  ] as const)(
    'are not reclaimed from a stale store after another node has taken them over (holder in that store: %s)',
    { tags: 'long' },
    async (_, holder) => {
      await using cluster = await replicatedCluster({
        seedNodes,
        replicator: durable({ pruneAfterMs: 10_000 }),
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(
        dataOf(cluster.nodes[holder]).update(Stock, (stock) => stock.increment(100)),
      )
      await cluster.clock.advance('1s')
      a.crash()
      await cluster.clock.until(() => rightsOf(b)[0] === 100, '2m')
      await cluster.run(dataOf(b).update(Stock, (stock) => stock.decrement(60)))
      for (const node of [b, c]) node.crash()
      // The second process must inherit the doubt.
      for (let i = 0; i < 2; i++) {
        a.crash()
        await start(cluster, a)
        await cluster.clock.advance('45s')
        expect(rightsOf(a)).toEqual([0])
      }
      await cluster.form()
      await cluster.clock.advance('45s')

      expect(rightsOf(a, b, c)).toEqual([40, 0, 0])
    },
  )

  it(
    'are reclaimed after a full restart without waiting for a former member that was removed while another node was joining',
    { tags: 'long' },
    async () => {
      await using cluster = await replicatedCluster({
        seedNodes,
        replicator: durable({ pruneAfterMs: 10_000 }),
      })
      const [a, b, c] = cluster.nodes
      await cluster.run(dataOf(a).update(Stock, (stock) => stock.increment(100)))
      await b.stop()
      c.crash()
      await start(cluster, b)
      await cluster.clock.advance('5s')
      for (const node of [a, b]) node.crash()
      for (const node of [a, b]) await start(cluster, node)
      await cluster.clock.advance('45s')

      expect(rightsOf(a, b)).toEqual([100, 0])
    },
  )

  it('are reclaimed from the old processes if all nodes crash and a majority of them restarts', async () => {
    await using cluster = await replicatedCluster({
      seedNodes,
      replicator: durable({ pruneAfterMs: 10_000 }),
    })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(c).update(Stock, (stock) => stock.increment(100)))
    await cluster.clock.advance('1s')
    cluster.stop()
    for (const node of [a, b]) await start(cluster, node)
    await cluster.clock.advance('45s')

    expect(rightsOf(a, b)).toEqual([100, 0])
  })

  it('are requested from a current member rather than from a non-member replica that holds more rights', async () => {
    await using cluster = await replicatedCluster({ nodes: 2 })
    const [a, b] = cluster.nodes
    grantOnDemand(dataOf(a), Stock)
    await cluster.run(
      dataOf(a).update(Stock, (stock) => [stock.increment(100), stock.transfer('away', 80)]),
    )
    await cluster.clock.advance('1s')

    expect(await cluster.run(decrementOnDemand(dataOf(b), Stock, 5, { timeoutMs: 5_000 }))).toBe(
      true,
    )
  })

  it('are reclaimed from the old processes if all nodes stop together and only one node restarts', async () => {
    await using cluster = await replicatedCluster({
      seedNodes,
      replicator: durable({ pruneAfterMs: 10_000 }),
    })
    const [a, b] = cluster.nodes
    await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
    await Promise.all(cluster.nodes.map((node) => node.stop()))
    await start(cluster, a)
    await cluster.clock.advance('45s')

    expect(rightsOf(a)).toEqual([100])
  })

  it.each(['a handover', 'a grant'])(
    'are not duplicated by a transfer that the sender stored but never replicated (%s)',
    { tags: 'long' },
    async (transfer) => {
      await using cluster = await replicatedCluster({
        // With the arbiter, the evicted node would hand its transfer over through the store.
        arbiter: false,
        replicator: durable({ pruneAfterMs: 10_000 }),
      })
      const [a, b, c] = cluster.nodes
      const cut = () => void cluster.network.partition([a, c], [b])
      await c.stop()
      await start(cluster, c)
      await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
      await cluster.clock.advance('1s')
      dataOf(b).subscribe(Stock, ({ value }) => value.rights === 0 && cut())
      if (transfer === 'a grant') {
        await cluster.run(dataOf(b).update(Stock, (stock) => stock.transfer(dataOf(c).self, 100)))
        b.crash()
      } else await b.stop()
      await cluster.clock.until(() => rightsOf(a)[0] === 100, '2m')
      await cluster.run(dataOf(a).update(Stock, (stock) => stock.decrement(60)))
      const seen = new Set<number>()
      dataOf(c).subscribe(Stock, ({ value }) => seen.add(value.rights))
      cluster.network.heal()
      await start(cluster, b)
      await cluster.clock.advance('40s')

      expect([...seen]).toEqual([0])
      expect(rightsOf(a, b, c)).toEqual([40, 0, 0])
    },
  )

  it('pass from a replica id that is passed to retire() to the node that made the call', async () => {
    await using cluster = await replicatedCluster({
      nodes: 2,
      replicator: { pruneAfterMs: 20_000 },
    })
    const [a, b] = cluster.nodes
    await cluster.run(
      dataOf(a).update(Stock, (stock) => [stock.increment(100), stock.transfer('till', 70)]),
    )
    dataOf(b).retire('till')
    await cluster.clock.advance('50s')

    expect(rightsOf(a, b)).toEqual([30, 70])
  })

  it('are not taken over from a departed member by the leader while the leader is cut off from the only other member', () => {
    const { nodes, a, b, c } = three({ pruneAfterMs: 1_000 })
    c.update(Stock, (stock) => stock.increment(100))
    nodes.deliver()
    nodes.members([
      [a, 'Up'],
      [b, 'Up'],
    ])
    const rights = [true, true, true, false].map((isCut) => {
      nodes.loses = () => isCut
      a.replicator.housekeepingTick({ isLeader: true, areAllReachable: true })
      nodes.advance(30_000)
      return (a.replicator.table.find(Stock.name)!.value as BoundedCounter).rights
    })

    expect(rights).toEqual([0, 0, 0, 100])
  })

  it('pass from a leaving node to a member that runs a replicator, not to a member without one', async () => {
    await using cluster = await TestCluster.start({ nodes: 3 })
    const [a, b, c] = cluster.nodes
    await a.stop()
    await cluster.clock.until(() => [b, c].map(dataOf).every((data) => data.isComplete))
    await a.start()
    await cluster.run(dataOf(b).update(Stock, (stock) => stock.increment(100)))
    await cluster.clock.advance('10s')
    await b.stop()

    expect(dataOf(c).read(Stock)?.rights).toBe(100)
  })

  it('of a non-member replica are taken over only once, even if two nodes call retire() for that replica', async () => {
    await using cluster = await replicatedCluster({
      nodes: 2,
      replicator: { pruneAfterMs: 20_000 },
    })
    const [a, b] = cluster.nodes
    let holders: readonly string[] = []
    await cluster.run(
      dataOf(b).update(Stock, (stock) => {
        stock.increment(100)
        stock.transfer('a node of last year', 70)
        holders = stock.activeReplicas()
      }),
    )
    for (const node of [a, b]) for (const id of holders) dataOf(node).retire(id)
    await cluster.clock.advance('1m')

    expect([a, b].map((node) => dataOf(node).read(Stock)?.rights)).toEqual([70, 30])
  })
})

describe('garbage collection across restarts', { tags: 'long' }, () => {
  it('drops tombstones and deleted keys even if every process and store is replaced more often than tombstoneMs', async () => {
    await using cluster = await replicatedCluster({
      nodes: 2,
      replicator: durable({ tombstoneMs: 100_000 }),
    })
    const [a] = cluster.nodes
    const Prices = LWWMapKey.create<string, number>('prices')
    await cluster.run(dataOf(a).update(Prices, (map) => [map.put('fig', 1), map.remove('pear')]))
    await cluster.run(dataOf(a).delete(Session))
    const seen: string[] = []
    for (let i = 0; i < 3; i++) {
      await deploy(cluster, true)
      await cluster.clock.advance('45s')
      const updated = dataOf(a)
        .update(Session, () => {})
        .then(
          ({ type }) => type,
          ({ code }: { code: string }) => code,
        )
      const type = await cluster.run(updated)
      seen.push(`${(dataOf(a).read(Prices) as LWWMap<string, number>).tombstones} ${type}`)
    }

    expect([seen[0], seen[2]]).toEqual(['1 KEY_DELETED', '0 UpdateSuccess'])
  })

  it.each([
    ['never expires', {}],
    ['can expire', { 'v*': 86_400_000 }],
  ])(
    'keeps the stored copies at one size, although one of them rests between deploys (the key %s)',
    { tags: 'long' },
    async (_, expireAfterMs) => {
      const Views = GCounterKey.create('views')
      await using cluster = await replicatedCluster({
        nodes: 4,
        replicator: durable({ pruneAfterMs: 10_000, tombstoneMs: 240_000, expireAfterMs }),
      })
      let resting = cluster.nodes[3]!
      await resting.stop()
      const sizes: number[] = []
      for (let turn = 0; turn < 36; turn++) {
        await start(cluster, resting)
        await cluster.run(dataOf(resting).update(Views, (views) => views.increment()))
        await cluster.clock.advance('1s')
        resting = cluster.nodes[turn % 4]!
        await resting.stop()
        if (turn % 3 < 2) continue
        await cluster.clock.advance('110s')
        const records = await cluster.run(new MemoryStore(resting.disk).load())
        sizes.push(records.values().reduce((sum, { length }) => sum + length, 0))
      }

      expect(dataOf(cluster.nodes[0]).read(Views)?.value).toBe(36)
      expect(sizes[11]).toBeLessThan(1.3 * sizes[5]!)
    },
  )

  it(
    'drops all departed ids from a key that can expire, although each process updates it before the initial sync',
    { tags: 'long' },
    async () => {
      const Views = PNCounterMapKey.create<string>('views')
      await using cluster = await replicatedCluster({
        nodes: 4,
        replicator: durable({
          pruneAfterMs: 10_000,
          tombstoneMs: 240_000,
          expireAfterMs: { views: 86_400_000 },
        }),
      })
      let resting = cluster.nodes[3]!
      await resting.stop()
      for (let turn = 0; turn < 24; turn++) {
        await resting.start()
        await cluster.run(dataOf(resting).update(Views, (views) => views.increment('home')))
        await cluster.clock.until(() => dataOf(resting).isComplete)
        await cluster.clock.advance('1s')
        resting = cluster.nodes[turn % 4]!
        await resting.stop()
        if (turn % 3 === 2) await cluster.clock.advance('110s')
      }
      await cluster.clock.advance('10m')

      const views = dataOf(cluster.nodes[0]).read(Views) as PNCounterMap<string>
      expect([views.get('home'), spentReplicas(views)]).toEqual([24, []])
    },
  )

  it('keeps the deletion of a key that has left the durable keys, although the leader has no records of it', async () => {
    let keys = ['s*']
    await using cluster = await replicatedCluster({
      replicator: ({ name, disk }) => ({
        durable: { keys: name === 'a' ? ['other'] : keys, store: new MemoryStore(disk) },
      }),
    })
    const [a, b, c] = cluster.nodes
    await cluster.run(dataOf(b).update(Session, (counter) => counter.increment()))
    await cluster.clock.advance('1s')
    keys = ['other']
    for (const node of [b, c]) await node.stop()
    await start(cluster, b)
    await cluster.run(dataOf(a).delete(Session))
    await cluster.clock.advance('2m')
    await start(cluster, c)
    await cluster.clock.advance('5s')

    expect(cluster.nodes.map((node) => dataOf(node).read(Session))).toEqual([
      undefined,
      undefined,
      undefined,
    ])
  })

  it("forgets a departed replica's id without double-counting, although an older store that has the id returns", async () => {
    await using cluster = await replicatedCluster({
      replicator: durable({ pruneAfterMs: 10_000, tombstoneMs: 100_000 }),
    })
    const [a, b, c] = cluster.nodes
    const Likes = PNCounterMapKey.create<string>('likes')
    const like = (node: SimulatedNode) =>
      cluster.run(dataOf(node).update(Likes, (likes) => likes.increment('ada')))
    const { self: departed } = dataOf(c)
    await like(c)
    await Promise.all([b.stop(), c.stop()])
    b.crash({ losesDisk: true })
    await start(cluster, b)
    await cluster.clock.advance('120s')
    await b.stop()
    await cluster.clock.advance('60s')
    await like(a)
    await start(cluster, b)
    await cluster.clock.advance('5s')
    await b.stop()
    await cluster.clock.advance('160s')

    const likes = dataOf(a).read(Likes) as PNCounterMap<string>
    expect(likes.get('ada')).toBe(2)
    expect(new TextDecoder().decode(encodeState(likes))).not.toContain(departed)
  })

  it("keeps a departed replica's id for tombstoneMs after a peer reports that a store without facts may return", async () => {
    await using cluster = await replicatedCluster({
      replicator: durable({ pruneAfterMs: 10_000, tombstoneMs: 100_000 }),
    })
    const [a, b, c] = cluster.nodes
    const Likes = PNCounterMapKey.create<string>('likes')
    const { self: departed } = dataOf(c)
    const hasId = () =>
      new TextDecoder()
        .decode(encodeState(dataOf(a).read(Likes) as PNCounterMap<string>))
        .includes(departed)
    await cluster.run(dataOf(c).update(Likes, (likes) => likes.increment('ada')))
    await c.stop()
    await cluster.clock.advance('110s')

    const ages = [encodeFact({ kind: 'OutlivedEarlierRelease', at: 0 }, 0)]
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const)
      from.cluster.remoting.post(to.cluster.self, replicatorProtocol, {
        type: 'Ages',
        number: 0,
        ages,
      })
    await cluster.clock.advance('95s')
    expect(hasId()).toBe(true)

    await cluster.clock.advance('60s')
    expect(hasId()).toBe(false)
  })

  it('does not let an old store restore a removed set element, long after the node that added the element has left', async () => {
    await using cluster = await replicatedCluster({
      replicator: durable({ pruneAfterMs: 10_000, tombstoneMs: 150_000 }),
    })
    const [a, b, c] = cluster.nodes
    const Tags = ORSetKey.create<string>('tags')
    await cluster.run(dataOf(c).update(Tags, (tags) => tags.add('old')))
    await c.stop()
    await cluster.clock.advance('130s')
    await b.stop()
    await cluster.run(dataOf(a).update(Tags, (tags) => tags.remove('old')))
    await cluster.clock.advance('90s')
    await start(cluster, b)
    await cluster.clock.advance('5s')

    expect([a, b].map((node) => dataOf(node).read(Tags)?.size)).toEqual([0, 0])
  })
})
