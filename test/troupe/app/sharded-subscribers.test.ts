import { actor, defineApp, refOf } from 'troupe'
import {
  type ActorRef,
  type ActorSystem,
  Behaviors,
  eventKind,
  Receptionist,
  request,
  ServiceKey,
  Topic,
} from 'troupe/actor'
import { Cluster } from 'troupe/cluster'
import { DistributedData, GCounterKey, Replicate } from 'troupe/replicator'
import { EntityType, externalAllocation, shardLocations } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { CapturedLogs } from 'troupe/testkit'
import { describe, expect, it } from 'vitest'

const Views = GCounterKey.create('views')
const Workers = ServiceKey.create<never>('workers')
const News = actor('news', () => Topic.create<{ type: 'Item'; n: number }>('news'))

type Subject = 'topic' | 'key' | 'prefix' | 'service' | 'cluster'

function change(
  how: 'subscribe' | 'unsubscribe',
  subject: Subject,
  { system }: { system: ActorSystem },
  ref: ActorRef<unknown>,
): void {
  const { replicator } = DistributedData.get(system)
  if (subject === 'key') replicator.tell(Replicate[how](Views, ref))
  else if (subject === 'prefix') replicator.tell(Replicate[`${how}Prefix`]('vi', ref))
  else if (subject === 'service') Receptionist.get(system)[how](Workers, ref)
  else if (subject === 'cluster') Cluster.get(system)[how](ref)
  else
    refOf({ system }, News).tell({
      type: how === 'subscribe' ? 'Subscribe' : 'Unsubscribe',
      subscriber: ref,
    })
}

interface Received {
  readonly type: string
  readonly n?: number
  readonly changed?: Iterable<unknown>
  readonly key?: { readonly name: string; readonly type: unknown }
  readonly value?: { readonly value: number }
  readonly serviceInstances?: readonly unknown[]
}

/** The sharded actor `reader/r` subscribes with its ref at each start, or only at its first. */
async function start(subject: Subject, { isRepeated = true, seed = 1 } = {}) {
  const got: number[] = []
  const received: Received[] = []
  const starts: string[] = []
  const Reader: EntityType<unknown> = EntityType.create('reader', (entity) =>
    Behaviors.setup<unknown>((context) => {
      if (starts.push(Cluster.get(context.system).self.address) === 1 || isRepeated)
        change('subscribe', subject, context, refOf(context, Reader, entity.id))
      return Behaviors.receive((each) => {
        const message = each as Received
        const n = message.n ?? message.value?.value ?? message.serviceInstances?.length
        received.push(message)
        if (message.type === 'Passivate') entity.passivate()
        if (n) got.push(n)
        return Behaviors.same
      })
    }),
  )
  const entities = {
    reader: { type: Reader, allocation: externalAllocation, settings: { shards: 1 } },
  }
  const t = await testApp(defineApp({ name: 'press', entities, actors: [News] }), {
    arbiter: true,
    seed,
  })
  let published = 0
  const tell = async (type: string) => {
    t.client.reader('r').tell({ type })
    await t.clock.advance('1s')
  }
  const place = (node: number) =>
    t.nodes[0].data.update(shardLocations(Reader), (map) =>
      map.put('0', t.nodes[node]!.cluster.self.address),
    )
  await place(0)
  await t.clock.advance('1s')
  await tell('Start')
  return {
    t,
    got,
    received,
    starts,
    tell,
    place,
    Reader,
    [Symbol.asyncDispose]: () => t.stop(),
    async move(node: number) {
      await place(node)
      await t.clock.advance('12s')
    },
    async publish(node = 0, waitMs = 1_500) {
      const at = t.nodes[node]!
      const n = ++published
      if (subject === 'topic')
        refOf(at, News).tell({ type: 'Publish', message: { type: 'Item', n } })
      else if (subject === 'service')
        Receptionist.get(at.system).register(
          Workers,
          at.system.systemActorOf(Behaviors.ignore, `w${n}`),
        )
      else await at.data.update(Views, (views) => views.increment())
      await t.clock.advance(waitMs)
    },
  }
}

describe.each(['topic', 'key', 'prefix', 'service'] as const)(
  "a sharded actor's ref as a subscriber (subscription type: %s)",
  { tags: 'long' },
  (subject) => {
    it('keeps receiving changes across a passivation and a shard move, and receives none after unsubscribing', async () => {
      await using run = await start(subject)
      await run.publish()
      await run.tell('Passivate')
      await run.publish(1)
      expect(run.got.splice(0)).toEqual([1, 2])

      await run.move(1)
      await run.tell('Start')
      expect(run.starts).toHaveLength(3)
      expect(new Set(run.starts).size).toBe(2)
      // A subscription on another node begins with the current value.
      expect(run.got.splice(0)).toEqual(subject === 'topic' ? [] : [2])
      for (const node of [0, 1, 2]) await run.publish(node)
      expect(run.got.splice(0)).toEqual([3, 4, 5])

      const third = run.t.nodes[2]
      change('unsubscribe', subject, third, refOf(third, run.Reader, 'r'))
      await run.t.clock.advance('1s')
      await run.publish()
      expect(run.got).toEqual([])
    })

    it("receives changes on the actor's new node without subscribing again", async () => {
      await using run = await start(subject, { isRepeated: false })
      await run.move(1)
      await run.publish(2)
      expect(run.got).toEqual([1])
      expect(new Set(run.starts).size).toBe(2)
      if (subject !== 'key') return
      const { key, changed = [] } = run.received.at(-1)!
      expect(key).toEqual(Views)
      expect([...changed]).toHaveLength(1)
    })

    it('receives a change only once after every node has subscribed the same ref concurrently', async () => {
      await using run = await start(subject)
      for (const node of run.t.nodes)
        change('subscribe', subject, node, refOf(node, run.Reader, 'r'))
      await run.t.clock.advance('1s')
      await run.publish()
      expect(run.got).toEqual([1])
    })
  },
)

