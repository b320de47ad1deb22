import pg from 'pg'
import { defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'

/** Blocks the thread without using a core, as under a CPU limit, so that three busy nodes fit on a small machine. */
function work() {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(process.env['WORK_MS']))
}

const quote = EntityType.create('quote', () =>
  Behaviors.receive<{ n: number; replyTo: ActorRef<number> }>(({ n, replyTo }) => {
    work()
    replyTo.tell(n)
    return Behaviors.same
  }),
)

/** One connection on each node, which all users share: 100 reads a second on three nodes. */
let database: pg.Pool | undefined
const user = EntityType.create('user', () =>
  Behaviors.receive<{ n: number; replyTo: ActorRef<number> }>(async ({ n, replyTo }) => {
    database ??= new pg.Pool({ connectionString: process.env['TROUPE_STORE'], max: 1 })
    const { rows } = await database.query('select $1::int as n, pg_sleep(0.029) from orders', [n])
    replyTo.tell(rows[0].n)
    return Behaviors.same
  }),
)

const counter = entity('counter', {
  state: 0,
  methods: { work: (self) => (work(), ++self.state), get: (self) => self.state },
})

const options = JSON.parse(process.env['ASK'] ?? '{}')

export default defineApp({
  name: 'overload',
  entities: { quote, user, counter },
  // GET /N asks one of 200 actors, or an actor of its own, which replies with N.
  http:
    (node) =>
    ({ url = '' }, response) => {
      const n = Number(url.slice(1))
      const target =
        process.env['KIND'] === 'lock'
          ? refOf(node, user, `${n}`)
          : refOf(node, quote, `${n % 200}`)
      request(target, { n }, options).then(
        (reply) => response.end(`${reply}`),
        ({ code }) => response.writeHead(503).end(code),
      )
    },
})
