import { TestCluster } from '@troupe/testkit/cluster'
import { createServer } from 'node:http'
import { Behaviors, closeWithSystem, Routers, ServiceKey } from '@troupe/actor'
import {
  ConsumerController,
  type ConsumerControllerCommand,
  ProducerController,
  WorkPullingProducerController,
} from '@troupe/actor/delivery'
import { Cluster, type ClusterSettings, ClusterSingleton, startManagement } from '@troupe/cluster'
import { memoryStore, Persistence } from '@troupe/persistence'
import type { Shards } from '@troupe/sharding'
import { type Deliverable, ShardingProducerController } from '@troupe/sharding/delivery'
import { expect, it } from 'vitest'

const key = ServiceKey.create<ConsumerControllerCommand<unknown>>('workers')
/** As it comes from a file or from JavaScript: the compiler knows no names. */
const said = (options: object): never => options as never

it.each<[name: string, call: () => unknown]>([
  ['durableQueue', () => ProducerController.create('p', said({ durableQeue: 1 }))],
  ['durableQueue', () => WorkPullingProducerController.create('p', key, said({ durablequeu: 1 }))],
  [
    'durableQueue',
    () =>
      ShardingProducerController.create(
        'p',
        {} as Shards<Deliverable<unknown>>,
        said({ durableQue: 1 }),
      ),
  ],
  ['codec', () => ConsumerController.create(said({ codecs: 1 }))],
  ['strategy', () => Routers.pool(1, Behaviors.ignore, said({ strategie: 1 }))],
  ['preferLocalRoutees', () => Routers.group(key, said({ preferLocalRoutee: true }))],
])(
  'delivery and router factories reject a misspelled option and suggest the correct name: %s',
  (name, call) => {
    expect(call).toThrow(`did you mean ${name}?`)
  },
)

it('Cluster, ClusterSingleton, Persistence and the HTTP helpers reject a misspelled option and suggest the correct name', async () => {
  await using cluster = await TestCluster.start({ nodes: 1 })
  const [{ system, cluster: member }] = cluster.nodes
  const settings = (changes: object): Promise<Cluster> =>
    Cluster.start(system, changes as Partial<ClusterSettings>)

  expect(() => closeWithSystem(system, createServer(), said({ drainMS: 0 }))).toThrow('drainMs?')
  expect(() => ClusterSingleton.get(system).init(said({ name: 'x', behaviour: 1 }))).toThrow(
    'did you mean behavior?',
  )
  expect(() => Persistence.start(system, said({ stor: memoryStore() }))).toThrow('store?')
  await expect(startManagement(member, said({ readyCheck: {} }))).rejects.toThrow('readyChecks?')
  await expect(settings({ downing: { stategy: 'KeepOldest' } })).rejects.toThrow('strategy?')
  await expect(settings({ messageTypes: [{ type: 'Pay', shema: 1 }] })).rejects.toThrow('schema?')
})
