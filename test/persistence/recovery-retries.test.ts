import { type ActorRef, Behaviors, request, SupervisorStrategy } from 'troupe/actor'
import { DurableState, Effect, memoryStore, Persistence } from 'troupe/persistence'
import { ActorTestKit } from 'troupe/testkit'
import { expect, it } from 'vitest'

type Count = { type: 'Add'; replyTo: ActorRef<number> } | { type: 'Crash' }

const counter = (onRecovered = () => {}) =>
  Behaviors.supervise(
    DurableState.behavior<Count, number>({
      id: 'counter|1',
      empty: 0,
      onRecovered,
      onCommand(count, command) {
        if (command.type === 'Crash') throw new Error('a bad command')
        return Effect.persist(count + 1, (next) => command.replyTo.tell(next))
      },
    }),
  ).onFailure(SupervisorStrategy.restart())

it('a stored actor replies after each of many short outages, on a stopped clock', async () => {
  await using kit = ActorTestKit.create()
  let failures = 0
  const store = memoryStore({
    fault: ({ type }) => (type === 'Load' && failures-- > 0 ? 'FailsBefore' : undefined),
  })
  Persistence.start(kit.system, { store })
  const ref = kit.spawn(counter())
  for (let count = 1; count <= 40; count++) {
    expect(await request(ref, { type: 'Add' })).toBe(count)
    failures = 3
    ref.tell({ type: 'Crash' })
  }
})

it('a stored actor replies after its onRecovered has thrown 50 times, on a stopped clock', async () => {
  await using kit = ActorTestKit.create()
  Persistence.start(kit.system, { store: memoryStore() })
  let failures = 50
  const onRecovered = () => {
    if (failures-- > 0) throw new Error('the cache is not ready')
  }
  expect(await request(kit.spawn(counter(onRecovered)), { type: 'Add' })).toBe(1)
})
