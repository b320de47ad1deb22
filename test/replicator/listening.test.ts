import {
  type Change,
  Derive,
  GCounterKey,
  type KeyIds,
  LWWMapKey,
  ORSetKey,
  readLocal,
  type ReplicaCount,
  Replicate,
  type SubscribeReply,
  writeLocal,
} from '@troupe/replicator'
import {
  type Crdt,
  GCounter,
  HybridClock,
  type LWWMap,
  type ReadonlyGCounter,
  type ReadonlyLWWMap,
} from '@troupe/crdt'
import { Behaviors } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

type Prices = ReadonlyLWWMap<string, number>
const Prices = LWWMapKey.create<string, number>('prices')
const Views = GCounterKey.create('views')
const Names = ORSetKey.create<string>('names')

describe('a subscriber to a key', () => {
  it('receives the current value at once, and then one notification for all the changes of a turn, until it unsubscribes', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const heard: unknown[] = []
    void dataOf(b).update(Prices, (map) => map.put('apple', 1))
    const end = dataOf(b).subscribe(Prices, ({ name, value, changed }) =>
      heard.push([name, value.toJSON(), [...changed]]),
    )
    expect(heard).toEqual([['prices', { apple: 1 }, ['apple']]])
    await cluster.clock.advance('50ms')
    heard.length = 0
    void dataOf(a).update(Prices, (map) => map.put('pear', 2))
    void dataOf(a).update(Prices, (map) => map.put('plum', 3))
    void dataOf(a).update(Prices, (map) => map.remove('apple'))
    await cluster.clock.advance('50ms')

    expect(heard).toEqual([['prices', { pear: 2, plum: 3 }, ['pear', 'plum', 'apple']]])
    end()
    void dataOf(a).update(Prices, (map) => map.put('cherry', 4))
    await cluster.clock.advance('50ms')
    expect(heard).toHaveLength(1)
  })

  it('is notified of all 3,000 removals from a set or a derived set, on the writing node and on another node', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const names = Array.from({ length: 3_000 }, (_, i) => `name-${i}`)
    const Upper = Derive.map(Names, (name) => name.toUpperCase())
    await cluster.run(dataOf(a).update(Names, (set) => names.forEach((name) => set.add(name))))
    await cluster.clock.advance('1s')
    const removed: number[] = []
    for (const node of [a, b]) {
      for (const source of [Names, Upper]) {
        const place = removed.push(0) - 1
        dataOf(node).subscribe(source, ({ changed }) => {
          removed[place] = (removed[place] ?? 0) + changed.removed.length
        })
      }
    }
    for (const part of [names.slice(0, 1_500), names.slice(1_500)]) {
      void dataOf(a).update(Names, (set) => part.forEach((name) => set.remove(name)))
      dataOf(a).read(Upper)
    }
    await cluster.clock.advance('1s')

    expect(removed).toEqual([3_000, 3_000, 3_000, 3_000])
  })

  it('that throws or rejects is counted as FunctionFailed, and blocks neither other subscribers nor replication', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    let heard = 0
    dataOf(b).subscribe(Prices, () => {
      throw new Error('listener failed')
    })
    dataOf(b).subscribe(Prices, async () => {
      await Promise.resolve()
      throw new Error('listener failed later')
    })
    dataOf(b).subscribe(Prices, () => void heard++)
    for (const name of ['apple', 'pear']) {
      void dataOf(a).update(Prices, (map) => map.put(name, 1))
      await cluster.clock.advance('50ms')
    }

    expect(heard).toBe(2)
    expect(dataOf(b).read(Prices)?.size).toBe(2)
    expect(dataOf(b).metrics.refused.get('FunctionFailed')).toBe(4)
  })

  it('can update another key, whose subscribers are then notified', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    dataOf(b).subscribe(Prices, () => {
      void dataOf(b).update(Views, (counter) => counter.increment())
    })
    const heard: number[] = []
    dataOf(b).subscribe(Views, ({ value }) => heard.push(value.value))
    void dataOf(a).update(Prices, (map) => map.put('apple', 1))
    await cluster.clock.advance('50ms')

    expect(heard).toEqual([1])
  })

  it('has its onDeleted callback called when the key is deleted', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const deleted: string[] = []
    dataOf(b).subscribe(Prices, () => {}, { onDeleted: (name) => deleted.push(name) })
    dataOf(b).subscribePrefix('pri', () => {}, { onDeleted: (name) => deleted.push(name) })
    void dataOf(a).delete(Prices)
    await cluster.clock.advance('50ms')

    expect(deleted).toEqual(['prices', 'prices'])
  })
})

