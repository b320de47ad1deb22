import { ActorSystem, Behaviors, nodePlatform, ServiceKey } from '@troupe/actor'
import {
  type ConsumerControllerCommand,
  ProducerController,
  WorkPullingProducerController,
} from '@troupe/actor/delivery'
import { clusterSettings } from '@troupe/cluster/spi'
import { Persistence } from '@troupe/persistence'
import { lmdbStore } from '@troupe/persistence/lmdb'
import { postgresStore } from '@troupe/persistence/postgres'
import { DistributedData } from '@troupe/replicator'
import type { Shards } from '@troupe/sharding'
import { type Deliverable, ShardingProducerController } from '@troupe/sharding/delivery'
import { defineApp, entity } from 'troupe'
import { describe, expect, it, onTestFinished } from 'vitest'

/** What an unset variable or a failed lookup gives. */
const unset = undefined as never
const key = ServiceKey.create<ConsumerControllerCommand<unknown>>('workers')
const secret = 'the secret of this test'
const exposed = { host: '0.0.0.0', advertisedHost: '127.0.0.1' }
const room = { state: 0, methods: { post: () => {} } }

function newSystem() {
  const system = ActorSystem.create(Behaviors.empty, 'test')
  onTestFinished(() => system.terminate())
  return system
}

describe('an option that is explicitly undefined', () => {
  it.each<[problem: string, call: () => unknown]>([
    ['durableKeys is undefined', () => defineApp({ name: 'shop', durableKeys: unset })],
    ['durableKeys must be', () => defineApp({ name: 'shop', durableKeys: [unset] })],
    ['durableQueue is undefined', () => ProducerController.create('p', { durableQueue: unset })],
    [
      'durableQueue is undefined',
      () => WorkPullingProducerController.create('p', key, { durableQueue: unset }),
    ],
    [
      'durableQueue is undefined',
      () =>
        ShardingProducerController.create('p', {} as Shards<Deliverable<unknown>>, {
          durableQueue: unset,
        }),
    ],
    ['durable is undefined', () => DistributedData.start(newSystem(), { durable: unset })],
    [
      'durable needs',
      () => DistributedData.start(newSystem(), { durable: { keys: ['a'], store: unset } }),
    ],
    ['folder is undefined', () => nodePlatform({ folder: unset })],
    ['store must be', () => Persistence.start(newSystem(), { store: unset })],
    ['path must', () => lmdbStore({ path: unset })],
    ['url must', () => postgresStore({ url: unset })],
  ])('is refused where it would turn off storage: %s', (problem, call) => {
    expect(call).toThrow(problem)
  })

  it.each<[problem: string, call: () => unknown]>([
    ['tls is undefined', () => clusterSettings({ ...exposed, secret, tls: unset })],
    ['any unauthenticated peer', () => clusterSettings({ ...exposed, secret: unset, tls: unset })],
    ['post must be a function', () => entity('room', { ...room, access: { post: unset } })],
    ['schemas.post must be', () => entity('room', { ...room, schemas: { post: [unset] } })],
    ['authorize must be', () => defineApp({ name: 'shop', edge: { authorize: unset } })],
  ])('is refused where it would open access: %s', (problem, call) => {
    expect(call).toThrow(problem)
  })

  it.each<[what: string, call: () => unknown]>([
    ['secret and tls on loopback', () => clusterSettings({ secret: unset, tls: unset })],
    ['tls under insecure', () => clusterSettings({ ...exposed, tls: unset, insecure: true })],
    ['authenticate and edge', () => defineApp({ name: 'shop', authenticate: unset, edge: unset })],
    ['access', () => entity('room', { ...room, access: unset })],
  ])('is accepted where it opens nothing: %s', (_, call) => {
    expect(call).not.toThrow()
  })
})
