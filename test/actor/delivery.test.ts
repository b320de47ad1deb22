import { type ActorRef, Behaviors, SupervisorStrategy } from '@troupe/actor'
import {
  ConsumerController,
  type ConsumerControllerOptions,
  type Delivery,
  ProducerController,
  type ProducerControllerOptions,
  type RegisterConsumer,
  type Request,
  type RequestNext,
} from '@troupe/actor/delivery'
import { ActorTestKit, type TestProbe } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

interface Job {
  readonly n: number
}

/** A kit, and the parts of a stream in it, each of them real. */
function fixture() {
  const kit = ActorTestKit.create()
  return {
    kit,
    producerController: (options?: ProducerControllerOptions<Job>) =>
      kit.spawn(ProducerController.create<Job>('p', options)),
    consumerController: (options?: ConsumerControllerOptions<Job>) =>
      kit.spawn(ConsumerController.create<Job>(options)),
    /** A producer, by hand. */
    producer: () => kit.createProbe<RequestNext<Job>>('producer'),
    /** A consumer, by hand. */
    consumer: () => kit.createProbe<Delivery<Job>>('consumer'),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

/** Sends one message as soon as it is asked for. */
async function send(producer: TestProbe<RequestNext<Job>>, n: number): Promise<void> {
  const { sendNextTo } = await producer.expectMessageType('RequestNext')
  sendNextTo.tell({ n })
}

function confirm({ confirmTo, seqNr }: Delivery<unknown>): void {
  confirmTo.tell({ type: 'Confirmed', seqNr })
}

/** An actor that sends as fast as it is asked, and one that confirms at once. */
function eagerProducer(total: number) {
  return Behaviors.setup<RequestNext<Job>>(() => {
    let n = 0
    return Behaviors.receive(({ sendNextTo }) => {
      if (n < total) sendNextTo.tell({ n: ++n })
      return Behaviors.same
    })
  })
}

describe('ProducerController and ConsumerController together', () => {
  it('deliver all messages once and in order when the consumer starts after the producer', async () => {
    await using f = fixture()
    const seen: number[] = []
    const consumer = f.kit.spawn(
      Behaviors.receive<Delivery<Job>>((delivery) => {
        seen.push(delivery.message.n)
        confirm(delivery)
        return Behaviors.same
      }),
    )
    const to = f.consumerController()
    const from = f.producerController()

    to.tell({ type: 'RegisterToProducer', producer: from })
    from.tell({ type: 'Start', producer: f.kit.spawn(eagerProducer(1_000)) })
    await f.kit.settle()
    to.tell({ type: 'Start', deliverTo: consumer })
    await f.kit.settle()

    expect(seen).toEqual(Array.from({ length: 1_000 }, (_, i) => i + 1))
    expect(f.kit.deadLetters).toEqual([])
  })

  it('request one message at a time from the producer, and deliver the next message only after Confirmed', async () => {
    await using f = fixture()
    const [producer, consumer] = [f.producer(), f.consumer()]
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })

    await send(producer, 1)
    await send(producer, 2)
    const first = await consumer.expectMessageType('Delivery')
    await consumer.expectNoMessage()
    confirm(first)
    const second = await consumer.expectMessageType('Delivery')

    expect(
      [first, second].map(({ message, seqNr, producerId }) => [message.n, seqNr, producerId]),
    ).toEqual([
      [1, 1, 'p'],
      [2, 2, 'p'],
    ])
    await producer.expectMessageType('RequestNext')
    await producer.expectNoMessage()
  })

  it('ignore a duplicate confirmation and a confirmation with the wrong sequence number', async () => {
    await using f = fixture()
    const [producer, consumer] = [f.producer(), f.consumer()]
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    for (const n of [1, 2, 3]) await send(producer, n)

    const first = await consumer.expectMessageType('Delivery')
    first.confirmTo.tell({ type: 'Confirmed', seqNr: 2 })
    await consumer.expectNoMessage()
    confirm(first)
    confirm(first)
    await consumer.expectMessageType('Delivery')

    await consumer.expectNoMessage()
  })

  it('turn a message that the producer sends without a RequestNext into a dead letter', async () => {
    await using f = fixture()
    const producer = f.producer()
    const from = f.producerController()
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: f.consumerController() })
    const { sendNextTo } = await producer.expectMessageType('RequestNext')

    // Nobody consumes, so nothing beyond the window is asked for.
    for (let n = 1; n <= 60; n++) sendNextTo.tell({ n })
    await f.kit.settle()

    const refused = f.kit.deadLetters.filter(({ reason }) => reason === 'NotRequested')
    expect(refused.map(({ message }) => (message as Job).n)).toContain(60)
  })

  it('reply to a message sent through askNextTo only after the consumer has confirmed that message', async () => {
    await using f = fixture()
    const [producer, consumer] = [f.producer(), f.consumer()]
    const receipts = f.kit.createProbe<number>()
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    await send(producer, 1)
    confirm(await consumer.expectMessageType('Delivery'))

    const { askNextTo } = await producer.expectMessageType('RequestNext')
    askNextTo.tell({
      type: 'MessageWithConfirmation',
      message: { n: 2 },
      replyTo: receipts.ref,
    })
    const delivery = await consumer.expectMessageType('Delivery')
    await receipts.expectNoMessage()
    confirm(delivery)

    await receipts.expectMessage(2)
  })

  it('stop independently: each controller stops when the producer or consumer actor that it serves stops', async () => {
    await using f = fixture()
    const [producer, consumer] = [f.kit.spawn(eagerProducer(0)), f.kit.spawn(Behaviors.ignore)]
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer })
    to.tell({ type: 'Start', deliverTo: consumer })
    to.tell({ type: 'RegisterToProducer', producer: from })
    const watcher = f.kit.createProbe()

    await f.kit.stop(consumer)
    await watcher.expectTerminated(to)
    expect(isRunning(from)).toBe(true)
    await f.kit.stop(producer)

    await watcher.expectTerminated(from)
  })

  it('report each unconfirmed message once as a dead letter when the producer stops', async () => {
    await using f = fixture()
    const consumer = f.consumer()
    const producer = f.kit.spawn(eagerProducer(20))
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    await consumer.expectMessageType('Delivery')

    await f.kit.stop(producer)
    await f.kit.settle()

    const lost = f.kit.deadLetters.filter(({ reason }) => reason === 'Unconfirmed')
    expect(lost.map(({ message }) => (message as Job).n)).toEqual(
      Array.from({ length: 20 }, (_, i) => i + 1),
    )
  })
})

