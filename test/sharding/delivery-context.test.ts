import { TestCluster } from '@troupe/testkit/cluster'
import { AsyncLocalStorage } from 'node:async_hooks'
import { ActorSystem, Behaviors, type Observer } from '@troupe/actor'
import { type Delivery, DiskProducerQueue, jsonCodec } from '@troupe/actor/delivery'
import { Cluster } from '@troupe/cluster'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { ShardingConsumerController, ShardingProducerController } from '@troupe/sharding/delivery'
import { CapturedLogs } from '@troupe/testkit'
import { afterAll, expect, it } from 'vitest'

const tenant = new AsyncLocalStorage<unknown>()
afterAll(() => tenant.disable())
const observer: Observer = {
  told: () => tenant.getStore(),
  handling: (_, __, carried, handle) => tenant.run(carried, handle),
}

it.each([false, true])(
  'ShardingProducerController delivers a buffered message in the async context of its sender (durable: %s)',
  async (isDurable) => {
    await using cluster = new TestCluster({ nodes: 1 })
    const [node] = cluster.nodes
    const platform = cluster.world.platformFor(node, 1)
    const system = ActorSystem.create(Behaviors.empty, 'test', {
      platform,
      observer,
      logger: new CapturedLogs().logger,
    })
    await cluster.run(
      Cluster.start(system, {
        host: node.name,
        port: 2551,
        seeds: [node.address],
        secret: 'the secret of simulated clusters',
      }),
    )
    const seen: string[] = []
    const desk = Behaviors.receive<Delivery<string>>(({ message, seqNr, confirmTo }, context) => {
      seen.push(`${message} in ${String(tenant.getStore())}`)
      context.scheduleOnce(100, confirmTo, { type: 'Confirmed', seqNr })
      return Behaviors.same
    })
    const desks = ClusterSharding.get(system).start(
      EntityType.create('desk', () => ShardingConsumerController.create(desk)),
    )
    const producer = system.systemActorOf(
      ShardingProducerController.create<string>('shop', desks, {
        settings: { windowMax: 2 },
        ...(isDurable && { durableQueue: new DiskProducerQueue(node.disk, 'queue', jsonCodec()) }),
      }),
      'shop',
    )

    const senders = ['a', 'b', undefined, 'c', 'd']
    for (const name of senders)
      tenant.run(name, () =>
        producer.tell({ type: 'Deliver', entityId: 'one', message: `from ${name}` }),
      )
    await cluster.clock.until(() => seen.length === senders.length)

    expect(seen).toEqual(senders.map((name) => `from ${name} in ${name}`))
  },
)
