import {
  ConsumerController,
  type ConsumerControllerSettings,
  type Delivery,
  jsonCodec,
  type RegisterConsumer,
  type Request,
  type SequencedChunk,
  type SequencedMessage,
} from '@troupe/actor/delivery'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// The producer's side is played by hand.

type FromConsumer = Request | RegisterConsumer<string>

async function consumerFixture(settings?: Partial<ConsumerControllerSettings>) {
  const kit = ActorTestKit.create()
  const producer = kit.createProbe<FromConsumer>('producer')
  const consumer = kit.createProbe<Delivery<string>>('consumer')
  const controller = kit.spawn(
    ConsumerController.create<string>({
      codec: jsonCodec(),
      ...(settings === undefined ? {} : { settings }),
    }),
  )
  controller.tell({ type: 'Start', deliverTo: consumer.ref })
  const numbers = (seqNr: number) => ({
    producerId: 'p',
    incarnation: 'i1',
    session: 1,
    seqNr,
    isFirst: seqNr === 1,
    ack: false,
    producer: producer.ref,
  })
  return {
    kit,
    producer,
    consumer,
    controller,
    arrives: (seqNr: number, other: Partial<SequencedMessage<string>> = {}) =>
      controller.tell({
        type: 'SequencedMessage',
        message: `m${seqNr}`,
        ...numbers(seqNr),
        ...other,
      }),
    partArrives: (
      seqNr: number,
      part: Pick<SequencedChunk<string>, 'index' | 'isLast' | 'bytes'>,
    ) => controller.tell({ type: 'SequencedChunk', ...numbers(seqNr), ...part }),
    /** Confirms the next delivery and returns its message. */
    consume: async () => {
      const { message, seqNr, confirmTo } = await consumer.expectMessageType('Delivery')
      confirmTo.tell({ type: 'Confirmed', seqNr })
      return message
    },
    /** What the controller asks for next. */
    asks: async () => {
      const request = await producer.expectMessageType('Request')
      const { confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr } = request
      return [confirmedSeqNr, requestUpToSeqNr, resendFromSeqNr]
    },
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

describe('ConsumerController', () => {
  it('repeats its registration with the producer after 2 s and then 4 s while no message arrives', async () => {
    await using f = await consumerFixture()
    f.controller.tell({ type: 'RegisterToProducer', producer: f.producer.ref })

    await f.producer.expectMessageType('RegisterConsumer')
    await f.producer.expectNoMessage('1999ms')
    await f.kit.clock.advance('1ms')
    await f.producer.expectMessageType('RegisterConsumer')
    await f.producer.expectNoMessage('3999ms')
    await f.kit.clock.advance('1ms')
    await f.producer.expectMessageType('RegisterConsumer')
    f.arrives(1)

    expect(await f.asks()).toEqual([0, 50, 0])
    expect(await f.consume()).toBe('m1')
  })

  it('sends a Request for each copy of a duplicated first message, but delivers the message once', async () => {
    await using f = await consumerFixture()

    f.arrives(1)
    f.arrives(1)

    expect([await f.asks(), await f.asks()]).toEqual([
      [0, 50, 0],
      [0, 50, 0],
    ])
    expect(await f.consume()).toBe('m1')
    await f.consumer.expectNoMessage()
  })

  it('requests more messages when half of its flow control window is consumed', async () => {
    await using f = await consumerFixture({ flowControlWindow: 20 })
    for (let n = 1; n <= 20; n++) f.arrives(n)
    await f.asks()

    for (let n = 1; n <= 9; n++) await f.consume()
    await f.producer.expectNoMessage()
    await f.consume()

    expect(await f.asks()).toEqual([10, 30, 0])
  })

  it('requests a resend once for a missing message, and holds back later messages until it arrives', async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    await f.asks()

    for (const n of [3, 4, 5]) f.arrives(n)
    expect(await f.asks()).toEqual([0, 50, 2])
    await f.producer.expectNoMessage()
    expect(await f.consume()).toBe('m1')
    await f.consumer.expectNoMessage()
    for (const n of [2, 3, 4, 5]) f.arrives(n)

    expect(await f.consume()).toBe('m2')
    expect(await f.consume()).toBe('m3')
  })

  it('repeats its request while no message arrives, backing off from 2 s to 30 s, and resets the backoff on progress', async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    await f.asks()
    await f.consume()

    for (const seconds of [2, 4, 8, 16, 30, 30]) {
      await f.producer.expectNoMessage(seconds * 1_000 - 1)
      await f.kit.clock.advance('1ms')
      expect(await f.asks()).toEqual([1, 51, 2])
    }
    f.arrives(2)
    await f.consume()

    await f.producer.expectNoMessage('1999ms')
    await f.kit.clock.advance('1ms')
    expect(await f.asks()).toEqual([2, 52, 3])
  })

  it('includes the confirmed sequence number when it repeats a request', async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    await f.asks()
    await f.consume()

    await f.kit.clock.advance('2s')

    expect(await f.asks()).toEqual([1, 51, 2])
  })

  it('does not repeat its request while the consumer is busy and no message is missing', async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    f.arrives(2)
    await f.asks()

    await f.kit.clock.advance('10m')

    await f.producer.expectNoMessage()
  })

  it("sends the consumer's confirmation to the producer at once if the message was sent with ack: true", async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    await f.asks()
    f.arrives(2, { ack: true })

    await f.consume()
    await f.producer.expectNoMessage()
    await f.consume()

    expect(await f.asks()).toEqual([2, 52, 0])
  })

  it('starts at the sequence number of the message that the producer marks as first', async () => {
    await using f = await consumerFixture()

    f.arrives(7, { isFirst: true })
    f.arrives(8)

    expect(await f.asks()).toEqual([6, 56, 0])
    expect(await f.consume()).toBe('m7')
    expect(await f.consume()).toBe('m8')
  })

  it('registers with the producer once, and delivers nothing, if its first messages come from the middle of a stream', async () => {
    await using f = await consumerFixture()

    f.arrives(7)
    f.arrives(8)

    await f.producer.expectMessageType('RegisterConsumer')
    await f.producer.expectNoMessage()
    await f.consumer.expectNoMessage()
  })

  it('switches to a new producer incarnation, and drops buffered and late messages of the previous incarnation', async () => {
    await using f = await consumerFixture()
    f.arrives(1)
    f.arrives(2)
    const first = await f.consumer.expectMessageType('Delivery')
    expect(first.message).toBe('m1')

    f.arrives(1, { incarnation: 'i2', message: 'new 1' })
    f.arrives(1)
    f.arrives(3)
    first.confirmTo.tell({ type: 'Confirmed', seqNr: 1 })

    expect(await f.consume()).toBe('new 1')
    await f.consumer.expectNoMessage()
    expect(f.kit.deadLetters.map(({ message, reason }) => [message, reason])).toEqual([
      ['m2', 'ProducerChanged'],
    ])
  })

  it('ignores messages from a second producer until it receives RegisterToProducer for that producer', async () => {
    await using f = await consumerFixture()
    const stranger = f.kit.createProbe<FromConsumer>('stranger')
    const other = { producerId: 'q', incarnation: 'j1', producer: stranger.ref }
    f.arrives(1)
    await f.consume()

    f.arrives(1, { ...other, message: 'from q' })
    await f.consumer.expectNoMessage()
    await stranger.expectNoMessage()
    f.controller.tell({ type: 'RegisterToProducer', producer: stranger.ref })
    f.arrives(1, { ...other, message: 'from q' })

    expect(await f.consume()).toBe('from q')
  })

  it("delivers a stopped producer's buffered messages, and then the messages of another producer", async () => {
    await using f = await consumerFixture()
    const next = f.kit.createProbe<FromConsumer>('next')
    f.arrives(1)
    f.arrives(2)

    await f.kit.stop(f.producer.ref)
    f.arrives(1, { producerId: 'q', incarnation: 'j1', producer: next.ref, message: 'from q' })

    expect([await f.consume(), await f.consume(), await f.consume()]).toEqual([
      'm1',
      'm2',
      'from q',
    ])
  })

  it('with onlyFlowControl, skips missing, late and duplicate messages, and requests no resend', async () => {
    await using f = await consumerFixture({ onlyFlowControl: true })

    for (const n of [1, 2, 5, 3, 6, 6]) f.arrives(n)

    const messages = [await f.consume(), await f.consume(), await f.consume(), await f.consume()]
    expect(messages).toEqual(['m1', 'm2', 'm5', 'm6'])
    await f.consumer.expectNoMessage()
    const request = await f.producer.expectMessageType('Request')
    expect(request).toMatchObject({ onlyFlowControl: true, resendFromSeqNr: 0 })
    await f.producer.expectNoMessage()
  })

  it('drops messages beyond bufferMax, and later requests a resend of them', async () => {
    await using f = await consumerFixture({ flowControlWindow: 5, bufferMax: 10 })

    for (let n = 1; n <= 50; n++) f.arrives(n)
    for (let n = 1; n <= 12; n++) await f.consume()

    // What did not fit is asked for again.
    await f.consumer.expectNoMessage()
    await f.kit.clock.advance('2s')
    const asked = await f.producer.fishForMessage((message) =>
      message.type === 'Request' && message.resendFromSeqNr === 13 ? 'Complete' : 'Continue',
    )
    expect(asked.length).toBeGreaterThan(0)
  })
})