describe("a sharded actor's ref", () => {
  it(
    'receives each message that is published to a topic exactly once while the actor moves twice',
    { tags: 'long' },
    async () => {
      await using run = await start('topic')
      let count = 0
      for (const node of [1, 2]) {
        await run.place(node)
        const before = run.starts.length
        for (let after = 0; after < 20; count++) {
          await run.publish(count % 3, run.starts.length > before ? 1 : 100)
          if (run.starts.length > before) after++
        }
      }
      await run.t.clock.advance('1s')
      expect(run.got.toSorted((a, b) => a - b)).toEqual(
        Array.from({ length: count }, (_, i) => i + 1),
      )
    },
  )

  it(
    'receives a cluster event only once after the actor has moved and resubscribed',
    { tags: 'long' },
    async () => {
      await using run = await start('cluster')
      await run.move(1)
      await run.tell('Start')
      await run.tell('Passivate')
      await run.tell('Start')
      run.t.nodes[2].crash()
      await run.t.clock.advance('30s')
      const count = (type: string) => run.received.filter((each) => each.type === type).length
      expect([count('CurrentClusterState'), count('MemberRemoved')]).toEqual([2, 1])
    },
  )

  it("can subscribe to a CRDT key without any internal actor appearing in testApp's message log", async () => {
    await using run = await start('key')
    expect(new Set(run.t.messages().map(({ to }) => to))).toEqual(new Set(['news', 'reader/r']))
  })

  it('counts as one event stream subscriber, however often it is looked up with refOf', async () => {
    await using run = await start('topic')
    const [a] = run.t.nodes
    const kind = eventKind<unknown>('test')
    const { eventStream } = a.system
    const ref = () => refOf({ system: a.system }, run.Reader, 'r')
    eventStream.subscribe(kind, ref())
    eventStream.subscribe(kind, ref())
    eventStream.publish(kind, { type: 'Event', n: 1 })
    eventStream.unsubscribe(kind, ref())
    eventStream.publish(kind, { type: 'Event', n: 2 })
    await run.t.clock.advance('1s')
    expect(run.got).toEqual([1])
  })

  it('cannot be watched or registered with the receptionist, but may be passed to unwatch', async () => {
    const Room = EntityType.create<never>('room', () => Behaviors.ignore)
    const Watcher = actor<{ type: 'watch' | 'watchWith'; replyTo: ActorRef<unknown> }>(
      'watcher',
      () =>
        Behaviors.receive((message, context) => {
          try {
            context[message.type](refOf(context, Room, 'r'), message)
          } catch (error) {
            message.replyTo.tell((error as { code: string }).code)
          }
          context.unwatch(refOf(context, Room, 'r'))
          return message.type === 'watch' ? Behaviors.same : Behaviors.stopped
        }),
    )
    const app = defineApp({ name: 'chat', entities: { room: Room }, actors: [Watcher] })
    await using t = await testApp(app, { nodes: 1, logger: new CapturedLogs().logger })
    const [a] = t.nodes
    for (const type of ['watch', 'watchWith'] as const)
      expect(await request(refOf(a, Watcher), { type })).toBe('NOT_WATCHABLE')
    expect(() => a.createProbe().watch(refOf(a, Room, 'r'))).toThrow('context.self')

    Receptionist.get(a.system).register(Workers, refOf(a, Room, 'r'))
    await t.clock.advance('1s')
    expect(a.system.deadLetters.counts.get('ServiceNotLocal')).toBe(1)
  })
})

describe('a node that has just become ready', () => {
  // With this seed, gossip alone brings the subscription too late.
  it.each([true, false])(
    'publishes topic messages to existing subscribers on other nodes (arbiter: %s)',
    async (arbiter) => {
      const app = defineApp({ name: 'press', entities: {}, actors: [News] })
      await using t = await testApp(app, { arbiter, seed: 3 })
      const display = t.nodes[2].createProbe<{ type: 'Item'; n: number }>()
      refOf(t.nodes[2], News).tell({ type: 'Subscribe', subscriber: display.ref })
      for (const n of [0, 1]) {
        await t.clock.advance('5s')
        await t.deploy(app, { nodes: [t.nodes[n]!.name] })
        refOf(t.nodes[n]!, News).tell({ type: 'Publish', message: { type: 'Item', n } })
        expect(await display.receiveMessages(1)).toEqual([{ type: 'Item', n }])
      }
    },
  )
})
