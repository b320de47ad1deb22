import { AsyncLocalStorage } from 'node:async_hooks'
import { type ActorRef, type Behavior, Behaviors, Routers } from '@troupe/actor'
import {
  ConsumerController,
  type Delivery,
  DiskProducerQueue,
  jsonCodec,
  ProducerController,
  type ProducerControllerCommand,
  type RequestNext,
  WorkPullingProducerController,
} from '@troupe/actor/delivery'
import { captureTrace, withTrace } from '@troupe/actor/spi'
import { MemoryDisk, TestProbe } from '@troupe/testkit'
import { afterAll, describe, expect, it } from 'vitest'
import { realSystem } from './real-system.ts'

type Request = { replyTo: ActorRef<string>; isDue?: true }
const tenant = new AsyncLocalStorage<string | undefined>()
afterAll(() => tenant.disable())
const TENANTS = ['a', 'b', 'c', 'd']
const PATIENT = { timeoutMs: 50_000 }

function reply({ replyTo }: Request) {
  replyTo.tell(tenant.getStore() ?? 'none')
  return Behaviors.same
}
const direct = Behaviors.receive<Request>(reply)
const BEHAVIORS: Record<string, Behavior<Request>> = {
  handler: direct,
  'async handler': Behaviors.receive<Request>((request) => Promise.resolve(request).then(reply)),
  router: Routers.pool(2, direct),
  stash: Behaviors.receive<Request>((request, context) => {
    const stash = context.stash(TENANTS.length)
    stash.stash(request)
    return stash.isFull ? stash.unstashAll(direct) : Behaviors.same
  }),
  timer: Behaviors.receive<Request>((request, context) => {
    if (request.isDue) return reply(request)
    context.scheduleOnce(1, context.self, { ...request, isDue: true })
    return Behaviors.same
  }),
}
const observer = {
  told: () => tenant.getStore(),
  handling: (_: unknown, __: unknown, carried: unknown, handle: () => unknown) =>
    tenant.run(carried as string | undefined, handle),
}
const ask = (ref: ActorRef<Request>) => ref.ask<string>((replyTo) => ({ replyTo }), PATIENT)
const askAsEach = (ref: ActorRef<Request>) =>
  Promise.all(
    TENANTS.map((name) => tenant.run(name, async () => [await ask(ref), tenant.getStore()])),
  )

describe.each(Object.entries(BEHAVIORS))(
  'the AsyncLocalStorage context in which an actor handles a request (%s)',
  (kind, behavior) => {
    it('is empty by default, and each caller still has its own context after the reply', async () => {
      const ref = tenant.run('creator', () => realSystem().system.systemActorOf(behavior, 'actor'))
      for (let round = 0; round < 3; round++) {
        expect(await askAsEach(ref)).toEqual(TENANTS.map((name) => ['none', name]))
      }
    })

    it('is never the context of another request when an Observer propagates contexts', async () => {
      const ref = realSystem({ observer }).system.systemActorOf(behavior, 'actor')
      expect(await askAsEach(ref)).toEqual(
        TENANTS.map((name) => [kind === 'timer' ? 'none' : name, name]),
      )
    })
  },
)

it('withTrace sends a buffered message in the async context that captureTrace saved for it', async () => {
  const { system } = realSystem({ observer })
  const ref = system.systemActorOf(direct, 'actor')
  const carried = tenant.run('sender', () => captureTrace(system, ref, {}))
  const replies = tenant.run('flusher', () => [
    withTrace(system, carried, () => ask(ref)),
    withTrace(system, undefined, () => ask(ref)),
    ask(ref),
  ])
  expect(await Promise.all(replies)).toEqual(['sender', 'none', 'flusher'])
})

it('a function run by runOutsideAsyncContext() does not inherit the async context of the request that first imported the module', async () => {
  const freshCopy = '../../packages/actor/src/platform/async-context.ts?in-request'
  const { runOutsideAsyncContext } = await tenant.run('importer', () => import(freshCopy))
  const turn = () => Promise.resolve().then(() => tenant.getStore())
  expect(await tenant.run('caller', () => runOutsideAsyncContext(turn))).toBeUndefined()
})

describe.each(['point to point', 'work pulling'])('reliable delivery (%s)', (kind) => {
  it.each(['plain', 'chunked', 'durable'])(
    'delivers each buffered message in the async context of its sender (mode: %s)',
    async (mode) => {
      const { system } = realSystem({ observer })
      const codec = jsonCodec<string>()
      const options = {
        ...(mode === 'chunked' && { chunking: { codec, bytesMax: 2 } }),
        ...(mode === 'durable' && {
          durableQueue: new DiskProducerQueue(new MemoryDisk(), 'queue', codec),
        }),
      }
      const demand = new TestProbe<RequestNext<string>>(system, 'demand', { waitMs: 50_000 })
      const seen = new TestProbe<string>(system, 'seen', { waitMs: 50_000 })
      const consumer = system.systemActorOf(ConsumerController.create({ codec }), 'consumer')
      const producer = system.systemActorOf<ProducerControllerCommand<string>>(
        kind === 'point to point'
          ? ProducerController.create('p', options)
          : WorkPullingProducerController.create<string>(
              'p',
              (listener) => listener.tell({ type: 'Workers', workers: [consumer] }),
              options,
            ),
        'producer',
      )
      producer.tell({ type: 'RegisterConsumer', consumer })
      producer.tell({ type: 'Start', producer: demand.ref })
      const senders = ['a', 'b', undefined, 'c']
      for (const name of senders) {
        const { sendNextTo } = await demand.receiveMessage()
        tenant.run(name, () => sendNextTo.tell(`from ${name}`))
      }
      const worker = Behaviors.receive<Delivery<string>>(({ message, seqNr, confirmTo }) => {
        seen.ref.tell(`${message} in ${tenant.getStore()}`)
        confirmTo.tell({ type: 'Confirmed', seqNr })
        return Behaviors.same
      })
      const deliverTo = system.systemActorOf(worker, 'worker')
      tenant.run('starter', () => consumer.tell({ type: 'Start', deliverTo }))

      for (const name of senders) await seen.expectMessage(`from ${name} in ${name}`)
    },
  )
})
