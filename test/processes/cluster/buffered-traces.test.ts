import { type ActorRef, ActorSystem, Behaviors, type Observer } from '@troupe/actor'
import { Cluster, ClusterSingleton, localClusterSettings } from '@troupe/cluster'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { CapturedLogs } from '@troupe/testkit'
import { expect, it, onTestFinished } from 'vitest'

it('messages keep their own trace context while they are buffered for a shard or a singleton', async () => {
  let trace: unknown
  const within = <T>(next: unknown, run: () => T): T => {
    trace = next
    try {
      return run()
    } finally {
      trace = undefined
    }
  }
  const observer: Observer = {
    told: () => trace,
    handling: (_message, _recipient, carried, handle) => within(carried, handle),
  }
  const { logger } = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'traces', { observer, logger })
  onTestFinished(() => system.terminate())
  await Cluster.start(system, localClusterSettings())
  const behavior = () =>
    Behaviors.receive<{ readonly replyTo: ActorRef<string> }>(({ replyTo }) => {
      replyTo.tell(String(trace))
      return Behaviors.same
    })
  const shards = ClusterSharding.get(system).start(EntityType.create('witness', behavior))
  const singleton = ClusterSingleton.get(system).init({ name: 'witness', behavior })

  const replies = [shards.entityRef('x'), singleton].flatMap((ref) =>
    ['one', undefined, 'two'].map((own) =>
      within(own, () => ref.ask<string>((replyTo) => ({ replyTo }), { timeoutMs: 60_000 })),
    ),
  )

  expect(await Promise.all(replies)).toEqual(['one', 'undefined', 'two', 'one', 'undefined', 'two'])
})
