import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { defineApp, depsOf, entity, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'

interface Deps {
  db: pg.Pool
  audit: { add(entry: string): void }
}

const user = entity('user', {
  state: 0,
  methods: {
    /** Stores nothing in the entity. */
    async mail(self, entry: string, ms: number) {
      await (self.deps as Deps).db.query('insert into ledger values ($1)', [entry])
      await sleep(ms)
      return entry
    },
  },
})

type Job = { entry: string; replyTo: ActorRef<string> } | 'Resume'

/** Does one job every 300 ms, and stashes the others. */
const limiter = Behaviors.setup<Job>((context) => {
  const stash = context.stash(10_000)
  const ready: Behavior<Job> = Behaviors.receive((job) => {
    if (job !== 'Resume') depsOf<Deps>(context.system).audit.add(job.entry)
    context.timers.startSingleTimer('pause', 'Resume', 300)
    return paused
  })
  const paused = Behaviors.receive<Job>((job) =>
    job === 'Resume' ? stash.unstashAll(ready) : (stash.stash(job), Behaviors.same),
  )
  return ready
})

const Hooks = EntityType.create<Exclude<Job, string>>('hooks', () =>
  Behaviors.setup((context) => {
    const child = context.spawn(limiter)
    return Behaviors.receive(
      (job) => (child.tell(job), job.replyTo.tell(job.entry), Behaviors.same),
    )
  }),
)

export default defineApp({
  name: 'ledger',
  entities: { user, hooks: Hooks },
  deps: {
    db() {
      const pool = new pg.Pool({ connectionString: process.env['TROUPE_STORE'], max: 2 })
      pool.on('error', () => {})
      return Object.assign(pool, { [Symbol.asyncDispose]: () => pool.end() })
    },
    /** Writes its entries only when it is disposed. */
    audit({ system }) {
      const entries: string[] = []
      const flush = async () => {
        await sleep(10)
        await depsOf<Deps>(system).db.query('insert into ledger select unnest($1::text[])', [
          entries,
        ])
      }
      return { add: (entry: string) => void entries.push(entry), [Symbol.asyncDispose]: flush }
    },
  },
  // GET /ID/ENTRY gives that actor a job.
  http:
    (node) =>
    ({ url = '' }, response) => {
      const [, id = '', entry = ''] = url.split('/')
      request(refOf(node, Hooks, id), { entry }, { timeoutMs: 30_000 }).then(
        (reply) => response.end(reply),
        ({ code }) => response.end(code),
      )
    },
})
