/** Each kind of actor, with accepted work in each place, through each graceful stop. */
import { CapturedLogs } from '@troupe/testkit'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request, Routers } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType, type ShardAllocation, type ShardHost } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Job = { type: 'Job' | 'Done'; id: number }
type Place = (done: (id: number) => void) => Behavior<Job>
const IDS = Array.from({ length: 8 }, (_, id) => id)
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

const Mail = EntityType.create<{ type: 'Send'; replyTo: ActorRef<string> }>('mail', () =>
  Behaviors.receive(({ replyTo }) => {
    replyTo.tell('sent')
    return Behaviors.same
  }),
)
const awaiting =
  (ms: number): Place =>
  (done) =>
    Behaviors.receive(async ({ id }) => {
      await sleep(ms)
      done(id)
      return Behaviors.same
    })
const piping =
  (ms: number, width: number): Place =>
  (done) =>
    Behaviors.setup((context) => {
      const stash = context.stash(100)
      let running = 0
      return Behaviors.receive((job) => {
        if (job.type === 'Done') {
          running--
          done(job.id)
          return stash.unstash(1, Behaviors.same)
        }
        if (running === width) stash.stash(job)
        else {
          running++
          context.pipeToSelf(
            sleep(ms),
            () => ({ ...job, type: 'Done' }),
            () => job,
          )
        }
        return Behaviors.same
      })
    })
const below =
  (place: Place): Place =>
  (done) =>
    Behaviors.setup((context) => {
      const child = context.spawn(place(done))
      return Behaviors.receive((job) => {
        child.tell(job)
        return Behaviors.same
      })
    })
const stored = (pipelining: boolean, then: (job: Job) => void): Behavior<Job> =>
  DurableState.behavior<Job, number>({
    id: 'jobs|1',
    empty: 0,
    pipelining,
    onCommand: (count, job) => Effect.persist(count + 1, () => then(job)),
  })
const belowStored =
  (pipelining: boolean): Place =>
  (done) =>
    Behaviors.setup((context) => {
      const child = context.spawn(awaiting(400)(done))
      return stored(pipelining, (job) => child.tell(job))
    })

const onlyPiping: Place = (done) =>
  Behaviors.receive((job, context) => {
    if (job.type === 'Done') done(job.id)
    else
      context.pipeToSelf(
        sleep(3_000),
        () => ({ ...job, type: 'Done' }),
        () => job,
      )
    return Behaviors.same
  })
/** The child fetches the next page while its parent saves the last one. */
const exchanging: Place = (done) =>
  Behaviors.setup((context) => {
    const child = context.spawn(awaiting(10)((id) => context.self.tell({ type: 'Done', id })))
    return Behaviors.receive(async ({ type, id }) => {
      if (type === 'Job' && id === 0) child.tell({ type, id })
      if (type === 'Job') return Behaviors.same
      if (id + 1 < IDS.length) child.tell({ type, id: id + 1 })
      await sleep(400)
      done(id)
      return Behaviors.same
    })
  })

const PLACES: Record<string, Place> = {
  'its mailbox': awaiting(400),
  'its stash': piping(400, 1),
  'its pipes': piping(3_000, 100),
  "a child's mailbox": below(awaiting(400)),
  "a child's stash": below(piping(400, 1)),
  "a grandchild's stash": below(below(piping(400, 1))),
  "routees' pipes": (done) => Routers.pool(2, onlyPiping(done)),
  "a child's pipelined writes": below((done) => stored(true, ({ id }) => done(id))),
  'the child of a stored actor': belowStored(false),
  'the child of a pipelined actor': belowStored(true),
  routees: (done) => Routers.pool(2, awaiting(800)(done)),
  'routees that ask sharded actors': (done) =>
    Routers.pool(
      2,
      Behaviors.receive(async ({ id }, context) => {
        await sleep(500)
        await request(refOf(context, Mail, String(id)), { type: 'Send' })
        done(id)
        return Behaviors.same
      }),
    ),
}
const childPerJob: Place = (done) =>
  Behaviors.receive((job, parent) => {
    if (job.type === 'Done') done(job.id)
    else
      parent.spawn(
        Behaviors.setup<Job>(({ self }) => {
          self.tell(job)
          return awaiting(3_000)((id) => parent.self.tell({ type: 'Done', id }))
        }),
      )
    return Behaviors.same
  })

const STOPS = [
  ['local', 'leave'],
  ['singleton', 'leave'],
  ['singleton', 'last leave'],
  ['sharded', 'leave'],
  ['sharded', 'last leave'],
  ['sharded', 'handoff'],
  ['sharded', 'passivate()'],
  ['sharded', 'eviction'],
  ['sharded', 'idle passivation'],
]