describe('ConsumerController with chunked messages', () => {
  const cut = (message: string, size: number): Uint8Array[] => {
    const bytes = Buffer.from(JSON.stringify(message))
    return Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
      Uint8Array.from(bytes.subarray(i * size, (i + 1) * size)),
    )
  }

  it('delivers the reassembled message once, with the sequence number of its last chunk', async () => {
    await using f = await consumerFixture()
    const parts = cut('a text of some length', 10)

    parts.forEach((bytes, i) =>
      f.partArrives(i + 1, { index: i, isLast: i === parts.length - 1, bytes }),
    )

    const delivery = await f.consumer.expectMessageType('Delivery')
    expect(delivery).toMatchObject({ message: 'a text of some length', seqNr: 3 })
    await f.consumer.expectNoMessage()
  })

  it('requests further chunks, without confirming any, for a message with more chunks than the flow control window', async () => {
    await using f = await consumerFixture({ flowControlWindow: 4 })
    const parts = cut('a text of some length', 2)

    parts
      .slice(0, 4)
      .forEach((bytes, i) => f.partArrives(i + 1, { index: i, isLast: false, bytes }))

    expect(await f.asks()).toEqual([0, 5, 0])
    expect(await f.asks()).toEqual([0, 7, 0])
    await f.producer.expectNoMessage()
  })

  it('drops a message that cannot be decoded, and delivers the next message', async () => {
    await using f = await consumerFixture()

    f.partArrives(1, { index: 0, isLast: true, bytes: Uint8Array.of(1, 2, 3) })
    f.arrives(2)

    expect(await f.consume()).toBe('m2')
    expect(f.kit.deadLetters.map(({ reason }) => reason)).toEqual(['Undecodable'])
  })

  it('drops a message with more chunks than bufferMax as a single dead letter, and delivers the next message', async () => {
    await using f = await consumerFixture({ flowControlWindow: 2, bufferMax: 3 })

    for (let i = 0; i < 6; i++) {
      f.partArrives(i + 1, { index: i, isLast: i === 5, bytes: Uint8Array.of(i) })
    }
    f.arrives(7)

    expect(await f.consume()).toBe('m7')
    expect(f.kit.deadLetters.map(({ reason }) => reason)).toEqual(['MessageTooLarge'])
  })

  it('with onlyFlowControl, drops a message that has lost a chunk', async () => {
    await using f = await consumerFixture({ onlyFlowControl: true })
    const bytes = Uint8Array.of(34)

    f.partArrives(1, { index: 0, isLast: false, bytes })
    f.partArrives(3, { index: 2, isLast: true, bytes })
    f.arrives(4)

    expect(await f.consume()).toBe('m4')
    expect(f.kit.deadLetters.map(({ reason }) => reason)).toEqual(['PartLost'])
  })
})
