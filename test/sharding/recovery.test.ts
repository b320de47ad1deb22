import { localClusterSettings } from '@troupe/cluster'
import { defaultClusterSettings } from '@troupe/cluster/spi'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { shardingProtocols } from '../../packages/sharding/src/protocol.ts'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 60 }, (_, i) => `account-${i}`)

/**
 * Asks all entities from `name`, as an application would: again when there is no answer within half a
 * second. Returns how long the slowest took, in virtual milliseconds.
 */
async function slowestAnswer(sharded: ShardedCluster, name: string): Promise<number> {
  const { world } = sharded.cluster
  const askedAt = world.now
  const ask = async (id: string): Promise<number> => {
    for (;;) {
      const reply = await sharded.where(name, id, 500).catch(() => undefined)
      if (reply !== undefined) return world.now - askedAt
      if (world.now - askedAt > 60_000) throw new Error(`${id} does not answer`)
    }
  }
  return Math.max(...(await sharded.cluster.run(Promise.all(ids.map(ask)))))
}

describe('a node that is downed because of a broken link, and is partitioned before it learns that it was downed', () => {
  it(
    'stops its entities before they start on other nodes (akka #22870, #17200)',
    { tags: 'long' },
    async () => {
      const nodes = ['a', 'b', 'c', 'd', 'e']
      await using sharded = await ShardedCluster.start({ nodes })
      const { clock, network } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)

      const mend = network.cutOneWay('e', 'd')
      const isSuspected = (): boolean => sharded.node('a').cluster.state.unreachable.length === 2
      await clock.until(isSuspected, '20s')
      // The picture has to stay the same for three seconds. The others notice this only after the decision.
      await clock.advance(1_500)
      network.partition(['a', 'b', 'c'], ['d', 'e'])
      for (let i = 0; i < 150; i++) {
        // The two find each other again, which has them wait anew before they go.
        if (i === 45) mend()
        for (const id of ids) sharded.ref('a', id).tell({ type: 'Note', from: 'a', n: i })
        await clock.advance(100)
      }

      expect(Object.keys(sharded.hosted)).toEqual(['a', 'b', 'c'])
      for (const id of ids) expect(['a', 'b', 'c']).toContain((await sharded.where('a', id)).node)
      expect(sharded.log.violations).toEqual([])
    },
  )
})

describe('a downed node', () => {
  it('shuts down within 500 ms even if it runs the shard coordinator', async () => {
    await using sharded = await ShardedCluster.start({ arbiter: false })
    const { clock, world } = sharded.cluster
    await sharded.where('b', 'account-1')
    const a = sharded.node('a')
    expect(sharded.on('b').state.coordinator?.address).toBe(a.cluster.self.address)
    const before = world.now
    sharded.node('b').cluster.down(a.cluster.self.address)
    await clock.until(() => !a.isRunning, '10s')

    expect(world.now - before).toBeLessThan(500)
  })
})

