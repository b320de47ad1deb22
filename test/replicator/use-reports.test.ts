import { LWWRegisterKey } from '@troupe/replicator'
import type { SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { MemoryStore } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'
import { three } from './machines.ts'

const Session = LWWRegisterKey.create<string>('session-1')
const PERIOD = 120_000
const expiring = { expireAfterMs: { 'session-*': PERIOD } }
/** Listing the keys is no use of them. */
const hasSession = (node: SimulatedNode): boolean => [...dataOf(node).keys()].includes(Session.name)

async function signIn(cluster: TestCluster, node: SimulatedNode): Promise<void> {
  await cluster.run(dataOf(node).update(Session, (session) => session.set('ada')))
}

/** Crashes a node, and starts it again once the others have removed it. Takes `forMs`, and the time of the start. */
async function crashFor(cluster: TestCluster, node: SimulatedNode, forMs: number): Promise<void> {
  node.crash()
  await cluster.clock.advance(forMs)
  await node.start()
  await cluster.clock.until(() => dataOf(node).isComplete)
}

it('a node reports the uses of a key at most every half period, and one message at a time', () => {
  const { nodes, a, b } = three(expiring)
  let [reports, isSilent] = [0, false]
  nodes.loses = (from, to, message) => {
    if (from === a && to === b && message.type === 'Ages') reports++
    return isSilent && message.type === 'AgesTaken'
  }
  const use = (key = Session): void => {
    a.update(key, (session) => session.set('ada'))
    nodes.deliver()
  }
  for (let i = 0; i < 12; i++, nodes.advance(PERIOD / 12)) use()
  expect(reports).toBe(2)

  isSilent = true
  for (let i = 2; i < 50; i++) use(LWWRegisterKey.create(`session-${i}`))
  expect(reports).toBe(3)
})

describe('while a node keeps crashing', { tags: 'long', timeout: 120_000 }, () => {
  it('an idle key in memory expires within 2.5 periods and about two minutes', async () => {
    await using cluster = await replicatedCluster({ replicator: expiring })
    const [a, b, c] = cluster.nodes
    await signIn(cluster, b)
    const usedAt = cluster.clock.now
    await cluster.clock.advance('1s')
    while (hasSession(a) && cluster.clock.now - usedAt < 5 * PERIOD)
      await crashFor(cluster, c, 30_000)

    expect(cluster.clock.now - usedAt).toBeGreaterThan(PERIOD)
    expect(cluster.clock.now - usedAt).toBeLessThan(2.5 * PERIOD + 180_000)
    expect(cluster.nodes.map(hasSession)).toEqual([false, false, false])
  })

  it('a key stays that only this node reads', async () => {
    await using cluster = await replicatedCluster({ replicator: expiring })
    const [, b, c] = cluster.nodes
    await signIn(cluster, b)
    for (let i = 0; i < 8; i++) {
      await cluster.clock.advance('50s')
      expect(dataOf(c).read(Session)?.value, `read ${i}`).toBe('ada')
      await cluster.clock.advance('1s')
      await crashFor(cluster, c, 30_000)
    }
  })

  it("a durable key stays until a period after the last crash, so that the node's copy cannot bring it back", async () => {
    await using cluster = await replicatedCluster({
      replicator: ({ disk }) => ({
        ...expiring,
        durable: { keys: ['session-*'], store: new MemoryStore(disk) },
      }),
    })
    const [a, , c] = cluster.nodes
    await signIn(cluster, a)
    await cluster.clock.advance('1s')
    const expired: string[] = []
    dataOf(a).subscribePrefix('session-', () => {}, { onDeleted: (name) => expired.push(name) })
    for (let i = 0; i < 12; i++) await crashFor(cluster, c, 45_000)
    expect(expired).toEqual([])
    await cluster.clock.advance(PERIOD + 20_000)

    expect(cluster.nodes.map(hasSession)).toEqual([false, false, false])
  })
})

describe('the last use of a key', { tags: 'long', timeout: 120_000 }, () => {
  it('outlives every node that has seen it', async () => {
    await using cluster = await replicatedCluster({ replicator: expiring })
    const [a, b, c] = cluster.nodes
    await signIn(cluster, a)
    for (let i = 0; i < 8; i++) {
      await cluster.clock.advance('70s')
      dataOf(b).read(Session)
    }
    await cluster.clock.advance('1s')
    for (const node of [b, a, c]) await crashFor(cluster, node, 20_000)
    await cluster.clock.advance('30s')
    expect(cluster.nodes.map(hasSession)).toEqual([true, true, true])

    await cluster.clock.advance(PERIOD)
    expect(cluster.nodes.map(hasSession)).toEqual([false, false, false])
  })

  it.each([
    ['just before its crash', PERIOD - 5_000, 1],
    ['for longer than reports may be missing', PERIOD / 2, 9],
  ])('counts although its node was cut off %s', async (_, pauseMs, reads) => {
    await using cluster = await replicatedCluster({
      replicator: expiring,
      arbiter: false,
      settings: { stableAfterMs: 3_600_000 },
    })
    const [a, b, c] = cluster.nodes
    await signIn(cluster, c)
    await cluster.clock.advance(PERIOD / 2 - 1_000)
    dataOf(c).read(Session)
    for (let i = 0; i < reads; i++) {
      await cluster.clock.advance(pauseMs)
      if (i === 0) cluster.network.partition([a, b], [c])
      dataOf(c).read(Session)
    }
    const { self } = c.cluster
    c.crash()
    await cluster.clock.advance('10s')
    a.cluster.down(self.address)
    await cluster.clock.advance(PERIOD - 11_000)
    expect(hasSession(a)).toBe(true)

    await cluster.clock.advance('1m')
    expect(hasSession(a)).toBe(false)
  })
})