async function run(kind: string, stop: string, place: Place) {
  const done: number[] = []
  const logs = new CapturedLogs()
  let passivate = (): void => {}
  let stoppedAt = Infinity
  let isFirst = true
  const behavior = (): Behavior<Job> => {
    if (!isFirst) return awaiting(0)((id) => done.push(id))
    isFirst = false
    const close = (): void => void (stoppedAt = Date.now())
    return Behaviors.withResource({ open() {}, close }, () => place((id) => done.push(id)))
  }
  const Listed = actor<Job>(
    'listed',
    ({ name }) => (name === 'a' ? behavior() : awaiting(0)((id) => done.push(id))),
    { singleton: kind === 'singleton' },
  )
  const Sharded = EntityType.create<Job>('sharded', (entity) => {
    passivate = () => entity.passivate()
    return entity.id === '1' ? behavior() : Behaviors.ignore
  })
  let mustMove = false
  const onA = (hosts: readonly ShardHost[]) =>
    hosts.find(({ node }) => node.address.startsWith('a:'))
  const allocation: ShardAllocation = {
    allocate: (_, hosts) =>
      (mustMove ? hosts.find((host) => host !== onA(hosts)) : onA(hosts)) ?? hosts[0]!,
    rebalance: (hosts) => (mustMove ? (onA(hosts)?.shards ?? []) : []),
  }
  const settings = {
    rebalanceMs: 200,
    ...(stop === 'eviction' && { entitiesMax: 1 }),
    ...(stop.includes('idle') && { passivateAfterMs: stop === 'long idle' ? 14_000 : 1_000 }),
  }
  const app = defineApp({
    name: 'stops',
    entities: { sharded: { type: Sharded, settings, allocation: () => allocation }, mail: Mail },
    actors: kind === 'sharded' ? [] : [Listed],
  })
  await using t = await testApp(app, {
    nodes: stop === 'last leave' ? 1 : 2,
    arbiter: true,
    logger: logs.logger,
  })
  const [a] = t.nodes
  await t.clock.advance('3s')
  if (kind === 'sharded') await t.run(refOf(a, Sharded, '1').start({ timeoutMs: 5_000 }))
  await t.clock.advance(100)
  const began = Date.now()
  for (const id of IDS)
    (kind === 'sharded' ? refOf(a, Sharded, '1') : refOf(a, Listed)).tell({ type: 'Job', id })
  mustMove = stop === 'handoff'
  if (stop.startsWith('passivate()')) passivate()
  if (stop === 'passivate() and a message')
    await t.clock.advance(100).then(() => t.run(refOf(a, Sharded, '1').start({ timeoutMs: 9_000 })))
  if (stop === 'eviction') refOf(a, Sharded, '2').tell({ type: 'Job', id: 0 })
  if (stop.endsWith('leave')) await a.leave()
  await t.clock.until(() => stoppedAt < Infinity, '2m')
  // A node collects what its actors have dropped before it logs that.
  await t.clock.advance(50)
  const warnings = logs.records
    .filter(({ level }) => level === 'warn' || level === 'error')
    .map(({ phrase }) => phrase)
  return { done: done.toSorted((x, y) => x - y), warnings, stopMs: stoppedAt - began }
}

describe.each(STOPS)('the graceful stop of a %s actor (cause: %s)', (kind, stop) => {
  // The shards of the last node have stopped by then.
  const places = Object.entries(PLACES).filter(
    ([name]) => kind === 'sharded' || stop !== 'last leave' || !name.includes('sharded'),
  )
  it.each(places)(
    'finishes all accepted messages, and logs no warning, when the work is waiting in %s',
    async (_, place) => {
      expect(await run(kind, stop, place)).toMatchObject({ done: IDS, warnings: [] })
    },
  )

  it.each([
    ['pipeToSelf calls of any child', below(onlyPiping)],
    ['pipeToSelf calls of a grandchild', below(below(piping(3_000, 100)))],
    ['a new child for each message', childPerJob],
    ['a message exchange with a child', exchanging],
  ])(
    'also finishes follow-up work that arises during the stop (source of the work: %s)',
    async (_, place) => {
      expect(await run(kind, stop, place)).toMatchObject({ done: IDS, warnings: [] })
    },
  )

  it('completes within 9 seconds even if a child polls endlessly', async () => {
    const polling: Place = () =>
      Behaviors.receive((job, context) => {
        if (job.id === 0)
          context.pipeToSelf(
            sleep(700),
            () => job,
            () => job,
          )
        return Behaviors.same
      })
    const { warnings, stopMs } = await run(kind, stop, below(polling))
    expect(warnings).toEqual([expect.stringContaining('Unless that work is a poll')])
    expect(stopMs).toBeLessThan(9_000)
  })

  it("logs a warning when a child's backlog is too long to finish", async () => {
    const expected = { warnings: [expect.stringContaining('child actor did not finish')] }
    expect(await run(kind, stop, below(awaiting(3_000)))).toMatchObject(expected)
  })
})

it('an idle sharded actor is not passivated while its child is still working through a backlog', async () => {
  expect(await run('sharded', 'long idle', below(awaiting(3_000)))).toMatchObject({
    done: IDS,
    warnings: [],
  })
})

it('the routees of an actor that is passivating finish their queued messages, even if the actor gets a new message meanwhile', async () => {
  expect(await run('sharded', 'passivate() and a message', PLACES['routees']!)).toMatchObject({
    done: IDS,
    warnings: [],
  })
})

it('messages that an actor sends while closing its resource at shutdown are still processed', async () => {
  const done: number[] = []
  const Writer = actor('writer', () => awaiting(300)((id) => done.push(id)))
  const Batcher = actor<Job>('batcher', (node) => {
    const close = (): void => IDS.forEach((id) => refOf(node, Writer).tell({ type: 'Job', id }))
    return Behaviors.withResource({ open() {}, close }, () => below(awaiting(25_000))(() => {}))
  })
  await using t = await testApp(defineApp({ name: 'flush', actors: [Writer, Batcher] }), {
    nodes: 1,
  })
  refOf(t.nodes[0], Batcher).tell({ type: 'Job', id: 0 })
  await t.nodes[0].leave()
  expect(done).toEqual(IDS)
})
