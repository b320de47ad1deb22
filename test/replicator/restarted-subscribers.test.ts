import {
  type ActorRef,
  Behaviors,
  eventKind,
  Receptionist,
  ServiceKey,
  SupervisorStrategy,
  Topic,
  type TopicCommand,
} from '@troupe/actor'
import { DistributedData, ORSetKey, Replicate } from '@troupe/replicator'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it, onTestFinished } from 'vitest'

type Ref = ActorRef<unknown>
const Blocked = ORSetKey.create<string>('blocked')
const News = eventKind<string>('News')
const Workers = ServiceKey.create<string>('workers')
const Topics = ServiceKey.create<TopicCommand<string>>('topics')

async function fixture() {
  const t = await TestCluster.start({
    nodes: 2,
    start: (node) => void DistributedData.start(node.system),
  })
  onTestFinished(() => t.stop())
  const [{ system, cluster }, other] = [t.nodes[0]!, t.nodes[1]!]
  const [data, receptionist] = [DistributedData.get(system), Receptionist.get(system)]
  const find = async <M>(key: ServiceKey<M>) =>
    (await t.run(receptionist.find(key, { timeoutMs: 1_000 }))).serviceInstances
  const block = (ad = 'second') => t.run(data.update(Blocked, (ads) => ads.add(ad)))
  Receptionist.get(other.system).register(
    Topics,
    other.system.systemActorOf(Topic.create<string>('far'), 'far'),
  )
  await t.clock.advance('3s')
  await block('first')
  const topic = (ref: ActorRef<TopicCommand<string>>) =>
    [
      (subscriber: Ref) => ref.tell({ type: 'Subscribe', subscriber }),
      () => ref.tell({ type: 'Publish', message: 'sale' }),
    ] as const
  /** How to subscribe, and how to publish. */
  const publishers = {
    topic: topic(system.systemActorOf(Topic.create<string>('near'), 'near')),
    'remote topic': topic((await find(Topics))[0]!),
    key: [(ref) => data.replicator.tell(Replicate.subscribe(Blocked, ref)), block],
    prefix: [(ref) => data.replicator.tell(Replicate.subscribePrefix('block', ref)), block],
    listing: [
      (ref) => receptionist.subscribe(Workers, ref),
      () => receptionist.register(Workers, system.ignoreRef),
    ],
    registration: [
      (ref) => receptionist.register(Workers, ref),
      async () => (await find(Workers)).map((ref) => ref.tell('work')),
    ],
    'event stream': [
      (ref) => system.eventStream.subscribe(News, ref),
      () => system.eventStream.publish(News, 'sale'),
    ],
    cluster: [(ref) => cluster.subscribe(ref), () => other.stop()],
  } satisfies Record<string, readonly [(ref: Ref) => void, () => unknown]>
  const seen: string[] = []
  const after = async (step: () => unknown) => {
    seen.length = 0
    await step()
    await t.clock.advance('1s')
    return seen.toSorted()
  }
  return { system, publishers, seen, after }
}

it.each([
  ['topic', false],
  ['remote topic', false],
  ['registration', false],
  ['event stream', false],
  ['key', true],
  ['prefix', true],
  ['listing', true],
  ['cluster', true],
] as const)(
  "an actor restart replaces the subscriptions made in the restarted setup, and keeps the actor's other subscriptions (source: %s)",
  async (name, hasValue) => {
    const { system, publishers, seen, after } = await fixture()
    const [subscribe, publish] = publishers[name]
    let runs = 0
    const inner = Behaviors.setup<string>((context) => {
      const run = ++runs
      const follow = (label: string) => subscribe(context.messageAdapter(() => `${label}${run}`))
      follow('a')
      follow('b')
      return Behaviors.receive((message) => {
        if (message === 'Fail') throw new Error('bad message')
        if (message === 'Follow') follow('handler')
        else seen.push(message)
        return Behaviors.same
      })
    })
    const outer = Behaviors.setup<string>((context) => {
      subscribe(context.messageAdapter(() => 'outer'))
      return Behaviors.supervise(inner).onFailure(SupervisorStrategy.restart())
    })
    const ref = system.systemActorOf(
      Behaviors.supervise(outer).onFailure(SupervisorStrategy.restart(), RangeError),
      'desk',
    )
    await after(() => ['Follow', 'Fail', 'Follow'].map((message) => ref.tell(message)))

    expect(await after(() => ref.tell('Fail'))).toEqual(hasValue ? ['a3', 'b3'] : [])
    expect([...new Set(await after(publish))]).toEqual([
      'a3',
      'b3',
      'handler1',
      'handler2',
      'outer',
    ])
  },
)

it('an actor that subscribes to a key twice receives the current value once, and again after a restart', async () => {
  const { system, publishers, seen, after } = await fixture()
  const [subscribe, publish] = publishers.key
  const filter = Behaviors.setup<unknown>(({ self }) => {
    subscribe(self)
    return Behaviors.receive((message) => {
      if (message === 'Fail') throw new Error('bad message')
      seen.push('value')
      return Behaviors.same
    })
  })
  const ref = system.systemActorOf(
    Behaviors.supervise(filter).onFailure(SupervisorStrategy.restart()),
    'filter',
  )

  expect(await after(() => subscribe(ref))).toEqual(['value'])
  expect(await after(() => ref.tell('Fail'))).toEqual(['value'])
  expect(await after(publish)).toEqual(['value'])
})

it.each([
  ['the value is corrected', true, ['second']],
  ['the failures stop', false, ['first']],
])(
  "a supervised subscriber that keeps failing on a key's value is not stopped, and receives the current value once %s",
  async (_, isCorrected, expected) => {
    const { system, publishers, seen, after } = await fixture()
    const [subscribe, publish] = publishers.key
    let isFailing = true
    const filter = Behaviors.setup<{ value: { toJSON(): string[] } }>(({ self }) => {
      subscribe(self as Ref)
      return Behaviors.receive(({ value }) => {
        const ads = value.toJSON()
        if (isFailing && !ads.includes('second')) throw new Error('bad value')
        seen.push(ads.includes('second') ? 'second' : 'first')
        return Behaviors.same
      })
    })
    const strategy = SupervisorStrategy.restart({ limit: 5, withinMs: 60_000 })
    system.systemActorOf(Behaviors.supervise(filter).onFailure(strategy), 'filter')
    for (let second = 0; second < 4; second++) await after(() => {})
    const later = isCorrected
      ? await after(publish)
      : [...(await after(() => (isFailing = false))), ...(await after(() => {}))]

    expect([...new Set(later)]).toEqual(expected)
  },
)
