import { describe, expect, it } from 'vitest'
import { CapturedLogs } from '@troupe/testkit'
import { shardOf } from '../../packages/sharding/src/shard-id.ts'
import { ShardedCluster, type ShardedClusterOptions } from './sharded-cluster.ts'

const ids = Array.from({ length: 40 }, (_, i) => `account-${i}`)
const settings = { shards: 20, rebalanceMs: 1_000, restartAfterMs: 5_000 }

/** Three nodes on which all accounts run, and are remembered. */
async function rememberingCluster(
  options: Pick<ShardedClusterOptions, 'logger'> = {},
): Promise<ShardedCluster> {
  const sharded = await ShardedCluster.start({ ...options, rememberEntities: true, settings })
  await Promise.all(ids.map((id) => sharded.where('a', id)))
  return sharded
}

const live = ({ log }: ShardedCluster) => ids.filter((id) => log.liveOf(id).length === 1)

describe('remembered entities', { timeout: 60_000 }, () => {
  it('restart on other nodes after their node crashes', { tags: 'long' }, async () => {
    await using sharded = await rememberingCluster()
    sharded.node('b').crash()
    expect(live(sharded).length).toBeLessThan(ids.length)

    await sharded.cluster.clock.until(() => live(sharded).length === ids.length, '15s')
    expect(sharded.log.violations).toEqual([])
  })

  it('restart on the new owner after their shard is rebalanced (actor-ts #632)', async () => {
    await using sharded = await ShardedCluster.start({ rememberEntities: true, settings }, [
      'a',
      'b',
    ])
    await Promise.all(ids.map((id) => sharded.where('a', id)))
    await sharded.node('c').start()
    await sharded.cluster.clock.advance('15s')

    expect(live(sharded)).toEqual(ids)
    expect(sharded.log.instances.filter(({ node }) => node === 'c').length).toBeGreaterThan(0)
    expect(sharded.hosted['c']).toBe(6)
    expect(sharded.log.violations).toEqual([])
  })

  it('restart after all nodes have crashed and started again', async () => {
    await using sharded = await rememberingCluster()
    for (const node of sharded.cluster.nodes) node.crash()
    await sharded.cluster.form()

    await sharded.cluster.clock.until(() => live(sharded).length === ids.length, '20s')
    expect(sharded.log.violations).toEqual([])
  })

  it('restart once restartAfterMs has passed if they fail or stop without passivating', async () => {
    await using sharded = await rememberingCluster()
    sharded.ref('a', 'account-1').tell({ type: 'Fail' })
    sharded.ref('a', 'account-2').tell({ type: 'Close' })
    await sharded.cluster.clock.advance('4s')
    expect(live(sharded)).toEqual(ids.filter((id) => id !== 'account-1' && id !== 'account-2'))

    await sharded.cluster.clock.advance('2s')
    expect(live(sharded)).toEqual(ids)
  })

  it('restart after a full cluster restart with a different number of shards', async () => {
    const changing = { ...settings }
    await using sharded = await ShardedCluster.start({ rememberEntities: true, settings: changing })
    await Promise.all(ids.map((id) => sharded.where('a', id)))
    for (const node of sharded.cluster.nodes) node.crash()
    changing.shards = 7
    await sharded.cluster.form()
    expect(sharded.log.liveOf('account-1')).toEqual([])

    await sharded.cluster.clock.until(() => live(sharded).length === ids.length, '20s')
    expect(sharded.log.violations).toEqual([])
  })

  it(
    'restart once the disks become readable, after two minutes of read failures at startup',
    { tags: 'long' },
    async () => {
      await using sharded = await rememberingCluster()
      const { clock, nodes } = sharded.cluster
      for (const node of nodes) node.crash()
      const mended = nodes.map((node) => node.troubleDisk({ type: 'Failing', chance: 1 }))
      await Promise.all(nodes.map((node) => node.start()))
      sharded.ref('a', 'account-1').tell({ type: 'Note', from: 'a', n: 1 })
      await clock.advance('2m')
      expect(live(sharded)).toEqual([])

      for (const mend of mended) mend()
      await clock.until(() => live(sharded).length === ids.length, '60s')
      expect(sharded.books.of('account-1', 'a')).toEqual([1])
      expect(sharded.drops).toEqual([])
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    "run on other nodes while one node's disk is unreadable, and on that node again once the disk recovers",
    { tags: 'long' },
    async () => {
      await using sharded = await rememberingCluster()
      const { clock } = sharded.cluster
      const b = sharded.node('b')
      b.crash()
      const mend = b.troubleDisk({ type: 'Failing', chance: 1 })
      await b.start()
      sharded.ref('b', 'account-1').tell({ type: 'Note', from: 'b', n: 1 })
      await clock.until(() => live(sharded).length === ids.length, '20s')
      await clock.advance('20s')
      expect(sharded.on('b').state.shards).toEqual([])
      expect(sharded.books.of('account-1', 'b')).toEqual([1])

      mend()
      await clock.until(() => sharded.on('b').state.entities > 8, '40s')
      await clock.until(() => live(sharded).length === ids.length, '10s')
      expect(sharded.drops).toEqual([])
      expect(sharded.log.violations).toEqual([])
    },
  )

  it('restart when the only node that has them on disk joins later', { tags: 'long' }, async () => {
    await using sharded = await ShardedCluster.start({ rememberEntities: true, settings })
    const [a, b, c] = sharded.cluster.nodes
    c.crash()
    await Promise.all(ids.map((id) => sharded.where('a', id)))
    a.crash({ losesDisk: true })
    b.crash()
    await Promise.all([a.start(), c.start()])
    await sharded.cluster.clock.until(() => sharded.cluster.isFormed(['a', 'c']))
    await sharded.cluster.clock.advance('5s')
    expect(live(sharded)).toEqual([])
    await b.start()

    await sharded.cluster.clock.until(() => live(sharded).length === ids.length, '20s')
    expect(sharded.log.violations).toEqual([])
  })

  it('all restart even if their node is paused and fenced in the middle of starting them', async () => {
    await using sharded = await ShardedCluster.start({
      rememberEntities: true,
      settings: { ...settings, startsPerSecond: 10 },
    })
    await Promise.all(ids.map((id) => sharded.where('a', id)))
    const { clock } = sharded.cluster
    const b = sharded.node('b')
    await b.restart()
    await clock.until(() => ids.some((id) => sharded.log.liveOf(id)[0]?.node === 'b'), '10s')
    const resume = b.pause()
    await clock.advance('3500ms')
    resume()
    await clock.until(() => b.cluster.isFenced, '1s')

    await clock.until(() => live(sharded).length === ids.length, '15s')
    expect(sharded.log.violations).toEqual([])
  })
})

describe('the rememberEntities option', { timeout: 60_000 }, () => {
  it(
    'forgets an entity that passivates itself, and remembers it again after its next message',
    { tags: 'long' },
    async () => {
      await using sharded = await rememberingCluster()
      sharded.ref('a', 'account-1').tell({ type: 'Rest' })
      sharded.ref('a', 'account-2').tell({ type: 'Rest' })
      await sharded.cluster.clock.advance('1s')
      await sharded.where('b', 'account-2')
      for (const node of sharded.cluster.nodes) node.crash()
      await sharded.cluster.form()
      await sharded.cluster.clock.advance('20s')

      expect(live(sharded)).toEqual(ids.filter((id) => id !== 'account-1'))
    },
  )

  it('forgets a passivating entity even if its shard moves before the entity has stopped', async () => {
    await using sharded = await rememberingCluster()
    const { clock } = sharded.cluster
    const [home] = sharded.log.liveOf('account-1')
    const from = home?.node ?? ''
    sharded.ref(from, 'account-1').tell({ type: 'Rest' })
    sharded.ref(from, 'account-1').tell({ type: 'Nap', forMs: 500 })
    await clock.advance(100)
    await sharded.cluster.run(sharded.node(from).stop())
    await clock.advance('20s')

    expect(live(sharded)).toEqual(ids.filter((id) => id !== 'account-1'))
  })

  it('remembers entities that were started with EntityRef.start, on any node', async () => {
    await using sharded = await ShardedCluster.start({ rememberEntities: true, settings })
    const { cluster } = sharded
    await Promise.all(
      ids.map((id) => cluster.run(sharded.ref('a', id).start({ timeoutMs: 5_000 }))),
    )
    expect(live(sharded)).toEqual(ids)
    expect(new Set(sharded.log.instances.map(({ node }) => node)).size).toBe(3)
    expect((await sharded.where('b', 'account-1')).handled).toBe(1)
    for (const node of cluster.nodes) node.crash()
    await cluster.form()

    await cluster.clock.until(() => live(sharded).length === ids.length, '20s')
  })

  it('disables idle passivation', async () => {
    await using sharded = await ShardedCluster.start({
      rememberEntities: true,
      settings: { ...settings, passivateAfterMs: 2_000 },
    })
    await sharded.where('a', 'account-1')
    await sharded.cluster.clock.advance('10s')

    expect(sharded.log.liveOf('account-1')).toHaveLength(1)
  })

  it('restarts remembered entities at the startsPerSecond rate, but at once if a message arrives for one (akka #20744, akka.net #7447)', async () => {
    await using sharded = await ShardedCluster.start({
      nodes: 1,
      rememberEntities: true,
      settings: { ...settings, startsPerSecond: 10 },
    })
    await Promise.all(ids.map((id) => sharded.where('a', id)))
    await sharded.node('a').restart()
    await sharded.cluster.clock.until(() => live(sharded).length > 0, '10s')
    await sharded.cluster.clock.advance('1s')
    expect(live(sharded).length).toBeGreaterThan(8)
    expect(live(sharded).length).toBeLessThan(15)

    const last = ids.find((id) => sharded.log.liveOf(id).length === 0) ?? ''
    await sharded.where('a', last, 50)
    await sharded.cluster.clock.advance('4s')
    expect(live(sharded)).toEqual(ids)
  })

  it(
    'does not block a graceful leave, or lose a message to a new entity, while all disks are full',
    { tags: 'long' },
    async () => {
      await using sharded = await rememberingCluster()
      const { clock, world, nodes } = sharded.cluster
      const home = nodes.find(({ name }) =>
        sharded.on(name).state.shards.includes(shardOf('new', 20)),
      )
      const sender = home?.name === 'a' ? 'b' : 'a'
      const freed = nodes.map((node) => node.troubleDisk({ type: 'Full' }))
      sharded.ref(sender, 'new').tell({ type: 'Note', from: sender, n: 1 })
      await clock.advance('1s')
      const startedAt = world.now
      await sharded.cluster.run(home?.stop() ?? Promise.reject(new Error('it has no home')))
      expect(world.now - startedAt).toBeLessThan(8_000)

      for (const free of freed) free()
      await clock.advance('5s')
      expect(sharded.books.of('new', sender)).toEqual([1])
      expect(sharded.drops).toEqual([])
    },
  )

  it('delays new entities while all disks are full, but keeps running entities working and loses no message', async () => {
    const logs = new CapturedLogs()
    await using sharded = await rememberingCluster({ logger: () => logs.logger })
    const freed = sharded.cluster.nodes.map((node) => node.troubleDisk({ type: 'Full' }))
    sharded.ref('a', 'new').tell({ type: 'Note', from: 'a', n: 1 })
    sharded.ref('a', 'account-1').tell({ type: 'Note', from: 'a', n: 1 })
    await sharded.cluster.clock.advance('5s')
    expect(live(sharded)).toEqual(ids)
    expect(sharded.books.of('account-1', 'a')).toEqual([1])
    expect(sharded.log.liveOf('new')).toEqual([])
    const phrase = 'remembered entities could not be stored; new ones wait'
    const said = logs.records.filter((record) => record.phrase === phrase)
    expect(new Set(said.map(({ fields }) => fields['reason']))).toEqual(new Set(['StoreFailure']))

    for (const free of freed) free()
    await sharded.cluster.clock.advance('5s')

    expect(sharded.books.of('new', 'a')).toEqual([1])
    expect(sharded.drops).toEqual([])
  })
})
