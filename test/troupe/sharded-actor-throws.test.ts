import { defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request, SupervisorStrategy } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { batching, batchingUntilClose } from '../cluster/batching.ts'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

async function started<M>(behavior: () => Behavior<M>) {
  const type = EntityType.create<M>('item', behavior)
  const t = await testApp(defineApp({ name: 'shop', entities: { item: type } }), {
    nodes: 1,
    strict: false,
    logger,
  })
  return { t, ref: refOf(t.nodes[0], type, 'x'), [Symbol.asyncDispose]: () => t.stop() }
}

it('after a sharded actor throws, its PostStop handler can reply to the stashed requests', async () => {
  type Command = { type: 'Get'; replyTo: ActorRef<string> } | { type: 'LoadFailed' }
  await using app = await started(() =>
    Behaviors.setup<Command>((context) => {
      const stash = context.stash(10)
      context.timers.startSingleTimer('load', { type: 'LoadFailed' }, 100)
      return Behaviors.receive(
        (message) => {
          if (message.type === 'LoadFailed') throw new Error('the database is down')
          stash.stash(message)
          return Behaviors.same
        },
        (signal) => {
          if (signal.type === 'PostStop')
            stash.forEach((each) => each.type === 'Get' && each.replyTo.tell('unavailable'))
          return Behaviors.same
        },
      )
    }),
  )
  const probe = app.t.createProbe<string>()
  app.ref.tell({ type: 'Get', replyTo: probe.ref })
  expect(await app.t.run(request(app.ref, { type: 'Get' }))).toBe('unavailable')
  await probe.expectMessage('unavailable')
  await probe.expectNoMessage('3s')
})

it('after a sharded actor throws, its PostStop handler can flush the stash, and no stashed message is handled twice', async () => {
  const [charged, written]: [number[], number[]] = [[], []]
  await using app = await started(() =>
    Behaviors.setup<number>((context) => {
      return batching(context, charged, written)
    }),
  )
  for (const cents of [1, 2, -1]) app.ref.tell(cents)
  await app.t.clock.advance('3s')
  expect({ charged, written }).toEqual({ charged: [1, 2], written: [1, 2] })
})

it("after a sharded actor throws, its resource's close() can flush the stash, and no stashed message is handled twice", async () => {
  const [charged, written]: [number[], number[]] = [[], []]
  await using app = await started(() =>
    Behaviors.setup<number>((context) => batchingUntilClose(context, charged, written)),
  )
  for (const cents of [1, 2, -1]) app.ref.tell(cents)
  await app.t.clock.advance('3s')
  expect({ charged, written }).toEqual({ charged: [1, 2], written: [1, 2] })
})

it('a sharded actor under SupervisorStrategy.stop drops the messages that are queued behind the message on which it throws', async () => {
  const done: string[] = []
  const steps = Behaviors.receive<string>((step) => {
    if (step === 'charge') throw new Error('declined')
    done.push(step)
    return Behaviors.same
  })
  await using app = await started(() =>
    Behaviors.supervise(steps).onFailure(SupervisorStrategy.stop),
  )
  for (const step of ['reserve', 'charge', 'ship']) app.ref.tell(step)
  await app.t.clock.advance('3s')
  expect(done).toEqual(['reserve'])
})

it('a sharded actor that schedules ticks to itself has only one tick loop after it throws and starts again', async () => {
  let ticks = 0
  await using app = await started(() =>
    Behaviors.setup<'Tick' | 'Fail' | 'Start'>((context) => {
      context.self.tell('Tick')
      return Behaviors.receive((message) => {
        if (message === 'Fail') throw new Error('failed')
        if (message !== 'Tick') return Behaviors.same
        ticks++
        context.scheduleOnce(1_000, context.self, 'Tick')
        return Behaviors.same
      })
    }),
  )
  app.ref.tell('Fail')
  await app.t.clock.advance('1s')
  app.ref.tell('Start')
  await app.t.clock.advance(500)
  ticks = 0
  await app.t.clock.advance('5s')
  expect(ticks).toBe(5)
})