describe('a subscriber to a prefix', () => {
  it('is notified of existing and new keys with that prefix, and of no other keys', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const put = (name: string) =>
      dataOf(a).update(LWWMapKey.create<string, number>(name), (map) => map.put('x', 1))
    void put('site-1|top|bucket-0')
    void put('other')
    await cluster.clock.advance('50ms')
    const heard: string[] = []
    const hear = ({ name, value, changed }: Change<Prices>) =>
      heard.push(`${name} ${value.get('x')} ${[...changed].join()}`)
    dataOf(b).subscribePrefix('site-1|', hear)
    expect(heard).toEqual(['site-1|top|bucket-0 1 x'])
    void put('site-1|side|bucket-3')
    void put('site-2|top|bucket-0')
    await cluster.clock.advance('50ms')

    expect(heard).toEqual(['site-1|top|bucket-0 1 x', 'site-1|side|bucket-3 1 x'])
  })
})

describe('whenReached', () => {
  it('resolves once the value satisfies the condition, or at once if it already does', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const passed = dataOf(b).whenReached(Views, ({ value }) => value >= 3, { timeoutMs: 60_000 })
    let isDone = false
    void passed.then(() => (isDone = true))
    for (const _ of [1, 2]) {
      void dataOf(a).update(Views, (counter) => counter.increment())
      await cluster.clock.advance('1s')
      expect(isDone).toBe(false)
    }
    void dataOf(a).update(Views, (counter) => counter.increment())

    expect((await cluster.run(passed)).value).toBe(3)
    const again = dataOf(b).whenReached(Views, ({ value }) => value >= 3, { timeoutMs: 1 })
    expect((await cluster.run(again)).value).toBe(3)
  })

  it("accepts a CRDT value as the threshold, and resolves when the key's value includes it", async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const threshold = GCounter.create(new HybridClock(dataOf(a).self, { wallMs: () => 1 }))
    threshold.increment(2)
    const passed = dataOf(b).whenReached(Views, threshold, { timeoutMs: 60_000 })
    void dataOf(b).update(Views, (counter) => counter.increment(5))
    await cluster.clock.advance('1s')
    void dataOf(a).update(Views, (counter) => counter.increment(2))

    expect((await cluster.run(passed)).value).toBe(7)
  })

  it('rejects on a timeout, on an abort signal, and when the key is deleted', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    const wait = (options: { timeoutMs: number; signal?: AbortSignal }) =>
      data
        .whenReached(Views, () => false, options)
        .then(
          () => 'reached',
          (error: unknown) => error,
        )
    const controller = new AbortController()
    const reason = new Error('not interested any more')
    const waits = [wait({ timeoutMs: 500 }), wait({ timeoutMs: 60_000, signal: controller.signal })]
    controller.abort(reason)
    const [late, cancelled] = await cluster.run(Promise.all(waits))
    expect(late).toMatchObject({ code: 'THRESHOLD_NOT_REACHED' })
    expect(cancelled).toBe(reason)
    const last = wait({ timeoutMs: 60_000 })
    void data.delete(Views)

    expect(await cluster.run(last)).toMatchObject({ code: 'KEY_DELETED' })
  })
})

