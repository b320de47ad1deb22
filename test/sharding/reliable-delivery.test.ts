import { askWithStatus, type StatusReply, SupervisorStrategy } from '@troupe/actor'
import { registerActorMetrics } from '@troupe/actor/prometheus'
import type { Deliver } from '@troupe/sharding/delivery'
import { Registry } from 'prom-client'
import { describe, expect, it } from 'vitest'
import { noting, type Order, OrderDesks } from './order-desks.ts'

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

const order = (entityId: string, n: number): Deliver<Order> => ({
  type: 'Deliver',
  entityId,
  message: { n },
})

describe('reliable delivery to entities', { timeout: 30_000 }, () => {
  it('reaches entities on all nodes from producers on several, each in order and once', async () => {
    await using desks = await OrderDesks.start({ nodes: 3 })
    const shops = [desks.shop('a', 'shop-a'), desks.shop('b', 'shop-b')]
    await desks.settle()
    for (const n of upTo(42)) {
      for (const { send } of shops) send(`desk-${n % 3}`, n)
      await desks.cluster.clock.advance(20)
    }
    await desks.cluster.clock.advance('1s')

    for (const remainder of [0, 1, 2]) {
      for (const producerId of ['shop-a', 'shop-b']) {
        const got = desks.received.filter(
          (each) => each.desk === `desk-${remainder}` && each.producerId === producerId,
        )
        expect(got.map(({ n }) => n)).toEqual(upTo(42).filter((n) => n % 3 === remainder))
      }
    }
    expect(new Set(desks.received.map(({ node }) => node)).size).toBeGreaterThan(1)
  })

  it('tells who wants to know when the entity has confirmed, and not before', async () => {
    await using desks = await OrderDesks.start()
    const { ref } = desks.shop('a', 'shop')
    desks.isConfirming = false
    let seqNr: number | undefined
    const asking = askWithStatus<Deliver<Order>, number>(
      ref,
      (replyTo) => ({ ...order('desk', 1), replyTo }),
      { timeoutMs: 5_000 },
    ).then((value) => (seqNr = value))
    await desks.settle()
    expect([desks.of('desk'), seqNr]).toEqual([[1], undefined])

    desks.received[0]?.confirm()

    expect(await desks.cluster.run(asking)).toBe(1)
  })

  it('tells its producer who has room and for whom messages wait', async () => {
    await using desks = await OrderDesks.start()
    const { requests, send } = desks.shop('a', 'shop', { settings: { windowMax: 2 } })
    desks.isConfirming = false
    const shown = (): unknown => {
      const { entitiesWithDemand, bufferedForEntitiesWithoutDemand } = requests.at(-1) ?? {}
      return [[...(entitiesWithDemand ?? [])], [...(bufferedForEntitiesWithoutDemand ?? [])]]
    }
    await desks.settle()
    expect([requests.length, shown()]).toEqual([1, [[], []]])

    for (const n of upTo(5)) {
      send(n === 1 ? 'idle' : 'busy', n)
      await desks.settle()
    }
    expect([requests.length, shown()]).toEqual([6, [['idle'], [['busy', 2]]]])

    for (const each of desks.received.splice(0)) each.confirm()
    await desks.settle()
    expect(shown()).toEqual([['idle'], [['busy', 1]]])
  })

  it('goes on with a producer that has started again', async () => {
    await using desks = await OrderDesks.start()
    const { ref, send } = desks.shop('a', 'shop')
    await desks.settle()
    send('desk', 1)
    const requests: unknown[] = []
    const successor = desks.node('a').system.systemActorOf(noting(requests), 'successor')

    ref.tell({ type: 'Start', producer: successor })
    await desks.settle()
    expect(requests).toHaveLength(1)
    send('desk', 2)
    await desks.settle()

    expect([requests.length, desks.of('desk')]).toEqual([2, [1, 2]])
  })

  it('delivers again what an entity had not confirmed when it ended, also when nothing else comes', async () => {
    await using desks = await OrderDesks.start()
    const { ref } = desks.shop('a', 'shop')
    ref.tell(order('desk', 1))
    await desks.settle()
    desks.isConfirming = false
    for (const n of [2, 3]) ref.tell(order('desk', n))
    await desks.settle()

    desks.on('a').entityRef('desk').tell({ type: 'Stop' })
    await desks.settle()
    expect(desks.of('desk')).toEqual([1, 2, 2])
    desks.isConfirming = true
    desks.on('a').entityRef('desk').tell({ type: 'Stop' })
    await desks.cluster.clock.advance('5s')

    expect(desks.of('desk')).toEqual([1, 2, 2, 2, 3])
  })

  it('forgets entities that were sent nothing for long, and finds them again', async () => {
    await using desks = await OrderDesks.start()
    const { requests, send } = desks.shop('a', 'shop', { settings: { forgetAfterMs: 10_000 } })
    await desks.settle()
    send('early', 1)
    await desks.cluster.clock.advance('8s')
    send('late', 2)
    await desks.cluster.clock.advance('4s')
    expect([...(requests.at(-1)?.entitiesWithDemand ?? [])]).toEqual(['late'])

    send('early', 3)
    await desks.settle()

    expect(desks.of('early')).toEqual([1, 3])
  })

  it('takes the messages of the next controller of a producer, whose numbers start again', async () => {
    await using desks = await OrderDesks.start()
    const first = desks.shop('a', 'shop')
    for (const n of upTo(5)) first.ref.tell(order('desk', n))
    await desks.settle()
    first.stop()
    await desks.settle()

    const next = desks.shop('a', 'shop-again')
    next.ref.tell(order('desk', 6))
    await desks.settle()

    expect(desks.received.at(-1)).toMatchObject({ n: 6, seqNr: 1 })
  })

  it('refuses what does not fit, and says so; a producer that was asked has its place', async () => {
    await using desks = await OrderDesks.start()
    const { ref, send } = desks.shop('a', 'shop', { settings: { bufferMax: 3 } })
    const { system } = desks.node('a')
    desks.isConfirming = false
    const replies: StatusReply<number>[] = []
    await desks.settle()
    for (const n of [1, 2]) ref.tell(order('desk', n))

    ref.tell(order('desk', 3))
    ref.tell({ ...order('desk', 4), replyTo: system.systemActorOf(noting(replies), 'replies') })
    ref.tell(order('', 5))
    send('desk', 6)
    await desks.settle()

    expect(replies).toEqual([
      { type: 'Error', text: 'DeliveryBufferFull: 3 messages are not confirmed yet' },
    ])
    expect(system.deadLetters.counts.get('DeliveryBufferFull')).toBe(2)
    desks.isConfirming = true
    desks.received[0]?.confirm()
    await desks.settle()
    expect(desks.of('desk')).toEqual([1, 2, 6])
  })
})

