import { describe, expect, it } from 'vitest'
import type { LedgerReply } from './ledger.ts'
import { ShardedCluster } from './sharded-cluster.ts'

const ids = Array.from({ length: 200 }, (_, i) => `account-${i}`)

/** Asks random entities from the nodes that are open for business, steadily, and notes how long answers take. */
class Visitors {
  readonly #sharded: ShardedCluster
  readonly open = new Set<string>()
  readonly tookMs: number[] = []
  readonly failures: unknown[] = []
  #isOver = false

  constructor(sharded: ShardedCluster) {
    this.#sharded = sharded
  }

  /** `everyMs`: one from each open node. */
  async come(everyMs = 20): Promise<void> {
    const { clock, world } = this.#sharded.cluster
    const draws = this.#sharded.cluster.random('visitors')
    while (!this.#isOver) {
      for (const name of this.open) {
        const ref = this.#sharded.ref(name, ids[draws.below(ids.length)] ?? '')
        const askedAt = world.now
        ref
          .ask<LedgerReply>((replyTo) => ({ type: 'Where', replyTo }), { timeoutMs: 5_000 })
          .then(
            () => this.tookMs.push(world.now - askedAt),
            (error: unknown) => this.failures.push(error),
          )
      }
      await clock.advance(everyMs)
    }
  }

  close(): void {
    this.#isOver = true
  }
}

describe('sharding during a rolling restart', { timeout: 60_000 }, () => {
  it('replies to every request within 100 ms (akka #30120, #30315, #31271)', async () => {
    await using sharded = await ShardedCluster.start({ nodes: 3 })
    const { clock, nodes } = sharded.cluster
    const visitors = new Visitors(sharded)
    for (const { name } of nodes) visitors.open.add(name)
    const coming = visitors.come()

    // The oldest is always the next: each time the coordinator changes.
    for (const node of nodes) {
      visitors.open.delete(node.name)
      await node.stop()
      await node.start()
      await sharded.formed()
      visitors.open.add(node.name)
      await clock.advance('500ms')
    }
    visitors.close()
    await coming
    await clock.advance('5s')

    expect(visitors.failures).toEqual([])
    expect(visitors.tookMs.length).toBeGreaterThan(300)
    expect(Math.max(...visitors.tookMs)).toBeLessThan(100)
    expect(sharded.log.violations).toEqual([])
  })
})

describe(
  "sharding while the coordinator's node leaves and rejoins 100 times",
  { timeout: 120_000 },
  () => {
    it('replies to every request, and all entities are reachable afterwards', async () => {
      await using sharded = await ShardedCluster.start({ nodes: 3 })
      const { clock } = sharded.cluster
      const visitors = new Visitors(sharded)
      for (const { name } of sharded.cluster.nodes) visitors.open.add(name)
      const coming = visitors.come(50)
      const coordinators = new Set<string>()

      for (let round = 0; round < 100; round++) {
        const [asked = ''] = visitors.open
        const address = sharded.on(asked).state.coordinator?.address ?? ''
        const node = sharded.node(address.slice(0, address.indexOf(':')))
        coordinators.add(node.name)
        visitors.open.delete(node.name)
        await node.stop()
        await node.start()
        await sharded.formed()
        visitors.open.add(node.name)
      }
      visitors.close()
      await coming
      await clock.advance('5s')

      expect(visitors.failures).toEqual([])
      expect(coordinators.size).toBe(3)
      for (const id of ids) expect((await sharded.where('a', id, 1_000)).handled).toBeGreaterThan(0)
      expect(sharded.log.violations).toEqual([])
    })
  },
)