describe('the replicator actor', () => {
  type Reply = SubscribeReply<LWWMap<string, number>, Prices>

  it('stops notifying a subscriber that unsubscribes or stops', async () => {
    await using cluster = await replicatedCluster()
    const [a] = cluster.nodes
    const data = dataOf(a)
    const heard: string[] = []
    const listener = (name: string) =>
      a.system.systemActorOf(
        Behaviors.receive<Reply | 'Stop'>((message) => {
          if (message === 'Stop') return Behaviors.stopped
          heard.push(message.type === 'Changed' ? `${name} ${message.value.size}` : message.type)
          return Behaviors.same
        }),
        `listener-${name}`,
      )
    const put = async (key: string) => {
      await cluster.run(data.update(Prices, (map) => map.put(key, 1)))
      await cluster.clock.settle()
    }
    const [first, second] = [listener('first'), listener('second')]
    for (const ref of [first, second]) data.replicator.tell(Replicate.subscribe(Prices, ref))
    await put('apple')
    expect(heard).toEqual(['first 1', 'second 1'])
    data.replicator.tell(Replicate.unsubscribe(Prices, first))
    await put('pear')
    expect(heard.slice(2)).toEqual(['second 2'])
    second.tell('Stop')
    await cluster.clock.settle()
    const before = a.system.deadLetters.total
    await put('plum')

    expect(heard).toHaveLength(3)
    expect(a.system.deadLetters.total).toBe(before)
  })

  it('sends Changed and Deleted for the keys under a prefix until the subscriber unsubscribes', async () => {
    await using cluster = await replicatedCluster()
    const [a, b] = cluster.nodes
    const heard: unknown[] = []
    const listener = a.system.systemActorOf(
      Behaviors.receive<SubscribeReply<Crdt, ReadonlyGCounter>>((message) => {
        const { type, key } = message
        heard.push([type, key.name, type === 'Changed' ? message.value.value : undefined])
        return Behaviors.same
      }),
      'listener',
    )
    const { replicator } = dataOf(a)
    replicator.tell(Replicate.subscribePrefix('views-', listener))
    const Home = GCounterKey.create('views-home')
    void dataOf(b).update(Home, (counter) => counter.increment(3))
    void dataOf(b).update(Views, (counter) => counter.increment())
    await cluster.clock.advance('50ms')
    void dataOf(b).delete(Home)
    await cluster.clock.advance('50ms')
    replicator.tell(Replicate.unsubscribePrefix('views-', listener))
    await cluster.clock.settle()
    void dataOf(b).update(GCounterKey.create('views-shop'), (counter) => counter.increment())
    await cluster.clock.advance('50ms')

    expect(heard).toEqual([
      ['Changed', 'views-home', 3],
      ['Deleted', 'views-home', undefined],
    ])
  })

  it('replies to GetKeyIds with the keys that are not deleted, and to GetReplicaCount with the number of replicas', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    void data.update(Views, (counter) => counter.increment())
    void data.update(Prices, (map) => map.put('apple', 1))
    void data.delete(Prices)
    const { replicator } = data
    const keys = replicator.ask<KeyIds>((replyTo) => ({ type: 'GetKeyIds', replyTo }), {
      timeoutMs: 1_000,
    })
    const count = replicator.ask<ReplicaCount>(
      (replyTo) => ({ type: 'GetReplicaCount', replyTo }),
      {
        timeoutMs: 1_000,
      },
    )

    expect(await cluster.run(keys)).toEqual({ type: 'KeyIds', keyIds: new Set(['views']) })
    expect(await cluster.run(count)).toEqual({ type: 'ReplicaCount', count: 3 })
  })

  it('notifies subscribers of pending changes synchronously when flushChanges is called', async () => {
    await using cluster = await replicatedCluster()
    const data = dataOf(cluster.nodes[0])
    const heard: number[] = []
    data.subscribe(Views, ({ value }) => heard.push(value.value))
    void data.update(Views, (counter) => counter.increment())
    expect(heard).toEqual([])
    data.flushChanges()

    expect(heard).toEqual([1])
  })

  it('sends nothing for a subscription with the wrong key type, and still serves a subscription with the right type', async () => {
    await using cluster = await replicatedCluster()
    const [a] = cluster.nodes
    const data = dataOf(a)
    await cluster.run(data.update(Prices, (map) => map.put('apple', 1)))
    const heard: string[] = []
    const listener = a.system.systemActorOf(
      Behaviors.receive<{ type: string }>(({ type }) => {
        heard.push(type)
        return Behaviors.same
      }),
      'listener',
    )
    data.replicator.tell(Replicate.subscribe(GCounterKey.create('prices'), listener))
    await cluster.clock.settle()
    expect(heard).toEqual([])
    data.replicator.tell(Replicate.subscribe(Prices, listener))
    await cluster.clock.settle()

    expect(heard).toEqual(['Changed'])
  })

  it('replies to update, get and delete messages with the matching success or failure type', async () => {
    await using cluster = await replicatedCluster()
    const { replicator } = dataOf(cluster.nodes[0])
    const asked = [
      replicator.ask<{ type: string }>(
        (replyTo) => Replicate.update(Prices, (map) => map.put('apple', 1), writeLocal, replyTo),
        { timeoutMs: 1_000 },
      ),
      replicator.ask<{ type: string }>((replyTo) => Replicate.get(Prices, readLocal, replyTo), {
        timeoutMs: 1_000,
      }),
      replicator.ask<{ type: string }>(
        (replyTo) =>
          Replicate.update(
            GCounterKey.create('prices'),
            (counter) => counter.increment(),
            writeLocal,
            replyTo,
          ),
        { timeoutMs: 1_000 },
      ),
      replicator.ask<{ type: string }>(
        (replyTo) => Replicate.get(GCounterKey.create('prices'), readLocal, replyTo),
        { timeoutMs: 1_000 },
      ),
      replicator.ask<{ type: string }>(
        (replyTo) => Replicate.delete(GCounterKey.create('prices'), writeLocal, replyTo),
        { timeoutMs: 1_000 },
      ),
      replicator.ask<{ type: string }>((replyTo) => Replicate.delete(Prices, writeLocal, replyTo), {
        timeoutMs: 1_000,
      }),
      replicator.ask<{ type: string }>((replyTo) => Replicate.get(Prices, readLocal, replyTo), {
        timeoutMs: 1_000,
      }),
    ]
    const replies = await cluster.run(Promise.all(asked))

    expect(replies.map(({ type }) => type)).toEqual([
      'UpdateSuccess',
      'GetSuccess',
      'ModifyFailure',
      'GetFailure',
      'ReplicationDeleteFailure',
      'DeleteSuccess',
      'DataDeleted',
    ])
  })
})
