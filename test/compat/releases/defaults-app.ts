import { appendFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, Behaviors, request, Routers } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'

type Add = { id: number; replyTo: ActorRef<number> }

/** Stores each id once, and replies with their count. */
const List = EntityType.create('list', ({ id: name, epoch }) =>
  DurableState.behavior<Add, number[]>({
    id: `list|${name}`,
    epoch,
    empty: [],
    onCommand: (ids, { id, replyTo }) =>
      Effect.persist([...new Set(ids).add(id)], (all: number[]) => replyTo.tell(all.length)),
  }),
)

const Desk = actor(
  'desk',
  () =>
    Behaviors.receive<Add & { count?: number }>((add, context) => {
      const { id, count } = add
      if (count !== undefined) add.replyTo.tell(count)
      else
        context.ask(
          refOf(context, List, `${id % 10}`),
          (replyTo: ActorRef<number>) => ({ id, replyTo }),
          { timeoutMs: 30_000 },
          (stored) => ({ ...add, count: stored }),
          () => add,
        )
      return Behaviors.same
    }),
  { singleton: true },
)

const Mailer = actor('mailer', () =>
  Routers.pool(
    4,
    Behaviors.receive<{ id: number }>(async ({ id }) => {
      await sleep(1_000)
      await appendFile('mails', `${id}\n`)
      return Behaviors.same
    }),
  ),
)

export default defineApp({
  name: 'defaults',
  ...(process.env['DEFAULTS'] && { defaults: '0.9' as const }),
  entities: { list: List },
  actors: [Desk, Mailer],
  setup(node) {
    // The pool gets 3 s of work just before its stop.
    node.system.coordinatedShutdown.addTask('cluster-leave', 'mail', () => {
      if (process.env['DEFAULTS']) for (let id = 0; id < 12; id++) refOf(node, Mailer).tell({ id })
    })
  },
  http:
    (node) =>
    ({ url = '' }, response) =>
      request(refOf(node, Desk), { id: Number(url.slice(1)) }, { attempts: 3 }).then(
        (count) => response.end(`${count}`),
        ({ code }) => response.end(code),
      ),
})
