import { pino } from 'pino'
import { actor, defineApp, refOf } from 'troupe'
import {
  type ActorRef,
  type Behavior,
  Behaviors,
  request,
  Routers,
  SupervisorStrategy,
} from 'troupe/actor'
import { GCounterKey, readMajority, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { simulateApp, testApp } from 'troupe/test'
import { beforeEach, describe, expect, it, vi } from 'vitest'

type Command = { type: 'Fail' } | { type: 'Count'; replyTo: ActorRef<number>; extra?: unknown }
function counting() {
  let count = 0
  return Behaviors.receive<Command>((message) => {
    if (message.type === 'Fail') throw new Error('no unit')
    message.replyTo.tell(++count)
    return Behaviors.same
  })
}
const Gauge = EntityType.create('gauge', counting)
const Local = actor('local', counting)
const Single = actor('single', counting, { singleton: true })
const Supervised = actor('supervised', () =>
  Behaviors.supervise(counting()).onFailure(SupervisorStrategy.restart()),
)
const Parent = actor('parent', () =>
  Behaviors.setup<Command>((context) => {
    const child = context.spawn(counting(), 'child')
    context.watch(child)
    return Behaviors.receive(
      (message) => (child.tell(message), Behaviors.same),
      () => Behaviors.same,
    )
  }),
)
const app = defineApp({
  name: 'gauges',
  entities: { gauge: Gauge },
  actors: [Local, Single, Supervised, Parent],
})
const Votes = GCounterKey.create('votes')

let printed: string[]
beforeEach(() => {
  printed = []
  const spy = vi.spyOn(console, 'error').mockImplementation((text) => void printed.push(text))
  return () => spy.mockRestore()
})

describe('the test harness', () => {
  it("prints an actor's exception once per actor type, but not for a supervised actor or a child that its parent watches", async () => {
    await using t = await testApp(app, { nodes: 1, strict: true })
    for (const id of ['1', '2']) {
      t.client.gauge(id).tell({ type: 'Fail' })
      for (const each of [Local, Single, Supervised, Parent])
        refOf(t.nodes[0], each).tell({ type: 'Fail' })
    }
    await t.clock.advance('3s')
    expect(printed.map((text) => /actor (\w+).*no unit/.exec(text)?.[1] ?? text).sort()).toEqual([
      'gauge',
      'local',
      'single',
    ])
    expect(t.errors).toEqual([])
  })

  it("records an actor's exception under strict: 'all', and does not print it when a logger is given", async () => {
    const t = await testApp(app, { nodes: 1, strict: 'all', logger: pino({ level: 'silent' }) })
    t.client.gauge('1').tell({ type: 'Fail' })
    await t.clock.until(() => t.errors.length > 0)
    await expect(t.stop()).rejects.toThrow('actor gauge/1: Error: no unit')
    expect(printed).toEqual([])
  })

  it.each([
    ['a function', () => 1],
    ['a 5 MB string', 'x'.repeat(5e6)],
  ])(
    'reports that a message to a sharded actor or singleton on the same node cannot be serialized if it contains %s',
    async (_, extra) => {
      await using t = await testApp(app, { nodes: 1, strict: 'all' })
      const [a] = t.nodes
      for (const ref of [refOf(a, Gauge, '1'), refOf(a, Single), refOf(a, Local)])
        expect(await request(ref, { type: 'Count', extra })).toBe(1)
      expect(
        printed.map((text) => /actor (\w+).*Count cannot be serialized/.exec(text)?.[1]),
      ).toEqual(['gauge', 'single'])
      expect(t.errors.splice(0)).toHaveLength(2)
    },
  )

  const fail = (): never => {
    throw new Error('no unit')
  }
  it.each<[string, Behavior<Command>]>([
    ['a routee of a pool router', Routers.pool(2, Behaviors.receive(fail))],
    [
      'a supervisor that gives up',
      Behaviors.supervise(Behaviors.setup(fail)).onFailure(SupervisorStrategy.restart()),
    ],
    ['a PostStop handler', Behaviors.receive(() => Behaviors.stopped, fail)],
    [
      'the close function of a resource',
      Behaviors.withResource({ open: () => 1, close: fail }, () => Behaviors.stopped),
    ],
    [
      'a reply that contains a function',
      Behaviors.receive(
        (message) => (
          'replyTo' in message && message.replyTo.tell({ fail } as never),
          Behaviors.same
        ),
      ),
    ],
  ])("records an error under strict: 'all' for a failure in %s", async (_, behavior) => {
    const entities = { wrong: EntityType.create('wrong', () => behavior) }
    await using t = await testApp(defineApp({ name: 'gauges', entities }), {
      nodes: 1,
      strict: 'all',
    })
    await request(t.client.wrong('1'), { type: 'Count' }).catch(() => {})
    expect(t.errors.splice(0).map(({ message }) => message)).toEqual([
      expect.stringMatching(/no unit|a function/),
    ])
  })

  it('passivates an idle sharded actor when virtual time passes the idle timeout, and not earlier', async () => {
    await using t = await testApp(app, { nodes: 1 })
    const counts = []
    for (const pause of ['2m', '119s', '151s', '1d'] as const) {
      await t.clock.advance(pause)
      counts.push(await request(t.client.gauge('1'), { type: 'Count' }))
    }
    expect(counts).toEqual([1, 2, 1, 1])
  })

  it("rejects a probe's receiveMessage after the probe's node has crashed, and names that node in the error", async () => {
    await using t = await testApp(app, { nodes: 1 })
    const probe = t.createProbe()
    t.nodes[0].crash()
    await expect(probe.receiveMessage()).rejects.toThrow('The probe ended when node a crashed')
  })

  it('mentions a downed node in the failure report of a simulation', async () => {
    const simulation = simulateApp(app, { seeds: 1, shrinkRunsMax: 0 }, async (t) => {
      t.network.partition(['c'])
      await t.clock.until(() => false, '50s', 'the impossible')
    })
    await expect(simulation).rejects.toThrow(
      /the impossible[^]*s ago {2}node c was downed[^]*at [\d.]+ s, node c was downed/,
    )
  })

  it('includes CRDT writes and their acknowledgments in diagram() only if the option writes: true is passed', async () => {
    await using t = await testApp(app)
    await request(t.client.gauge('1'), { type: 'Count' })
    const consistency = writeMajority({ timeoutMs: 1_000 })
    await t.run(t.nodes[0].data.update(Votes, (votes) => votes.increment(), { consistency }))
    await t.clock.advance('1s')
    const diagram = t.diagram({ writes: true })
    expect(diagram.match(/(?<=p\d: )\w+/g)).toEqual([
      'Count',
      'WriteMajority',
      'Acknowledged',
      'Acknowledged',
    ])
    expect(diagram).toMatch(/box node c\n +participant p\d as replicator\/votes/)
    expect(t.diagram()).not.toContain('votes')
  })

  it(
    'prints a hint to use t.run when a majority read that was started outside t.run stays pending',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      const read = t.nodes[0].data.get(Votes, { consistency: readMajority({ timeoutMs: 1_000 }) })
      await vi.waitFor(() => expect(printed.join()).toContain('t.run'), 20_000)
      expect((await t.run(read)).type).toBe('NotFound')
    },
  )
})

it("testApp records a handler's exception even if the actor's earlier start failed with the same error message", async () => {
  let starts = 0
  const fail = (): never => {
    throw new Error('the database is down')
  }
  const mailer = EntityType.create<string>('mailer', () =>
    Behaviors.setup(() => (starts++ === 0 ? fail() : Behaviors.receive(fail))),
  )
  const shop = defineApp({ name: 'shop', entities: { mailer } })
  await using t = await testApp(shop, {
    nodes: 1,
    strict: 'all',
    logger: pino({ level: 'silent' }),
  })
  t.client.mailer('1').tell('send')
  await t.clock.until(() => t.errors.length > 0)
  t.errors.splice(0)

  await t.clock.advance('5s')

  expect(t.errors.splice(0)).toHaveLength(1)
})