describe('sharding after a node crash', { timeout: 30_000 }, () => {
  it(
    "restarts the node's entities on other nodes within 11 s, and never runs an entity twice (akka #29131, #29034, #32892)",
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start()
      for (const id of ids) await sharded.where('a', id)
      sharded.node('b').crash()
      await sharded.cluster.clock.advance(500)

      const tookMs = await slowestAnswer(sharded, 'a')

      // Noticed after two to three seconds, removed three later, and three more for a split.
      expect(tookMs).toBeLessThan(11_000)
      expect(sharded.hosted['b']).toBeUndefined()
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    'logs the removed node and the time until its shards are reallocated, and lists those shards as waiting in clusterStats',
    { tags: 'long' },
    async () => {
      const logs = new CapturedLogs()
      const phrase =
        'shards of a removed node are reallocated after the removal margin; their messages are buffered until then'
      await using sharded = await ShardedCluster.start({
        logger: () => logs.logger,
        arbiter: false,
      })
      for (const id of ids) await sharded.where('a', id)
      const { shards } = sharded.on('c').state
      sharded.node('c').crash()
      await sharded.cluster.clock.until(() => logs.withPhrase(phrase).length > 0, '20s')

      const [line, ...others] = logs.withPhrase(phrase)
      expect(others).toEqual([])
      expect(line?.fields).toMatchObject({ node: 'c:2551', shards: shards.length })
      const wallMs = sharded.node('a').system.platform.clock.wallMs()
      const { stableAfterMs } = sharded.node('a').cluster.settings
      const leftMs = Date.parse(String(line?.fields['until'])) - wallMs
      expect(leftMs).toBeGreaterThan(stableAfterMs - 100)
      expect(leftMs).toBeLessThanOrEqual(stableAfterMs)
      const stats = sharded.on('b').clusterStats({ timeoutMs: 1_000 })
      const { waiting } = await sharded.cluster.run(stats)
      expect(new Set(waiting.keys())).toEqual(new Set(shards))
      expect(Math.max(...waiting.values())).toBeLessThanOrEqual(stableAfterMs)
    },
  )

  it.each([
    [20_000, 50_000],
    [10_000, 30_000],
    [7_000, 24_000],
  ])(
    'with stableAfterMs set to %i, serves every entity again within about %i ms',
    { tags: 'long' },
    async (stableAfterMs, withinMs) => {
      const clusterSettings = { ...defaultClusterSettings, stableAfterMs }
      await using sharded = await ShardedCluster.start({ clusterSettings })
      for (const id of ids) await sharded.where('a', id)
      sharded.node('b').crash()

      // Half a second is the time between two attempts of whoever asks.
      expect(await slowestAnswer(sharded, 'a')).toBeLessThanOrEqual(withinMs + 500)
    },
  )

  it(
    'serves every entity again within 2 s if the node restarts at once',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ arbiter: false })
      for (const id of ids) await sharded.where('a', id)
      await sharded.node('b').restart()

      expect(await slowestAnswer(sharded, 'c')).toBeLessThan(2_000)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it('serves every entity again within 2 s if the requests start 100 ms after the node restarts', async () => {
    await using sharded = await ShardedCluster.start({ arbiter: false })
    for (const id of ids) await sharded.where('a', id)
    await sharded.node('b').restart()
    await sharded.cluster.clock.advance('100ms')

    expect(await slowestAnswer(sharded, 'c')).toBeLessThan(2_000)
  })

  it(
    "reallocates the node's shards before the removal margin ends if the node restarts after its removal",
    { tags: 'long' },
    async () => {
      const clusterSettings = { ...localClusterSettings(), stableAfterMs: 10_000 }
      await using sharded = await ShardedCluster.start({ clusterSettings })
      const { clock } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      sharded.node('b').crash()
      await clock.until(() => sharded.node('a').cluster.state.members.length === 2, '30s')
      await clock.advance('1s')
      await sharded.node('b').start()

      expect(await slowestAnswer(sharded, 'c')).toBeLessThan(2_000)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    'does not make a later coordinator wait again for a removal margin that has already passed',
    { tags: 'long' },
    async () => {
      const clusterSettings = { ...localClusterSettings(), stableAfterMs: 10_000 }
      await using sharded = await ShardedCluster.start({ clusterSettings, nodes: 4 })
      const { clock } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      sharded.node('d').crash()
      await clock.until(() => sharded.node('a').cluster.state.members.length === 3, '60s')
      await clock.advance('11s')
      // Those that follow have started anew since, and have not seen that node go.
      for (const name of ['b', 'c']) {
        await sharded.node(name).stop()
        await sharded.node(name).start()
        await sharded.formed()
      }
      await sharded.node('a').stop()

      expect(sharded.on('b').state.coordinator?.address).toBe('b:2551')
      expect(await slowestAnswer(sharded, 'b')).toBeLessThan(1_000)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    "reallocates a crashed coordinator node's shards in later epochs, and keeps the other nodes' shards in place (actor-ts #1188)",
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ arbiter: false })
      const before = new Map<string, { node: string; epoch: number }>()
      for (const id of ids) before.set(id, await sharded.where('b', id))
      await sharded.node('a').restart()

      expect(await slowestAnswer(sharded, 'c')).toBeLessThan(3_000)
      for (const [id, { node, epoch }] of before) {
        const now = await sharded.where('c', id)
        if (node === 'a') expect(now.epoch).toBeGreaterThan(epoch)
        else expect(now).toMatchObject({ node, epoch })
      }
      expect(sharded.on('c').state.coordinator?.address).toBe('b:2551')
      expect(sharded.log.violations).toEqual([])
    },
  )

  it('serves every entity within 4 s after a region reports a later coordinator term for which no state is stored', async () => {
    await using sharded = await ShardedCluster.start({ settings: { shards: 100 } })
    const { clock } = sharded.cluster
    await sharded.where('c', ids[0] ?? '')
    const [a, b] = [sharded.node('a'), sharded.node('b')]
    // b has heard of a later coordinator, of which nothing is left.
    const term = Math.floor(a.system.platform.clock.wallMs() / 1_000) + 100
    const region = { shards: 100, hosted: new Map(), isHosting: true, isLeaving: false }
    const options = new Map()
    const { toCoordinator } = shardingProtocols('ledger', 100)
    b.cluster.remoting.post(a.cluster.self, toCoordinator, {
      type: 'Register',
      ...region,
      term,
      options,
    })
    await clock.advance(100)

    expect(await slowestAnswer(sharded, 'c')).toBeLessThan(4_000)
    expect(sharded.log.violations).toEqual([])
  })

  it('keeps serving the entities on the surviving nodes if the crashed node was the coordinator', async () => {
    await using sharded = await ShardedCluster.start()
    const homes = new Map<string, string>()
    for (const id of ids) homes.set(id, (await sharded.where('b', id)).node)
    sharded.node('a').crash()

    for (const [id, node] of homes) {
      if (node === 'c') expect((await sharded.where('b', id, 100)).handled).toBe(2)
    }
  })

  it(
    'serves every entity again within 4 s when the nodes crash and restart in turn every few seconds',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ arbiter: false })
      const names = ['a', 'b', 'c']
      for (const id of ids) await sharded.where('a', id)
      const slowest: number[] = []
      for (let round = 0; round < 9; round++) {
        await sharded.node(names[round % 3] ?? 'a').restart()
        slowest.push(await slowestAnswer(sharded, names[(round + 1) % 3] ?? 'a'))
        await sharded.cluster.clock.advance('3s')
      }

      expect(Math.max(...slowest)).toBeLessThan(4_000)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    'serves every entity within 3 s once the cluster has formed again, if all nodes crashed',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start()
      for (const id of ids) await sharded.where('a', id)
      for (const node of sharded.cluster.nodes) node.crash()
      await sharded.cluster.clock.advance('1s')
      await sharded.cluster.form()

      expect(await slowestAnswer(sharded, 'b')).toBeLessThan(3_000)
      for (const id of ids)
        expect(await sharded.where('a', id)).toMatchObject({ epoch: expect.any(Number) as number })
      expect(sharded.log.violations).toEqual([])
    },
  )
})

