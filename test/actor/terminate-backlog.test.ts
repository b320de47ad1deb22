import { setImmediate } from 'node:timers/promises'
import { type ActorRef, ActorSystem, Behaviors, request } from 'troupe/actor'
import { expect, it } from 'vitest'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

function compute(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

it('an actor handles all 20 messages sent just before system.terminate(), even if its earlier messages were slow', async () => {
  const written: number[] = []
  const writer = Behaviors.receive<number | { replyTo: ActorRef<'Done'> }>((message) => {
    compute(typeof message === 'number' ? 0.3 : 60)
    if (typeof message === 'number') written.push(message)
    else message.replyTo.tell('Done')
    return Behaviors.same
  })
  const system = ActorSystem.create(Behaviors.empty, 'script', { logger })
  const ref = system.systemActorOf(writer, 'writer')
  await Promise.all([request(ref, {}), request(ref, {})])
  await setImmediate()
  for (let n = 0; n < 20; n++) ref.tell(n)
  await system.terminate()
  expect(written).toHaveLength(20)
})
