import {
  type ActorRef,
  Behaviors,
  Receptionist,
  ServiceKey,
  SupervisorStrategy,
} from '@troupe/actor'
import {
  ConsumerController,
  type ConsumerControllerCommand,
  type Delivery,
  DiskProducerQueue,
  jsonCodec,
  type ProducerControllerOptions,
  type RegisterConsumer,
  type Request,
  type RequestNext,
  type WorkerStats,
  WorkPullingProducerController,
} from '@troupe/actor/delivery'
import { ActorTestKit, MemoryDisk, type TestProbe } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

const WORKERS = ServiceKey.create<ConsumerControllerCommand<string>>('workers')

interface Worker {
  readonly probe: TestProbe<Delivery<string>>
  readonly controller: ActorRef<ConsumerControllerCommand<string>>
  /** The next message, which is confirmed. */
  consume(): Promise<string>
  /** The next message, which is not. */
  take(): Promise<string>
}

function fixture(options: ProducerControllerOptions<string> = {}) {
  const kit = ActorTestKit.create()
  const producer = kit.createProbe<RequestNext<string>>('producer')
  const start = () => {
    const controller = kit.spawn(
      WorkPullingProducerController.create<string>('p', WORKERS, options),
    )
    controller.tell({ type: 'Start', producer: producer.ref })
    return controller
  }
  const controller = start()
  return {
    kit,
    producer,
    controller,
    start,
    worker(settings?: { readonly flowControlWindow: number }): Worker {
      const probe = kit.createProbe<Delivery<string>>('worker')
      const worker = kit.spawn(
        ConsumerController.create<string>({
          codec: jsonCodec(),
          ...(settings === undefined ? {} : { settings }),
        }),
      )
      worker.tell({ type: 'Start', deliverTo: probe.ref })
      Receptionist.get(kit.system).register(WORKERS, worker)
      return {
        probe,
        controller: worker,
        consume: async () => {
          const { message, seqNr, confirmTo } = await probe.expectMessageType('Delivery')
          confirmTo.tell({ type: 'Confirmed', seqNr })
          return message
        },
        take: async () => (await probe.expectMessageType('Delivery')).message,
      }
    },
    send: async (message: string) => {
      const { sendNextTo } = await producer.expectMessageType('RequestNext')
      sendNextTo.tell(message)
    },
    stats: () =>
      controller.ask<WorkerStats>((replyTo) => ({ type: 'GetWorkerStats', replyTo }), {
        timeoutMs: 1_000,
      }),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

describe('WorkPullingProducerController', () => {
  it('requests no messages from the producer until a worker registers', async () => {
    await using f = fixture()

    await f.producer.expectNoMessage('10m')

    f.worker()
    await f.producer.expectMessageType('RequestNext')
  })

  it('sends each message to a single worker, and skips a worker that is busy', async () => {
    await using f = fixture()
    const [slow, fast] = [f.worker({ flowControlWindow: 1 }), f.worker({ flowControlWindow: 1 })]
    await f.send('a')
    await f.send('b')
    const first = await slow.take()
    const rest = [await fast.consume()]

    for (const message of ['c', 'd', 'e']) {
      await f.send(message)
      rest.push(await fast.consume())
    }

    expect([first, ...rest].toSorted()).toEqual(['a', 'b', 'c', 'd', 'e'])
    await slow.probe.expectNoMessage()
  })

  it('replies to a message sent through askNextTo only after a worker has confirmed that message', async () => {
    await using f = fixture()
    const worker = f.worker()
    const receipts = f.kit.createProbe<number>()
    const { askNextTo } = await f.producer.expectMessageType('RequestNext')
    askNextTo.tell({ type: 'MessageWithConfirmation', message: 'a', replyTo: receipts.ref })

    await receipts.expectNoMessage()
    await worker.consume()

    await receipts.expectMessage(1)
  })

  it('resends the unconfirmed messages of a stopped worker to another worker, in order', async () => {
    await using f = fixture()
    const lost = f.worker()
    for (const message of ['a', 'b', 'c', 'd']) await f.send(message)
    await lost.consume()
    await lost.take()

    await f.kit.stop(lost.controller)
    expect(await f.stats()).toMatchObject({ workers: 0, waiting: 3, unconfirmed: 3 })
    const other = f.worker()

    const messages = [await other.consume(), await other.consume(), await other.consume()]
    expect(messages).toEqual(['b', 'c', 'd'])
    await f.kit.settle()
    expect(await f.stats()).toMatchObject({ workers: 1, waiting: 0, unconfirmed: 0 })
  })

  it('sends nothing more to a deregistered worker, and resends its unconfirmed message to another worker', async () => {
    await using f = fixture()
    const [leaving, other] = [
      f.worker({ flowControlWindow: 2 }),
      f.worker({ flowControlWindow: 2 }),
    ]
    await f.send('a')
    await f.send('b')
    const had = await leaving.take()
    await other.consume()

    Receptionist.get(f.kit.system).deregister(WORKERS, leaving.controller)
    expect(await other.consume()).toBe(had)
    await f.send('c')

    expect(await other.consume()).toBe('c')
    await leaving.probe.expectNoMessage()
  })

  it('resends nothing to an existing worker when more workers register', async () => {
    await using f = fixture()
    const first = f.worker()
    await f.send('a')
    await first.take()

    for (let n = 2; n <= 5; n++) f.worker()
    await f.kit.settle()

    expect(await f.stats()).toEqual({ type: 'WorkerStats', workers: 5, waiting: 0, unconfirmed: 1 })
    await first.probe.expectNoMessage()
  })

  it('resumes delivery to a worker whose controller has restarted and lost its state', async () => {
    await using f = fixture()
    const probe = f.kit.createProbe<Delivery<string>>('worker')
    const worker = f.kit.spawn(
      Behaviors.supervise(ConsumerController.create<string>()).onFailure(
        SupervisorStrategy.restart(),
      ),
    )
    worker.tell({ type: 'Start', deliverTo: probe.ref })
    Receptionist.get(f.kit.system).register(WORKERS, worker)
    await f.send('a')
    const { seqNr, confirmTo } = await probe.expectMessageType('Delivery')
    confirmTo.tell({ type: 'Confirmed', seqNr })

    // A part of a large message, for which it has no codec: it fails, and is restarted.
    worker.tell({ ...PART, producer: f.kit.createProbe<Request | RegisterConsumer<string>>().ref })
    await f.kit.settle()
    expect(f.kit.system.metrics.restarts).toBe(1)
    worker.tell({ type: 'Start', deliverTo: probe.ref })
    await f.send('b')

    expect((await probe.expectMessageType('Delivery')).message).toBe('b')
  })

  it('accepts workers from a custom discovery function, and reassigns the message of a worker that stops', async () => {
    await using kit = ActorTestKit.create()
    const producer = kit.createProbe<RequestNext<string>>('producer')
    const [a, b] = [kit.createProbe<Delivery<string>>('a'), kit.createProbe<Delivery<string>>('b')]
    const workers = [a, b].map((probe) => {
      const worker = kit.spawn(ConsumerController.create<string>())
      worker.tell({ type: 'Start', deliverTo: probe.ref })
      return worker
    })
    const controller = kit.spawn(
      WorkPullingProducerController.create<string>('p', (listener) =>
        listener.tell({ type: 'Workers', workers }),
      ),
    )
    controller.tell({ type: 'Start', producer: producer.ref })
    for (const message of ['1', '2']) {
      ;(await producer.expectMessageType('RequestNext')).sendNextTo.tell(message)
    }
    const [first, second] = [
      await a.expectMessageType('Delivery'),
      await b.expectMessageType('Delivery'),
    ]

    await kit.stop(workers[0] as ActorRef<never>)
    second.confirmTo.tell({ type: 'Confirmed', seqNr: second.seqNr })

    expect((await b.expectMessageType('Delivery')).message).toBe(first.message)
  })

  it('buffers a message that it requested before its last worker stopped, but drops an unrequested message', async () => {
    await using f = fixture()
    const lost = f.worker()
    const { sendNextTo } = await f.producer.expectMessageType('RequestNext')
    await f.kit.stop(lost.controller)

    sendNextTo.tell('a')
    sendNextTo.tell('b')
    await f.producer.expectNoMessage()

    expect(await f.worker().consume()).toBe('a')
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['b', 'NotRequested'],
    ])
  })

  it('stops when its producer stops, and reports each unconfirmed message once as a dead letter', async () => {
    await using f = fixture()
    const worker = f.worker()
    for (const message of ['a', 'b', 'c']) await f.send(message)
    await worker.consume()
    await worker.take()

    await f.kit.stop(f.producer.ref)
    await f.kit.createProbe().expectTerminated(f.controller)

    const lost = f.kit.deadLetters.filter(({ reason }) => reason === 'Unconfirmed')
    expect(lost.map(({ message }) => message)).toEqual(['b', 'c'])
  })

  it('can be replaced by a new controller with the same producer ID, which takes over the workers', async () => {
    await using f = fixture()
    const worker = f.worker()
    await f.send('a')
    await worker.consume()
    await f.producer.expectMessageType('RequestNext')

    await f.kit.stop(f.controller)
    f.start()
    await f.send('b')

    expect(await worker.consume()).toBe('b')
  })

  it('sends all chunks of a large message to the same worker', async () => {
    await using f = fixture({ chunking: { bytesMax: 5, codec: jsonCodec<string>() } })
    const [a, b] = [f.worker({ flowControlWindow: 1 }), f.worker({ flowControlWindow: 1 })]
    const texts = ['the first of two long texts', 'the second one']

    for (const text of texts) await f.send(text)

    expect([await a.consume(), await b.consume()].toSorted()).toEqual(texts.toSorted())
  })
})