describe('a restarted consumer', () => {
  it('receives the unconfirmed message again, and then the following messages', async () => {
    await using f = fixture()
    const [producer, first, second] = [f.producer(), f.consumer(), f.consumer()]
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: first.ref })
    await send(producer, 1)
    await send(producer, 2)
    await first.expectMessageType('Delivery')

    to.tell({ type: 'Start', deliverTo: second.ref })
    const again = await second.expectMessageType('Delivery')
    confirm(again)

    expect(again.message).toEqual({ n: 1 })
    expect((await second.expectMessageType('Delivery')).message).toEqual({ n: 2 })
  })

  it('receives only the unconfirmed and later messages if it has a new ConsumerController', async () => {
    await using f = fixture()
    const [producer, first, second] = [f.producer(), f.consumer(), f.consumer()]
    const from = f.producerController()
    from.tell({ type: 'Start', producer: producer.ref })
    const old = f.consumerController({ settings: { flowControlWindow: 4 } })
    old.tell({ type: 'Start', deliverTo: first.ref })
    old.tell({ type: 'RegisterToProducer', producer: from })
    for (const n of [1, 2, 3]) await send(producer, n)
    for (let i = 0; i < 2; i++) confirm(await first.expectMessageType('Delivery'))
    await first.expectMessageType('Delivery')

    await f.kit.stop(old)
    const fresh = f.consumerController()
    fresh.tell({ type: 'Start', deliverTo: second.ref })
    fresh.tell({ type: 'RegisterToProducer', producer: from })

    const delivery = await second.expectMessageType('Delivery')
    expect(delivery).toMatchObject({ message: { n: 3 }, seqNr: 3 })
    confirm(delivery)
    await send(producer, 4)
    expect((await second.expectMessageType('Delivery')).message).toEqual({ n: 4 })
  })

  it('receives messages again after its controller has restarted under the same ref and lost its state', async () => {
    await using f = fixture()
    const [producer, consumer] = [f.producer(), f.consumer()]
    const from = f.producerController()
    const to = f.kit.spawn(
      Behaviors.supervise(ConsumerController.create<Job>()).onFailure(SupervisorStrategy.restart()),
    )
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    await send(producer, 1)
    confirm(await consumer.expectMessageType('Delivery'))

    // A part of a large message, for which it has no codec: it fails, and is restarted.
    to.tell({ ...PART, producer: f.kit.createProbe<Request | RegisterConsumer<Job>>().ref })
    await f.kit.settle()
    expect(f.kit.system.metrics.restarts).toBe(1)
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    await send(producer, 2)
    const delivery = await consumer.expectMessageType('Delivery')

    // What the first life had confirmed was not yet said, so it comes once more.
    expect(delivery.message).toEqual({ n: 1 })
    confirm(delivery)
    expect((await consumer.expectMessageType('Delivery')).message).toEqual({ n: 2 })
  })
})