describe('a node that leaves in order', { timeout: 30_000 }, () => {
  it('waits until entities have confirmed what it has sent, but not for ever', async () => {
    for (const isConfirmed of [true, false]) {
      await using desks = await OrderDesks.start({ nodes: 2 })
      const { ref } = desks.shop('b', 'shop')
      const { system } = desks.node('b')
      desks.isConfirming = false
      ref.tell(order('desk', 1))
      await desks.settle()

      const leaving = desks.node('b').stop()
      await desks.cluster.clock.advance('1s')
      if (isConfirmed) desks.received[0]?.confirm()
      await desks.cluster.run(leaving)

      expect(system.deadLetters.counts.get('Unconfirmed')).toBe(isConfirmed ? undefined : 1)
    }
  })
})

it('a node that was written off waits for no confirmation', async () => {
  await using desks = await OrderDesks.start({ nodes: 3 })
  const { world, clock } = desks.cluster
  const b = desks.node('b')
  const { system } = b
  desks.isConfirming = false
  desks.shop('b', 'shop').ref.tell(order('desk', 1))
  await desks.settle()
  const before = world.now
  desks.node('a').cluster.down(b.cluster.self.address)
  await clock.until(() => !b.isRunning, '10s')

  expect(world.now - before).toBeLessThan(500)
  expect(system.deadLetters.counts.get('Unconfirmed')).toBe(1)
})

