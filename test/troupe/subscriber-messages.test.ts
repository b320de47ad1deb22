import { actor, defineApp } from 'troupe'
import { Behaviors } from 'troupe/actor'
import type { LWWMap, ReadonlyLWWMap } from 'troupe/crdt'
import {
  GCounterKey,
  LWWMapKey,
  Replicate,
  type SubscribeReply,
  type SubscribeReplyOf,
} from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'
import { MessageRecorder } from '../../packages/troupe/src/entity/timeline/message-recorder.ts'

const Prices = LWWMapKey.create<string, number>('prices')
const Views = GCounterKey.create('views')

it("SubscribeReplyOf derives a subscriber's message type from its key", () => {
  expectTypeOf<SubscribeReplyOf<typeof Prices>>().toEqualTypeOf<
    SubscribeReply<LWWMap<string, number>, ReadonlyLWWMap<string, number>>
  >()
})

it('the call timeline shows the key and value of a Changed message', async () => {
  const Board = actor<SubscribeReplyOf<typeof Prices | typeof Views>>('board', ({ data }) =>
    Behaviors.setup(({ self }) => {
      data.replicator.tell(Replicate.subscribe(Prices, self))
      data.replicator.tell(Replicate.subscribe(Views, self))
      return Behaviors.ignore
    }),
  )
  await using t = await testApp(defineApp({ name: 'shop', actors: [Board] }), { nodes: 1 })
  const [{ data, system }] = t.nodes
  await t.run(data.update(Prices, (prices) => prices.put('tea', 350)))
  await t.clock.advance('1s')

  const recorder = new MessageRecorder(system, 'a')
  for (const message of [t.messages({ to: 'board' })[0]!.message, { key: { name: 'own' } }, null])
    recorder.received({
      id: '1',
      node: 'a',
      to: 'board',
      sender: undefined,
      message,
      type: 'Changed',
      flow: '',
      outcome: 'Handled',
    })
  expect(
    recorder.collect().events.flatMap((each) => ('args' in each ? JSON.parse(each.args) : [])),
  ).toEqual([
    "{ key: 'prices', value: LWWMap { tea: 350 }, changed: [ 'tea' ] }",
    "{ key: { name: 'own' } }",
    'null',
  ])
})
