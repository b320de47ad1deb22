import {
  type ActorRef,
  Behaviors,
  Receptionist,
  ServiceKey,
  Topic,
  type TopicCommand,
} from '@troupe/actor'
import { ClusterSingleton } from '@troupe/cluster'
import { type Crdt, encodeState, MVRegister } from '@troupe/crdt'
import { DistributedData, ORMapKey } from '@troupe/replicator'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import { expect } from 'vitest'
import { simulation } from '../kits/simulation.ts'
import { seeds } from './seeds.ts'

const Listeners = ServiceKey.create<string>('listeners')
const ShardMap = ORMapKey.create('sharding|meter', MVRegister)
const IDS = Array.from({ length: 12 }, (_, i) => `meter-${i}`)

interface Services {
  readonly topic: ActorRef<TopicCommand<string>>
  readonly singleton: ActorRef<string>
  readonly meter: (id: string) => { tell(message: string): void }
  /** The names of the singleton and the entities that run in this process. */
  readonly live: Set<string>
  readonly heard: string[]
}

function startServices({ system }: SimulatedNode): Services {
  const live = new Set<string>()
  const heard: string[] = []
  const tracked = (name: string, retire?: () => void) =>
    Behaviors.setup<string>(() => {
      live.add(name)
      return Behaviors.receive(
        (message) => {
          if (message === 'retire') retire?.()
          else heard.push(message)
          return Behaviors.same
        },
        ({ type }) => {
          if (type === 'PostStop') live.delete(name)
          return Behaviors.same
        },
      )
    })
  DistributedData.start(system, { pruneAfterMs: 20_000, expireAfterMs: { '*': 30_000 } })
  const listener = system.systemActorOf(tracked('listener'), 'listener')
  const topic = system.systemActorOf(Topic.create<string>('news'), 'news')
  topic.tell({ type: 'Subscribe', subscriber: listener })
  Receptionist.get(system).register(Listeners, listener)
  const singleton = ClusterSingleton.get(system).init({
    name: 'billing',
    behavior: () => tracked('billing'),
  })
  const Meter = EntityType.create<string>('meter', (entity) =>
    tracked(entity.id, () => entity.passivate()),
  )
  const meters = ClusterSharding.get(system).start(Meter, {
    rememberEntities: true,
    settings: { shards: 8 },
  })
  return { topic, singleton, meter: (id) => meters.entityRef(id), live, heard }
}

simulation(
  'singletons, topics, the receptionist and remembered entities keep working after deploys replace every process',
  { nodes: 6, seeds: seeds(3) },
  async ({ cluster, clock, nodes, onStart, random }) => {
    const draws = random('deploys')
    const services = new Map<SimulatedNode, Services>()
    const running = () => nodes.filter(({ isRunning }) => isRunning)
    const all = () => running().map((node) => services.get(node) as Services)
    const formed = () =>
      clock.until(() => cluster.isFormed(running().map(({ name }) => name)), '3m')
    const shardMapBytes = () =>
      encodeState(
        DistributedData.get((running()[0] as SimulatedNode).system).read(
          ShardMap,
        ) as unknown as Crdt,
      ).length
    await Promise.all(nodes.slice(3).map((node) => node.stop()))
    await onStart((node) => services.set(node, startServices(node)))
    for (const id of IDS) all()[0]?.meter(id).tell('start')
    await clock.advance('10s')
    const firstBytes = shardMapBytes()
    const remembered = [...IDS]
    for (let deploy = 0; deploy < 6; deploy++) {
      all()[0]
        ?.meter(remembered.pop() as string)
        .tell('retire')
      await clock.advance('2s')
      const [old, fresh] = [running(), nodes.filter(({ isRunning }) => !isRunning)]
      const atOnce = draws.below(2) === 0 ? 1 : 3
      while (old.length > 0) {
        await Promise.all(fresh.splice(0, atOnce).map((node) => node.start()))
        await formed()
        await clock.advance(draws.below(3_000))
        if (atOnce === 1 && draws.below(4) === 0) old.shift()?.crash()
        else await Promise.all(old.splice(0, atOnce).map((node) => node.stop()))
        await formed()
      }
      await clock.advance('30s')
    }
    await clock.advance('2m')
    for (const { topic, singleton } of all()) {
      topic.tell({ type: 'Publish', message: 'news' })
      singleton.tell('bill')
    }
    await clock.advance('1s')

    const live = all()
      .flatMap((each) => [...each.live])
      .filter((name) => name !== 'listener')
    expect(live.toSorted()).toEqual(['billing', ...remembered].toSorted())
    const counts = (text: string) =>
      all().map(({ heard }) => heard.filter((each) => each === text).length)
    expect(counts('news')).toEqual([3, 3, 3])
    expect(counts('bill').filter(Boolean)).toEqual([3])
    for (const { system } of running()) {
      const listing = await cluster.run(
        Receptionist.get(system).find(Listeners, { timeoutMs: 1_000 }),
      )
      expect([...listing.allServiceInstances]).toHaveLength(3)
    }
    expect(shardMapBytes()).toBeLessThan(1.3 * firstBytes)
  },
)
