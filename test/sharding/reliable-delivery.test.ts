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
  it('delivers each message once and in order from producers on two nodes to entities on several nodes', async () => {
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

  it('replies to a Deliver ask only after the entity has confirmed the message', async () => {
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

  it('tells the producer which entities can take more messages, and how many messages are buffered for each entity that cannot', async () => {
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

  it('continues with a new producer actor after a second Start message', async () => {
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

  it('redelivers an unconfirmed message when the entity stops, even if no further message is sent', async () => {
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

  it('forgets an idle entity after forgetAfterMs, and still delivers a later message to that entity', async () => {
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

  it('accepts messages from a new producer controller whose sequence numbers start at 1', async () => {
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

  it('rejects unrequested Deliver messages with DeliveryBufferFull at bufferMax, reserving room for the message that it has requested', async () => {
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

describe('a gracefully leaving node with unconfirmed deliveries', { timeout: 30_000 }, () => {
  it('waits a limited time for the confirmations, and then reports the messages as Unconfirmed dead letters', async () => {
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

it('a downed node shuts down without waiting for confirmations, and reports an Unconfirmed dead letter', async () => {
  await using desks = await OrderDesks.start({ nodes: 3, arbiter: false })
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

it('reliable delivery exposes metrics for unconfirmed, waiting, confirmed and refused messages, and for reminders', async () => {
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

describe('an entity that receives reliable deliveries', { timeout: 30_000 }, () => {
  it.each([
    ['stops', SupervisorStrategy.stop],
    ['restarts', SupervisorStrategy.restart()],
    ['resumes', SupervisorStrategy.resume],
  ])(
    'receives a message again after a delay if it throws on that message (the entity then %s)',
    async (_, strategy) => {
      await using desks = await OrderDesks.start({ strategy })
      const { ref } = desks.shop('a', 'shop')
      ref.tell(order('desk', 1))
      ref.tell({ ...order('desk', 2), message: { n: 2, isTorn: true } })
      ref.tell(order('desk', 3))

      await desks.cluster.clock.advance('1s')
      expect(desks.of('desk')).toEqual([1, 2])
      await desks.cluster.clock.advance('2s')
      expect(desks.of('desk')).toEqual([1, 2, 2])
    },
  )

  it('receives an unconfirmed message again after a restart caused by another message', async () => {
    await using desks = await OrderDesks.start({ strategy: SupervisorStrategy.restart() })
    const { ref } = desks.shop('a', 'shop')
    desks.isConfirming = false
    ref.tell(order('desk', 1))
    await desks.settle()

    desks.on('a').entityRef('desk').tell({ type: 'Fail' })
    await desks.cluster.clock.advance('3s')

    expect(desks.of('desk')).toEqual([1, 1])
  })

  it('receives each message once and in order although it passivates repeatedly', async () => {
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
    'receives each message exactly once across a graceful leave, and at least once across a crash',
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
