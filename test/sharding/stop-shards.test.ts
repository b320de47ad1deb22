import { ShardingError } from '@troupe/sharding'
import { describe, expect, it } from 'vitest'
import { shardOf } from '../../packages/sharding/src/shard-id.ts'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 60 }, (_, i) => `account-${i}`)
const settings = { shards: 12 }
const isOf = (shards: readonly number[]) => (id: string) => shards.includes(shardOf(id, 12))

describe('Shards.stopShards (StopShardsSpec)', { timeout: 30_000 }, () => {
  it('stops the entities of the given shards on all nodes, and a later message starts them again', async () => {
    await using sharded = await ShardedCluster.start({ settings })
    const { clock } = sharded.cluster
    for (const id of ids) await sharded.where('a', id)
    const wanted = [0, 3, 4, 11]
    const meant = ids.filter(isOf(wanted))
    const others = ids.filter((id) => !isOf(wanted)(id))
    for (const id of meant) sharded.ref('b', id).tell({ type: 'Note', from: 'b', n: 1 })

    await sharded.cluster.run(sharded.on('b').stopShards(wanted, { timeoutMs: 5_000 }))

    expect(sharded.books.size).toBe(meant.length)
    expect(meant.filter((id) => sharded.log.liveOf(id).length > 0)).toEqual([])
    expect(others.filter((id) => sharded.log.liveOf(id).length !== 1)).toEqual([])
    await clock.advance('10s')
    expect(Object.values(sharded.hosted).reduce((sum, each) => sum + each, 0)).toBe(8)

    for (const id of ids) await sharded.where('c', id, 1_000)
    expect(sharded.log.violations).toEqual([])
    expect(sharded.drops).toEqual([])
  })

  it('resolves under continuous traffic, and the shard restarts in a later epoch without losing messages', async () => {
    await using sharded = await ShardedCluster.start({ settings })
    const { clock } = sharded.cluster
    const { epoch } = await sharded.where('a', '42')
    let isOver = false
    let n = 0
    const traffic = (async () => {
      while (!isOver) {
        sharded.ref('a', '42').tell({ type: 'Note', from: 'a', n: ++n })
        await clock.advance(5)
      }
    })()

    const shard = shardOf('42', 12)
    await sharded.cluster.run(sharded.on('c').stopShards([shard], { timeoutMs: 5_000 }))
    isOver = true
    await traffic

    expect((await sharded.where('b', '42')).epoch).toBeGreaterThan(epoch)
    expect(sharded.books.of('42', 'a')).toEqual(Array.from({ length: n }, (_, i) => i + 1))
    expect(sharded.log.violations).toEqual([])
  })

  it('rejects on a timeout with an error that names the shards', async () => {
    await using sharded = await ShardedCluster.start({ settings })
    await sharded.where('a', '42')
    let finish: () => void = () => {}
    sharded.ref('a', '42').tell({ type: 'Work', until: new Promise((r) => (finish = r)) })
    await sharded.cluster.clock.settle()

    const shard = shardOf('42', 12)
    const stopping = sharded.on('a').stopShards([shard], { timeoutMs: 1_000 })
    await expect(sharded.cluster.run(stopping)).rejects.toThrow(
      `shards ${shard} of ledger have not all stopped within 1000 ms`,
    )
    finish()
  })

  it('completes even if the coordinator leaves meanwhile', async () => {
    await using sharded = await ShardedCluster.start({ settings })
    for (const id of ids) await sharded.where('a', id)
    const address = sharded.on('a').state.coordinator?.address ?? ''
    const coordinator = address.slice(0, address.indexOf(':'))
    const [asked = ''] = ['a', 'b', 'c'].filter((name) => name !== coordinator)
    const all = Array.from({ length: 12 }, (_, i) => i)

    const stopping = sharded.on(asked).stopShards(all, { timeoutMs: 20_000 })
    await Promise.all([sharded.cluster.run(stopping), sharded.node(coordinator).stop()])

    expect(ids.filter((id) => sharded.log.liveOf(id).length > 0)).toEqual([])
    expect(sharded.log.violations).toEqual([])
  })

  it('rejects if the entity type uses rememberEntities, or if a shard number is out of range', async () => {
    await using remembered = await ShardedCluster.start({ nodes: ['a'], rememberEntities: true })
    await expect(remembered.on('a').stopShards([1], { timeoutMs: 1_000 })).rejects.toMatchObject({
      code: 'SHARDS_REMEMBERED',
    })
    await expect(remembered.on('a').stopShards([100], { timeoutMs: 1_000 })).rejects.toThrow(
      ShardingError,
    )
  })
})
