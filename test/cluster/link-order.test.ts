import { Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

interface Numbered {
  readonly from: string
  readonly number: number
}

describe('remoting.shutdown', () => {
  it('delivers all queued messages in order', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const heard: number[] = []
    const receiver = b.system.systemActorOf<Numbered>(
      Behaviors.receive(({ number }) => {
        heard.push(number)
        return Behaviors.same
      }),
      'receiver',
    )
    const ref = b.refFor(a, receiver)

    for (let number = 0; number < 2_000; number++) ref.tell({ from: 'x', number })
    await cluster.run(a.cluster.remoting.shutdown())
    await cluster.clock.advance('1s')

    expect(heard).toEqual(Array.from({ length: 2_000 }, (_, i) => i))
  })

  it('waits only about one second for a peer that is partitioned away', async () => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const receiver = b.system.systemActorOf<Numbered>(Behaviors.ignore, 'receiver')
    const ref = b.refFor(a, receiver)
    ref.tell({ from: 'x', number: 0 })
    await cluster.clock.advance('1s')
    cluster.network.partition([a], [b])
    for (let number = 1; number < 2_000; number++) ref.tell({ from: 'x', number })
    await cluster.clock.advance('10ms')

    const startedAt = cluster.clock.now
    await cluster.run(a.cluster.remoting.shutdown())

    expect(cluster.clock.now - startedAt).toBeGreaterThanOrEqual(900)
    expect(cluster.clock.now - startedAt).toBeLessThanOrEqual(1_100)
  })
})
