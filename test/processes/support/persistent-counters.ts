/**
 * `persistent-counters.ts PATH`: tells its parent what each of 32 persistent actors has found in the
 * store, and then lets them count until it is killed, and tells each number that was confirmed.
 */
import { type ActorRef, ActorSystem, type Behavior, Behaviors } from '@troupe/actor'
import { DurableState, Effect, EventSourced, Persistence } from '@troupe/persistence'
import { lmdbStore } from '@troupe/persistence/lmdb'

type Command = { readonly by: number; readonly replyTo: ActorRef<number> }

const add = (count: number, { by, replyTo }: Command): Effect<number, number> =>
  by === 0 ? Effect.reply(replyTo, count) : Effect.persist(by, (now) => replyTo.tell(now))

/** Half of them store their count, half of them what was added to it. */
function counter(i: number): Behavior<Command> {
  const id = `counter|${i}`
  return i % 2 === 0
    ? DurableState.behavior<Command, number>({
        id,
        empty: 0,
        onCommand: (count, command) => add(count, { ...command, by: command.by && count + 1 }),
      })
    : EventSourced.behavior<Command, number, number>({
        id,
        empty: 0,
        onCommand: add,
        onEvent: (count, by) => count + by,
        snapshotEvery: 7,
        eventsKept: 0,
      })
}

const guardian = Behaviors.setup<{ readonly start: (refs: ActorRef<Command>[]) => void }>(
  (context) => {
    const refs = Array.from({ length: 32 }, (_, i) => context.spawn(counter(i)))
    return Behaviors.receive(({ start }) => {
      start(refs)
      return Behaviors.same
    })
  },
)
const system = ActorSystem.create(guardian, 'counters')
Persistence.start(system, { store: lmdbStore({ path: process.argv[2] ?? '' }) })
const refs = await new Promise<ActorRef<Command>[]>((start) => system.tell({ start }))
const ask = (ref: ActorRef<Command>, by: number): Promise<number> =>
  ref.ask<number>((replyTo) => ({ by, replyTo }), { timeoutMs: 20_000 })

process.send?.({ found: await Promise.all(refs.map((ref) => ask(ref, 0))) })
await Promise.all(
  refs.map(async (ref, counting) => {
    for (;;) process.send?.({ counting, confirmed: await ask(ref, 1) })
  }),
)
