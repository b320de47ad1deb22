import { describe, expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 20 }, (_, i) => `account-${i}`)

describe('the entities on the last of three nodes', { timeout: 30_000 }, () => {
  it('keep running when a second node has crashed and the third node shuts down before its graceful leave can complete', async () => {
    // Longer than it takes to leave: the crash of b is not decided before c is gone.
    await using sharded = await ShardedCluster.start({
      clusterSettings: { stableAfterMs: 20_000 },
      arbiter: false,
    })
    const { clock } = sharded.cluster
    for (const id of ids) await sharded.where('a', id)
    const onA = ids.filter((id) => sharded.log.liveOf(id)[0]?.node === 'a')

    sharded.node('b').crash()
    await clock.advance('2500ms')
    await sharded.node('c').stop()
    expect(sharded.node('a').cluster.state.unreachable.length).toBeGreaterThan(0)
    const before = sharded.log.instances.filter(({ id }) => onA.includes(id)).length
    await clock.advance('60s')

    expect(onA.length).toBeGreaterThan(0)
    expect(sharded.node('a').isRunning).toBe(true)
    // None of them had to end and to start again.
    expect(sharded.log.instances.filter(({ id }) => onA.includes(id))).toHaveLength(before)
    for (const id of ids) expect((await sharded.where('a', id)).node).toBe('a')
    expect(sharded.log.violations).toEqual([])
  })
})