it('everything that was sent reliably is counted', async () => {
  const registry = new Registry()
  await using desks = await OrderDesks.start()
  const { system } = desks.node('a')
  registerActorMetrics(registry, system)
  const settings = { bufferMax: 4, windowMax: 1 }
  const { ref } = desks.shop('a', 'shop', { settings })
  // Others that send to the same entities are counted together with it.
  const other = desks.shop('a', 'other', { settings })
  await desks.settle()
  ref.tell(order('desk', 1))
  await desks.settle()
  desks.isConfirming = false
  for (const n of [2, 3, 4, 5]) ref.tell(order('desk', n))
  other.ref.tell(order('desk', 6))
  await desks.cluster.clock.advance('3s')

  const text = await registry.metrics()

  const counted = (name: string, labels = ''): string | undefined =>
    new RegExp(
      `^troupe_sharding_${name}\\{system="${system.name}",type="desk"${labels}\\} (.*)$`,
      'm',
    ).exec(text)?.[1]
  expect(counted('deliveries_unconfirmed')).toBe('4')
  expect(counted('deliveries_waiting')).toBe('2')
  expect(counted('deliveries_confirmed_total')).toBe('1')
  expect(counted('deliveries_refused_total', ',reason="DeliveryBufferFull"')).toBe('1')
  expect(counted('delivery_reminders_total')).toBe('2')
})

describe('an entity that gets messages reliably', { timeout: 30_000 }, () => {
  it.each([
    ['stops', SupervisorStrategy.stop],
    ['restarts', SupervisorStrategy.restart()],
    ['goes on', SupervisorStrategy.resume],
  ])('gets a message again, a while later, when it fails with it and %s', async (_, strategy) => {
    await using desks = await OrderDesks.start({ strategy })
    const { ref } = desks.shop('a', 'shop')
    ref.tell(order('desk', 1))
    ref.tell({ ...order('desk', 2), message: { n: 2, isTorn: true } })
    ref.tell(order('desk', 3))

    await desks.cluster.clock.advance('1s')
    expect(desks.of('desk')).toEqual([1, 2])
    await desks.cluster.clock.advance('2s')
    expect(desks.of('desk')).toEqual([1, 2, 2])
  })

  it('gets again what it had not confirmed when it starts again because of something else', async () => {
    await using desks = await OrderDesks.start({ strategy: SupervisorStrategy.restart() })
    const { ref } = desks.shop('a', 'shop')
    desks.isConfirming = false
    ref.tell(order('desk', 1))
    await desks.settle()

    desks.on('a').entityRef('desk').tell({ type: 'Fail' })
    await desks.cluster.clock.advance('3s')

    expect(desks.of('desk')).toEqual([1, 1])
  })

  it('confirms what it has done before it rests: nothing comes twice, nothing is late', async () => {
    await using desks = await OrderDesks.start({ nodes: 3 })
    const { ref } = desks.shop('a', 'shop')
    for (const n of upTo(100)) {
      ref.tell(order('desk', n))
      if (n % 3 === 0) desks.on('b').entityRef('desk').tell({ type: 'Rest' })
      if (n % 2 === 0) await desks.cluster.clock.advance(1)
    }
    await desks.cluster.clock.advance('1s')

    expect(desks.of('desk')).toEqual(upTo(100))
    expect(desks.cluster.nodes.map(({ system }) => system.deadLetters.total)).toEqual([0, 0, 0])
  })

  it(
    'has everything after it has moved, and after its node has died',
    { tags: 'long' },
    async () => {
      await using desks = await OrderDesks.start({ nodes: 3 })
      const { ref } = desks.shop('a', 'shop')
      const ids = upTo(12).map((n) => `desk-${n}`)
      let n = 0
      const sendAll = (): void => {
        n++
        for (const id of ids) ref.tell(order(id, n))
      }
      for (const _ of upTo(10)) sendAll()
      await desks.settle()

      const leaving = desks.node('b').stop()
      for (const _ of upTo(50)) {
        sendAll()
        await desks.cluster.clock.advance(10)
      }
      await desks.cluster.run(leaving)
      expect(ids.map((id) => desks.of(id))).toEqual(ids.map(() => upTo(60)))

      desks.node('c').crash()
      for (const _ of upTo(10)) sendAll()
      await desks.cluster.clock.advance('60s')
      for (const id of ids) expect([...new Set(desks.of(id))], id).toEqual(upTo(70))
    },
  )
})
