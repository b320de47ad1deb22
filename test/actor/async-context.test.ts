import { AsyncLocalStorage } from 'node:async_hooks'
import { type ActorRef, type Behavior, Behaviors, Routers } from '@troupe/actor'
import { captureCarried, withCarried } from '@troupe/actor/spi'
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

describe.each(Object.entries(BEHAVIORS))('the async context in a %s', (kind, behavior) => {
  it('is empty, and each caller keeps its own', async () => {
    const ref = tenant.run('creator', () => realSystem().system.systemActorOf(behavior, 'actor'))
    for (let round = 0; round < 3; round++) {
      expect(await askAsEach(ref)).toEqual(TENANTS.map((name) => ['none', name]))
    }
  })

  it('is never that of another request when an observer carries it', async () => {
    const ref = realSystem({ observer }).system.systemActorOf(behavior, 'actor')
    expect(await askAsEach(ref)).toEqual(
      TENANTS.map((name) => [kind === 'timer' ? 'none' : name, name]),
    )
  })
})

it('sends a buffered message in the context captured with it', async () => {
  const { system } = realSystem({ observer })
  const ref = system.systemActorOf(direct, 'actor')
  const carried = tenant.run('sender', () => captureCarried(system, ref, {}))
  const replies = tenant.run('flusher', () => [
    withCarried(system, carried, () => ask(ref)),
    withCarried(system, undefined, () => ask(ref)),
    ask(ref),
  ])
  expect(await Promise.all(replies)).toEqual(['sender', 'none', 'flusher'])
})
