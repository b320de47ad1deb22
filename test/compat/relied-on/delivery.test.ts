// Programs of release 0.5.0 with reliable delivery. Each test also passes on that release.
import {
  ConsumerController,
  type Delivery,
  DiskProducerQueue,
  ProducerController,
  type RequestNext,
} from 'troupe/actor/delivery'
import { jsonCodec } from 'troupe/persistence'
import { ActorTestKit, MemoryDisk } from 'troupe/testkit'
import { expect, it, onTestFinished, vi } from 'vitest'

it.each([
  ['encodes to a string', { encode: JSON.stringify, decode: JSON.parse }],
  ['comes from the persistence package', jsonCodec()],
])('reliable delivery works when its durable queue is given a codec that %s', async (_, codec) => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  await using t = ActorTestKit.create()
  const producer = t.createProbe<RequestNext<string>>()
  const consumer = t.createProbe<Delivery<string>>()
  const durableQueue = new DiskProducerQueue<string>(new MemoryDisk(), 'orders', codec as never)
  const from = t.spawn(ProducerController.create<string>('waiter', { durableQueue }))
  const to = t.spawn(ConsumerController.create<string>())
  to.tell({ type: 'Start', deliverTo: consumer.ref })
  from.tell({ type: 'Start', producer: producer.ref })
  from.tell({ type: 'RegisterConsumer', consumer: to })

  const { sendNextTo } = await producer.receiveMessage()
  sendNextTo.tell('tea')

  expect(await consumer.receiveMessage()).toMatchObject({ message: 'tea' })
})
