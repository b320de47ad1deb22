import { actor, defineApp, refOf } from 'troupe'
import {
  type ActorRef,
  type Behavior,
  Behaviors,
  request,
  Routers,
  SupervisorStrategy,
} from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Send = { type: 'Send'; replyTo: ActorRef<string> }

const SHAPES = {
  'a child with one job': { jobs: [0], isPool: false },
  'a child with three jobs': { jobs: [0, 1, 2], isPool: false },
  'a routee with three jobs': { jobs: [0, 1, 2], isPool: true },
}
type Shape = keyof typeof SHAPES

/** Creates an actor that gives its jobs to a child, which fails once in `place` and then backs off for `minMs`. */
function mailerOf(shape: Shape, place: string, minMs: number) {
  const { jobs, isPool } = SHAPES[shape]
  const done: unknown[] = []
  let failures = 0
  const failOnceIn = (here: string) => {
    if (here === place && failures++ === 0) throw new Error('the connection was reset')
  }
  const worker: Behavior<unknown> = Behaviors.supervise(
    Behaviors.setup<unknown>(() => {
      failOnceIn('start')
      return Behaviors.receive((job) => {
        if (job === 'connect') failOnceIn('handler')
        else done.push(job)
        return Behaviors.same
      })
    }),
  ).onFailure(SupervisorStrategy.restartWithBackoff({ minMs, maxMs: minMs, randomFactor: 0 }))
  const create = () =>
    Behaviors.receive<Send>(({ replyTo }, context) => {
      const child = context.spawn(isPool ? Routers.pool(1, worker) : worker)
      if (place === 'handler') child.tell('connect')
      for (const job of jobs) child.tell(job)
      replyTo.tell('queued')
      return Behaviors.same
    })
  return { create, jobs, done }
}

describe.each(['start', 'handler'])(
  'a graceful stop, while a descendant backs off after a failed %s',
  (place) => {
    async function startSharded(shape: Shape, minMs: number, settings = {}) {
      const { create, jobs, done } = mailerOf(shape, place, minMs)
      const mailer = EntityType.create('mailer', create)
      const app = defineApp({ name: 'shop', entities: { mailer }, settings })
      const t = await testApp(app, { nodes: 1, strict: false })
      await request(refOf(t.nodes[0], mailer, '1'), { type: 'Send' })
      return { t, jobs, done }
    }

    it.each<[Shape, number, number]>([
      ['a child with one job', 2_000, 2_000],
      ['a child with one job', 15_000, 2_000],
      ['a child with one job', 4_500, 4_500],
      ['a child with three jobs', 15_000, 2_000],
      ['a child with three jobs', 6_000, 6_000],
      ['a child with three jobs', 8_500, 8_500],
      ['a routee with three jobs', 15_000, 2_000],
      ['a routee with three jobs', 6_000, 6_000],
    ])(
      "a leave waits for a sharded actor's descendant: %s, whose backoff of %i ms ends in %i ms",
      async (shape, minMs, leftMs) => {
        const { t, jobs, done } = await startSharded(shape, minMs)
        await using _ = t
        await t.clock.advance(minMs - leftMs)
        await t.nodes[0].leave()
        expect(done).toEqual(jobs)
      },
    )

    it.each(Object.keys(SHAPES) as Shape[])(
      'a leave with raised timeouts waits for %s in a backoff of 19 s',
      async (shape) => {
        const sharding = { handOffTimeoutMs: 20_000, leaveTimeoutMs: 30_000 }
        const { t, jobs, done } = await startSharded(shape, 19_000, { sharding })
        await using _ = t
        await t.nodes[0].leave()
        expect(done).toEqual(jobs)
      },
    )

    it('an idle sharded actor is not passivated while its child with three jobs is in a backoff of 400 s', async () => {
      const { t, jobs, done } = await startSharded('a child with three jobs', 400_000)
      await using _ = t
      await t.clock.advance('10m')
      expect(done).toEqual(jobs)
    })

    it.each<[Shape, number, boolean]>([
      ['a child with one job', 4_900, true],
      ['a child with one job', 4_900, false],
      ['a child with three jobs', 5_600, false],
    ])(
      "a leave waits for an actor()'s descendant: %s, whose backoff ends in %i ms (singleton: %s)",
      async (shape, minMs, singleton) => {
        const { create, jobs, done } = mailerOf(shape, place, minMs)
        const Mailer = actor('mailer', create, { singleton })
        const app = defineApp({ name: 'shop', actors: [Mailer] })
        await using t = await testApp(app, { nodes: 1, strict: false })
        await request(refOf(t.nodes[0], Mailer), { type: 'Send' })
        await t.nodes[0].leave()
        expect(done).toEqual(jobs)
      },
    )
  },
)
