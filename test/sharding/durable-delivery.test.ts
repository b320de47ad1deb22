import type { StatusReply } from '@troupe/actor'
import { DiskProducerQueue, type DurableProducerQueue, jsonCodec } from '@troupe/actor/delivery'
import type { Addressed } from '@troupe/sharding/delivery'
import { describe, expect, it } from 'vitest'
import { noting, type Order, OrderDesks } from './order-desks.ts'

type Queue = DurableProducerQueue<Addressed<Order>>

const queueOf = (desks: OrderDesks): Queue =>
  new DiskProducerQueue(desks.node('a').system.platform.disk, 'orders', jsonCodec())

const order = (entityId: string, n: number) =>
  ({ type: 'Deliver', entityId, message: { n } }) as const

describe('reliable delivery to entities with a durable queue', { timeout: 30_000 }, () => {
  it("resends unconfirmed messages with their original sequence numbers after the producer's node crashes", async () => {
    await using desks = await OrderDesks.start()
    const { ref } = desks.shop('a', 'shop', { durableQueue: queueOf(desks) })
    ref.tell(order('desk', 1))
    ref.tell(order('other', 2))
    await desks.settle()
    desks.isConfirming = false
    for (const n of [3, 4]) ref.tell(order('desk', n))
    await desks.settle()
    expect(desks.of('desk')).toEqual([1, 3])

    desks.node('a').crash()
    await desks.cluster.form()
    desks.isConfirming = true
    const next = desks.shop('a', 'shop', { durableQueue: queueOf(desks) })
    // It comes before the queue is loaded, and goes behind what is in there.
    next.ref.tell(order('desk', 5))
    await desks.cluster.clock.advance('1s')

    const after = desks.received.slice(3).map(({ n, seqNr }) => [n, seqNr])
    expect(after).toEqual([
      [3, 3],
      [4, 4],
      [5, 5],
    ])
  })

  it('drops a message that the queue cannot encode as a dead letter, and delivers the next message', async () => {
    await using desks = await OrderDesks.start()
    const { ref } = desks.shop('a', 'shop', { durableQueue: queueOf(desks) })
    const message = { n: 1, items: new Map() }
    ref.tell({ ...order('desk', 1), message })
    ref.tell(order('desk', 2))
    await desks.settle()

    expect(desks.of('desk')).toEqual([2])
    expect(desks.node('a').system.deadLetters.counts.get('NotEncodable')).toBe(1)
  })

  it('replies to the sender once the message is stored, without waiting for the entity to confirm it', async () => {
    await using desks = await OrderDesks.start()
    const replies: StatusReply<number>[] = []
    const { system } = desks.node('a')
    const replyTo = system.systemActorOf(noting(replies), 'replies')
    let store: () => void = () => {}
    const disk = queueOf(desks)
    const slow: Queue = {
      load: () => disk.load(),
      storeSent: (entries) =>
        new Promise<void>((resolve) => (store = resolve)).then(() => disk.storeSent(entries)),
      storeConfirmed: (seqNrs) => disk.storeConfirmed(seqNrs),
    }
    const { ref } = desks.shop('a', 'shop', { durableQueue: slow })
    desks.isConfirming = false
    ref.tell({ ...order('desk', 1), replyTo })
    await desks.settle()
    expect([replies, desks.of('desk')]).toEqual([[], []])

    store()
    await desks.settle()

    expect([replies, desks.of('desk')]).toEqual([[{ type: 'Success', value: 1 }], [1]])
  })

  it('replies to the sender with an error if the loaded queue contains a chunk, which only a point-to-point producer writes', async () => {
    await using desks = await OrderDesks.start()
    const { system } = desks.node('a')
    const part = { type: 'Chunk', index: 0, isLast: true, bytes: new Uint8Array(1) } as const
    const durableQueue: Queue = {
      load: async () => ({
        currentSeqNr: 1,
        unconfirmed: [{ seqNr: 1, ack: false, payload: part }],
      }),
      storeSent: async () => {},
      storeConfirmed: async () => {},
    }
    const replies: StatusReply<number>[] = []
    const { ref } = desks.shop('a', 'shop', { durableQueue })
    ref.tell({ ...order('desk', 1), replyTo: system.systemActorOf(noting(replies), 'replies') })

    await desks.settle()

    expect(replies).toMatchObject([{ type: 'Error', text: expect.stringMatching(/^Unconfirmed/) }])
  })
})