describe('a restarted producer', () => {
  it('starts again at sequence number 1 if it has a new ProducerController, and the consumer accepts its messages', async () => {
    await using f = fixture()
    const consumer = f.consumer()
    const [producer, next] = [f.producer(), f.producer()]
    const to = f.consumerController()
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    const old = f.producerController()
    old.tell({ type: 'Start', producer: producer.ref })
    to.tell({ type: 'RegisterToProducer', producer: old })
    for (const n of [1, 2]) await send(producer, n)
    for (let i = 0; i < 2; i++) confirm(await consumer.expectMessageType('Delivery'))

    await f.kit.stop(old)
    const fresh = f.producerController()
    fresh.tell({ type: 'Start', producer: next.ref })
    to.tell({ type: 'RegisterToProducer', producer: fresh })
    await send(next, 10)

    expect(await consumer.expectMessageType('Delivery')).toMatchObject({
      message: { n: 10 },
      seqNr: 1,
    })
  })

  it('receives a new RequestNext, and messages in flight are still delivered', async () => {
    await using f = fixture()
    const [producer, again, consumer] = [f.producer(), f.producer(), f.consumer()]
    const [from, to] = [f.producerController(), f.consumerController()]
    from.tell({ type: 'Start', producer: producer.ref })
    from.tell({ type: 'RegisterConsumer', consumer: to })
    to.tell({ type: 'Start', deliverTo: consumer.ref })
    await send(producer, 1)
    await producer.expectMessageType('RequestNext')

    from.tell({ type: 'Start', producer: again.ref })
    await send(again, 2)

    confirm(await consumer.expectMessageType('Delivery'))
    expect((await consumer.expectMessageType('Delivery')).message).toEqual({ n: 2 })
  })
})

function isRunning(ref: ActorRef<never>): boolean {
  return (ref as { isTerminated?: boolean }).isTerminated === false
}

const PART = {
  type: 'SequencedChunk',
  producerId: 'p',
  incarnation: 'another',
  session: 1,
  seqNr: 1,
  isFirst: true,
  ack: false,
  index: 0,
  isLast: true,
  bytes: new Uint8Array(),
} as const
