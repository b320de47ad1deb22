import { Behaviors } from '@troupe/actor'
import {
  ConsumerController,
  type Delivery,
  jsonCodec,
  ProducerController,
  type RequestNext,
} from '@troupe/actor/delivery'
import { TestCluster } from '@troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { counterOn } from './counter.ts'

/** How long a small message waits behind a report of 200 kB on a link of 100 kB a second. */
async function waitBehindReport(bytesMax: number): Promise<number> {
  await using cluster = await TestCluster.start({ nodes: 2 })
  const { clock, network, nodes } = cluster
  const [a, b] = nodes
  const codec = jsonCodec<string>()
  const reports: number[] = []
  const to = b.system.systemActorOf(
    ConsumerController.create({ settings: { flowControlWindow: 4 }, codec }),
    'to',
  )
  const reader = b.system.systemActorOf<Delivery<string>>(
    Behaviors.receive(({ message, seqNr, confirmTo }) => {
      reports.push(message.length)
      confirmTo.tell({ type: 'Confirmed', seqNr })
      return Behaviors.same
    }),
    'reader',
  )
  const chunking = { bytesMax, codec }
  const from = a.system.systemActorOf(ProducerController.create('reports', { chunking }), 'from')
  const author = a.system.systemActorOf<RequestNext<string>>(
    Behaviors.receive(({ sendNextTo, currentSeqNr }) => {
      if (currentSeqNr <= 1) sendNextTo.tell('x'.repeat(200_000))
      return Behaviors.same
    }),
    'author',
  )
  const small = counterOn(b, a)
  small.ref.tell({ number: 0 })
  network.limitBandwidth(100_000, a, b)
  to.tell({ type: 'Start', deliverTo: reader })
  from.tell({ type: 'RegisterConsumer', consumer: b.refFor(a, to) })
  from.tell({ type: 'Start', producer: author })
  await clock.advance('200ms')

  const toldAt = clock.now
  small.ref.tell({ number: 1 })
  await clock.until(() => small.numbers.length === 2, '10s')
  const tookMs = clock.now - toldAt
  await clock.until(() => reports.length === 1, '30s')
  expect(reports).toEqual([200_000])
  return tookMs
}

it('chunking a large message keeps it from delaying a small message on a slow link (ChunkLargeMessageSpec)', async () => {
  expect(await waitBehindReport(250_000)).toBeGreaterThan(1_500)
  expect(await waitBehindReport(4_000)).toBeLessThan(300)
})
