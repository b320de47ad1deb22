import type { ActorRef } from '@troupe/actor'
import {
  type ConsumerControllerCommand,
  jsonCodec,
  ProducerController,
  type ProducerControllerOptions,
  type Request,
  type RequestNext,
  type Sequenced,
} from '@troupe/actor/delivery'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// The consumer's side is played by hand.

async function producerFixture(options?: ProducerControllerOptions<string>) {
  const kit = ActorTestKit.create()
  const producer = kit.createProbe<RequestNext<string>>('producer')
  const consumer = kit.createProbe<Sequenced<string>>('consumer')
  const controller = kit.spawn(ProducerController.create('p', options))
  const register = (ref = consumer.ref): void =>
    controller.tell({
      type: 'RegisterConsumer',
      consumer: ref as unknown as ActorRef<ConsumerControllerCommand<string>>,
    })
  controller.tell({ type: 'Start', producer: producer.ref })
  register()
  return {
    kit,
    producer,
    consumer,
    controller,
    register,
    send: async (message: string) =>
      (await producer.expectMessageType('RequestNext')).sendNextTo.tell(message),
    /** The next message that the consumer gets. */
    next: () => consumer.expectMessageType('SequencedMessage'),
    /** What a consumer says that has this message and wants 50. */
    request: (to: Sequenced<string>, demand: Partial<Request> = {}) =>
      to.producer.tell({
        type: 'Request',
        incarnation: to.incarnation,
        session: to.session,
        confirmedSeqNr: to.seqNr - 1,
        requestUpToSeqNr: to.seqNr - 1 + 50,
        resendFromSeqNr: 0,
        onlyFlowControl: false,
        ...demand,
      }),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

describe('ProducerController', () => {
  it('resends the first message every second until the consumer sends a Request', async () => {
    await using f = await producerFixture()
    await f.send('a')

    const first = await f.next()
    await f.kit.clock.advance('3s')
    const again = [await f.next(), await f.next(), await f.next()]
    f.request(first)
    await f.kit.clock.advance('1m')

    expect(first).toMatchObject({ message: 'a', seqNr: 1, isFirst: true })
    expect(again).toEqual([first, first, first])
    await f.consumer.expectNoMessage()
  })

  it('requests no second message from the producer until the consumer signals demand, and stays within that demand', async () => {
    await using f = await producerFixture()
    await f.send('a')
    const first = await f.next()

    await f.producer.expectNoMessage()
    f.request(first, { requestUpToSeqNr: 3 })
    await f.send('b')
    await f.send('c')

    expect([(await f.next()).message, (await f.next()).message]).toEqual(['b', 'c'])
    await f.producer.expectNoMessage()
  })

  it('resends messages in order, starting at the sequence number that the consumer is missing', async () => {
    await using f = await producerFixture()
    await f.send('a')
    const first = await f.next()
    f.request(first)
    for (const message of ['b', 'c', 'd']) await f.send(message)
    await f.consumer.receiveMessages(3)

    f.request(first, { confirmedSeqNr: 1, resendFromSeqNr: 3 })

    const again = [await f.next(), await f.next()]
    expect(again.map(({ message, seqNr, isFirst }) => [message, seqNr, isFirst])).toEqual([
      ['c', 3, false],
      ['d', 4, false],
    ])
    await f.consumer.expectNoMessage()
  })

  it('starts a new consumer at the first unconfirmed message, and ignores requests from the previous consumer', async () => {
    await using f = await producerFixture()
    await f.send('a')
    const first = await f.next()
    f.request(first)
    for (const message of ['b', 'c', 'd']) await f.send(message)
    await f.consumer.receiveMessages(3)
    f.request(first, { confirmedSeqNr: 2 })
    const other = f.kit.createProbe<Sequenced<string>>('other')

    f.register(other.ref)
    const begin = await other.expectMessageType('SequencedMessage')
    f.request(first, { confirmedSeqNr: 4 })
    await f.kit.settle()
    expect(begin).toMatchObject({ message: 'c', seqNr: 3, isFirst: true })
    await other.expectNoMessage()
    f.request(begin)

    expect(await other.expectMessageType('SequencedMessage')).toMatchObject({
      message: 'd',
      seqNr: 4,
    })
    await f.consumer.expectNoMessage()
  })

  it('retains unconfirmed messages, and requests no new messages, while there is no consumer', async () => {
    await using f = await producerFixture()
    await f.send('a')
    f.request(await f.next())
    await f.send('b')
    await f.next()
    const { sendNextTo } = await f.producer.expectMessageType('RequestNext')

    await f.kit.stop(f.consumer.ref)
    sendNextTo.tell('c')
    await f.producer.expectNoMessage('1m')
    const other = f.kit.createProbe<Sequenced<string>>('other')
    f.register(other.ref)

    expect(await other.expectMessageType('SequencedMessage')).toMatchObject({
      message: 'a',
      isFirst: true,
    })
    expect(f.kit.deadLetters).toEqual([])
  })

  it('ignores a Request with a wrong incarnation, a wrong session or invalid sequence numbers', async () => {
    await using f = await producerFixture()
    await f.send('a')
    const first = await f.next()
    const nonsense: Partial<Request>[] = [
      { incarnation: 'another' },
      { session: 7 },
      { confirmedSeqNr: 2 },
      { confirmedSeqNr: -1 },
      { requestUpToSeqNr: NaN },
      { requestUpToSeqNr: Infinity },
      { resendFromSeqNr: 0.5 },
    ]

    for (const each of nonsense) f.request(first, each)

    await f.producer.expectNoMessage()
    f.request(first)
    await f.producer.expectMessageType('RequestNext')
  })

  it("stops requesting messages at bufferMax, even if the consumer's window is larger", async () => {
    await using f = await producerFixture({ settings: { bufferMax: 5 } })
    await f.send('a')
    f.request(await f.next(), { requestUpToSeqNr: 1_000_000 })

    for (let n = 0; n < 5; n++) await f.send(`${n}`)

    await f.producer.expectNoMessage()
  })

  it('resends nothing to a consumer that uses onlyFlowControl', async () => {
    await using f = await producerFixture()
    await f.send('a')
    const first = await f.next()
    f.request(first, { onlyFlowControl: true, requestUpToSeqNr: 3 })
    await f.send('b')
    await f.send('c')
    await f.consumer.receiveMessages(2)

    f.request(first, { onlyFlowControl: true, requestUpToSeqNr: 4, resendFromSeqNr: 2 })
    await f.consumer.expectNoMessage()
    await f.send('d')

    expect(await f.next()).toMatchObject({ message: 'd', seqNr: 4 })
  })

  it('sends no reply for a message sent through askNextTo if onlyFlowControl may have lost that message', async () => {
    await using f = await producerFixture()
    const receipts = f.kit.createProbe<number>()
    const ask = async (message: string): Promise<void> =>
      (await f.producer.expectMessageType('RequestNext')).askNextTo.tell({
        type: 'MessageWithConfirmation',
        message,
        replyTo: receipts.ref,
      })
    await ask('a')
    const first = await f.next()
    f.request(first, { onlyFlowControl: true })
    await ask('b')
    await ask('c')

    f.request(first, { onlyFlowControl: true, confirmedSeqNr: 3 })

    await receipts.expectMessage(3)
    await receipts.expectNoMessage()
  })

  it('sets ack: true only on messages that were sent through askNextTo', async () => {
    await using f = await producerFixture()
    const { askNextTo } = await f.producer.expectMessageType('RequestNext')

    askNextTo.tell({
      type: 'MessageWithConfirmation',
      message: 'a',
      replyTo: f.kit.createProbe<number>().ref,
    })
    const first = await f.next()
    f.request(first)
    await f.send('b')

    expect([first.ack, (await f.next()).ack]).toEqual([true, false])
  })
})

describe('ProducerController with chunking', () => {
  const chunking = { bytesMax: 10, codec: jsonCodec<string>() }

  it('numbers each chunk, sends chunks on demand, and requests the next message only after the last chunk', async () => {
    await using f = await producerFixture({ chunking })
    await f.send('a text of some length')

    const first = await f.consumer.expectMessageType('SequencedChunk')
    await f.consumer.expectNoMessage()
    f.request(first, { requestUpToSeqNr: 2 })
    const second = await f.consumer.expectMessageType('SequencedChunk')
    await f.consumer.expectNoMessage()
    await f.producer.expectNoMessage()
    f.request(first, { requestUpToSeqNr: 6 })
    const third = await f.consumer.expectMessageType('SequencedChunk')

    const parts = [first, second, third]
    expect(parts.map(({ seqNr, index, isLast }) => [seqNr, index, isLast])).toEqual([
      [1, 0, false],
      [2, 1, false],
      [3, 2, true],
    ])
    expect(Buffer.concat(parts.map(({ bytes }) => bytes)).toString()).toBe(
      '"a text of some length"',
    )
    await f.producer.expectMessageType('RequestNext')
    await f.producer.expectNoMessage()
  })

  it('reports an unconfirmed chunked message as a single dead letter when it stops', async () => {
    await using f = await producerFixture({ chunking })
    await f.send('a text of some length')

    await f.kit.stop(f.controller)

    expect(f.kit.deadLetters.map(({ reason }) => reason)).toEqual(['Unconfirmed'])
  })

  it('does not split a message that fits in one chunk', async () => {
    await using f = await producerFixture({ chunking })

    await f.send('short')

    expect((await f.next()).message).toBe('short')
  })

  it('drops messages that have too many chunks or cannot be encoded, and requests the next message', async () => {
    const codec = jsonCodec<string>()
    await using f = await producerFixture({
      chunking: {
        bytesMax: 10,
        codec: {
          ...codec,
          encode: (message) => {
            if (message === 'bad') throw new TypeError('not today')
            return codec.encode(message)
          },
        },
      },
      settings: { bufferMax: 3 },
    })

    await f.send('x'.repeat(100))
    await f.send('bad')
    await f.send('good')

    expect((await f.next()).message).toBe('good')
    expect(f.kit.deadLetters.map(({ reason }) => reason)).toEqual([
      'MessageTooLarge',
      'NotEncodable',
    ])
  })
})