describe('a coordinator whose wall clock is an hour ahead', { timeout: 30_000 }, () => {
  const HOUR_MS = 3_600_000

  it.each([
    ['from the start', 0, HOUR_MS],
    ['since just before the requests', HOUR_MS, 0],
  ])(
    'allocates shards without delay (the clock has been ahead %s)',
    async (_, laterMs, earlierMs) => {
      await using sharded = await ShardedCluster.start({}, [])
      sharded.node('a').jumpWall(earlierMs)
      await sharded.cluster.form()
      expect(sharded.on('b').state.coordinator?.address).toBe('a:2551')
      sharded.node('a').jumpWall(laterMs)

      expect(await slowestAnswer(sharded, 'b')).toBeLessThan(1_000)
    },
  )

  it('hands over to a successor that serves all entities within a second', async () => {
    await using sharded = await ShardedCluster.start()
    sharded.node('a').jumpWall(HOUR_MS)
    for (const id of ids) await sharded.where('b', id)
    await sharded.node('a').stop()

    expect(await slowestAnswer(sharded, 'b')).toBeLessThan(1_000)
    expect(sharded.log.violations).toEqual([])
  })
})

describe('sharding during a network partition', { timeout: 30_000 }, () => {
  it(
    "stops the minority's entities before the majority starts them",
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ nodes: 5 })
      const { clock, network } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      network.partition(['a', 'b'], ['c', 'd', 'e'])
      await clock.advance(500)

      const tookMs = await slowestAnswer(sharded, 'd')

      expect(tookMs).toBeLessThan(12_000)
      expect(sharded.log.violations).toEqual([])
      for (const id of ids) {
        expect(sharded.log.liveOf(id).every(({ node }) => 'cde'.includes(node))).toBe(true)
      }
    },
  )

  it('moves no entities and delivers the waiting messages if the partition heals within 2 s', async () => {
    await using sharded = await ShardedCluster.start()
    const { clock, network } = sharded.cluster
    for (const id of ids) await sharded.where('a', id)
    const before = sharded.log.instances.length
    network.partition(['a', 'b'], ['c'])
    await clock.advance('1s')
    for (const id of ids) sharded.ref('a', id).tell({ type: 'Note', from: 'a', n: 1 })
    await clock.advance('1s')
    network.heal()
    await clock.advance('2s')

    expect(sharded.log.instances).toHaveLength(before)
    for (const id of ids) expect(sharded.books.of(id, 'a')).toEqual([1])
  })

  it(
    "stops the minority's entities before the majority starts them, even if the minority's leader crashes before its downing decision",
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ nodes: 5 })
      const { clock, network } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      const onB = ids.filter((id) => sharded.log.liveOf(id)[0]?.node === 'b')
      network.partition(['a', 'b'], ['c', 'd', 'e'])
      // a, which decides for its side, dies just before it has; b has to notice that first, and to wait anew.
      await clock.advance('4.8s')
      sharded.node('a').crash()
      await slowestAnswer(sharded, 'd')

      expect(onB.length).toBeGreaterThan(0)
      expect(sharded.log.violations).toEqual([])
    },
  )

  it(
    'serves all entities again, without running any twice, after an unstable partition heals',
    { tags: 'long' },
    async () => {
      await using sharded = await ShardedCluster.start({ nodes: 5 })
      const { clock, network } = sharded.cluster
      for (const id of ids) await sharded.where('a', id)
      const onB = ids.filter((id) => sharded.log.liveOf(id)[0]?.node === 'b')
      // b sees nobody else for long enough, but nothing is ever stable enough for a decision.
      network.partition(['b'], ['a', 'c', 'd', 'e'])
      for (let i = 0; i < 4; i++) {
        await clock.advance('2s')
        network.partition(['b'], ['a', 'c', 'd'], ['e'])
        await clock.advance('2s')
        network.partition(['b'], ['a', 'c', 'd', 'e'])
      }
      await clock.advance('500ms')
      network.heal()

      expect(onB.length).toBeGreaterThan(0)
      expect(await slowestAnswer(sharded, 'd')).toBeLessThan(20_000)
      expect(sharded.log.violations).toEqual([])
    },
  )
})