describe('WorkPullingProducerController with a durable queue', () => {
  const durable = (disk: MemoryDisk) => ({
    durableQueue: new DiskProducerQueue<string>(disk, 'works', jsonCodec()),
  })

  it('resends the unconfirmed messages of all workers after a process restart, before any new message', async () => {
    const disk = new MemoryDisk()
    {
      await using first = fixture(durable(disk))
      const [a, b] = [first.worker(), first.worker()]
      for (const message of ['a', 'b', 'c', 'd']) await first.send(message)
      await a.consume()
      await b.take()
      await first.kit.settle()
    }
    await using next = fixture(durable(disk))
    const worker = next.worker()
    await next.send('e')

    const messages = [await worker.consume(), await worker.consume(), await worker.consume()]
    expect([...messages, await worker.consume()]).toEqual(['b', 'c', 'd', 'e'])
  })

  it('replies to a message sent through askNextTo once the message is stored, before a worker confirms it', async () => {
    await using f = fixture(durable(new MemoryDisk()))
    f.worker()
    const receipts = f.kit.createProbe<number>()

    const { askNextTo } = await f.producer.expectMessageType('RequestNext')
    askNextTo.tell({ type: 'MessageWithConfirmation', message: 'a', replyTo: receipts.ref })

    await receipts.expectMessage(1)
  })

  it('removes confirmed messages from the queue', async () => {
    const disk = new MemoryDisk()
    await using f = fixture(durable(disk))
    const worker = f.worker()
    for (let n = 1; n <= 200; n++) {
      await f.send(`${n}`)
      await worker.consume()
    }
    await f.kit.settle()

    const queue = new DiskProducerQueue<string>(disk, 'works', jsonCodec())
    expect(await queue.load()).toEqual({ currentSeqNr: 200, unconfirmed: [] })
  })
})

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
