import { TestCluster } from '@troupe/testkit/cluster'
import { MemoryLeases } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'
import { SingletonWatch } from './singleton-watch.ts'

/** Nodes whose singleton needs a lease; `taken`: somebody else has it at first. */
async function leased(isTaken = false, nodes = 3, arbiter = true) {
  const watch = new SingletonWatch()
  const leases = new MemoryLeases()
  const stranger = leases.for({ address: 'x:1', uid: 'x' })
  if (isTaken) await stranger.acquire()
  const cluster = await TestCluster.start({
    nodes,
    arbiter,
    start: (node) => watch.initOn(node, { lease: (owner) => leases.for(owner) }),
  })
  await cluster.clock.advance('3s')
  return Object.assign(cluster, { watch, leases, stranger })
}

describe('a singleton with a lease (ClusterSingletonManagerLeaseSpec)', () => {
  it('does not start until its node has acquired the lease', async () => {
    await using cluster = await leased(true)
    const { watch, stranger, clock } = cluster
    await clock.advance('10s')
    expect(watch.started).toEqual([])

    await stranger.release()
    await clock.until(() => watch.live === 'a', '3s')

    expect(watch.violations).toEqual([])
  })

  it('stops when the lease is lost, and restarts when the lease is acquired again', async () => {
    await using cluster = await leased()
    const { watch, stranger, leases, clock } = cluster
    expect(watch.live).toBe('a')

    leases.reset()
    await stranger.acquire()
    await clock.until(() => watch.live === '', '2s')
    await clock.advance('5s')
    expect(watch.started).toEqual(['a'])
    await stranger.release()
    await clock.until(() => watch.live === 'a', '3s')

    expect(watch.violations).toEqual([])
  })

  it('moves to the next node together with the lease when its node leaves', async () => {
    await using cluster = await leased()
    const { watch, leases, clock, nodes } = cluster

    await nodes[0].stop()
    await clock.until(() => watch.live === 'b', '3s')

    expect(leases.holder).toBe('b:2551')
    expect(watch.violations).toEqual([])
  })

  it(
    'stops on the minority side of a partition before its node shuts down, and that node does not acquire the lease again',
    { tags: 'long' },
    async () => {
      await using cluster = await leased(false, 5, false)
      const { watch, leases, clock, network, nodes } = cluster
      const [a, b, c, d, e] = nodes

      network.partition([a, b], [c, d, e])
      await clock.advance('15s')
      b.crash()
      await clock.until(() => watch.live === '', '25s')
      for (let i = 0; i < 30; i++) {
        await clock.advance('100ms')
        expect(leases.holder).toBeUndefined()
      }
      expect(a.isRunning).toBe(true)
      await clock.until(() => watch.live === 'c', '20s')

      expect(watch.violations).toEqual([])
    },
  )

  it('does not delay the graceful leave of a node that is still waiting for the lease', async () => {
    await using cluster = await leased(true)
    const { clock, nodes } = cluster
    const start = clock.now

    await nodes[0].stop()

    expect(clock.now - start).toBeLessThan(5_000)
  })
})
