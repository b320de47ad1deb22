import { LWWMapKey } from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { areEqual, dataOf, replicatedCluster } from './fixture.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const TEN_MINUTES_MS = 600_000
const TWO_MINUTES_MS = 120_000
const CLOCK_BEHIND =
  'clock skew: this node is more than a minute behind most others and rejects their writes. Correct its clock'

describe('a node that restarts with its clock ten minutes behind', () => {
  it('reports clock skew and does not finish its initial sync until the clock is corrected', async () => {
    await using cluster = await replicatedCluster()
    const [a, , c] = cluster.nodes
    await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 3)))
    c.jumpWall(-TEN_MINUTES_MS)
    await c.restart()
    await cluster.form()
    const waits = dataOf(c).whenComplete({ timeoutMs: 60_000 })
    await expect(cluster.run(waits)).rejects.toMatchObject({
      code: 'NOT_COMPLETE',
      message: expect.stringContaining('clock skew'),
    })
    expect(dataOf(c).read(Prices)).toBeUndefined()
    expect(dataOf(c).isComplete).toBe(false)
    expect(dataOf(c).health).toMatchObject({ isHealthy: false })

    c.jumpWall(TEN_MINUTES_MS)
    await cluster.run(dataOf(c).whenComplete({ timeoutMs: 10_000 }))
    expect(dataOf(c).read(Prices)?.toJSON()).toEqual({ apple: 3 })
    expect(dataOf(c).health).toEqual({ isHealthy: true })
    expect(areEqual(cluster)).toBe(true)
  })
})

it('a running node whose clock falls behind is unhealthy until the clock is corrected, but isComplete stays true', async () => {
  const logs = new CapturedLogs()
  await using cluster = await replicatedCluster({ logger: () => logs.logger })
  const [a, , c] = cluster.nodes
  c.jumpWall(-TEN_MINUTES_MS)
  await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 3)))
  await cluster.clock.advance('20s')

  expect(dataOf(c).read(Prices)?.get('apple')).toBeUndefined()
  expect(dataOf(c).health).toMatchObject({ isHealthy: false, reason: CLOCK_BEHIND })
  expect(logs.withPhrase(CLOCK_BEHIND)).not.toHaveLength(0)
  expect(dataOf(c).isComplete).toBe(true)

  c.jumpWall(TEN_MINUTES_MS)
  await cluster.clock.advance('10s')
  expect(dataOf(c).read(Prices)?.get('apple')).toBe(3)
  expect(cluster.nodes.map((node) => dataOf(node).health)).toEqual(
    cluster.nodes.map(() => ({ isHealthy: true })),
  )
  const { length } = logs.withPhrase(CLOCK_BEHIND)
  await cluster.clock.advance('30s')
  expect(logs.withPhrase(CLOCK_BEHIND)).toHaveLength(length)
})

it('a node whose clock is ahead is unhealthy while the other nodes reject its write, and recovers once they accept it', async () => {
  const logs = new CapturedLogs()
  await using cluster = await replicatedCluster({ logger: () => logs.logger })
  const [a, b, c] = cluster.nodes
  const isHealthy = () => [a, b, c].map((node) => dataOf(node).health.isHealthy)
  a.jumpWall(TWO_MINUTES_MS)
  await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 3)))
  await cluster.clock.advance('20s')

  expect(isHealthy()).toEqual([false, true, true])
  expect(dataOf(a).health.reason).toMatch(/clock skew: this node is.* ahead .* restart it/)
  expect(logs.withPhrase(dataOf(a).health.reason ?? '')).not.toHaveLength(0)

  // By now it is a minute later everywhere, and what was written is no longer far ahead.
  await cluster.clock.advance('80s')
  expect(dataOf(b).read(Prices)?.get('apple')).toBe(3)
  expect(isHealthy()).toEqual([true, true, true])
})

it('a node whose clock is ahead does not prevent a restarted node from finishing its initial sync', async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  a.jumpWall(TEN_MINUTES_MS)
  await cluster.run(dataOf(a).update(Prices, (map) => map.put('apple', 3)))
  await c.restart()
  await cluster.form()

  await cluster.run(dataOf(c).whenComplete({ timeoutMs: 10_000 }))
  expect([b, c].map((node) => dataOf(node).health.isHealthy)).toEqual([true, true])
})
