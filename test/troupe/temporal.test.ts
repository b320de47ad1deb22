import { jsonCodec as queueCodec } from '@troupe/actor/delivery'
import { jsonCodec } from '@troupe/persistence'
import { ActorTestKit, CapturedLogs, checkSerialization } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import {
  actor,
  type ActorRef,
  Behaviors,
  defineApp,
  entity,
  LWWMapKey,
  refOf,
  request,
} from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import {
  findPath,
  type FindRequest,
  foundEntities,
} from '../../packages/troupe/src/client/find-client.ts'

const duration = (fields: Temporal.DurationLikeObject) => Temporal.Duration.from(fields)
const instant = (ms: number) => Temporal.Instant.fromEpochMilliseconds(ms)
const [HOUR, DAY] = [3_600_000, 86_400_000]

describe('a reminder', () => {
  /** Returns the milliseconds from the call until each of the reminder's runs, within three weeks. */
  async function runsOf(when: (now: number) => unknown, every?: Temporal.Duration) {
    const alarm = entity('alarm', {
      state: { setAt: 0, runs: [] as number[] },
      methods: {
        set(self) {
          self.state.setAt = self.now()
          self.remind('ring', when(self.now()) as Temporal.Instant, every && { every })
        },
        runs: (self) => self.state.runs,
      },
      reminders: { ring: (self) => void self.state.runs.push(self.now() - self.state.setAt) },
    })
    await using t = await testApp(defineApp({ name: 'app', entities: { alarm } }), { nodes: 1 })
    await t.client.alarm('a', { timeout: duration({ seconds: 5 }) }).set()
    await t.clock.advance(duration({ weeks: 3 }))
    return (await t.client.alarm('a').runs()).map((ms) => Math.round(ms / HOUR) * HOUR)
  }

  it.each<[string, (now: number) => unknown, number]>([
    ['a Duration', () => duration({ hours: 1, minutes: 60 }), 2 * HOUR],
    ['a Duration with weeks and days', () => duration({ weeks: 1, days: 2 }), 9 * DAY],
    ['a negative Duration', () => duration({ hours: -5 }), 0],
    ['an Instant', (now) => instant(now + DAY), DAY],
    ['an Instant in the past', (now) => instant(now - DAY), 0],
    ['a ZonedDateTime', (now) => instant(now + HOUR).toZonedDateTimeISO('Asia/Tokyo'), HOUR],
  ])('runs when it is due, given %s', async (_, when, ms) => {
    expect(await runsOf(when)).toEqual([ms])
  })

  it('repeats after a Duration', async () => {
    expect(await runsOf(() => 0, duration({ days: 10 }))).toEqual([0, 10 * DAY, 20 * DAY])
  })

  it.each<[string, () => unknown, string]>([
    [
      'a Duration with months',
      () => duration({ months: 1 }),
      'got P1M. Use days, not months or years',
    ],
    ['a date without a time zone', () => Temporal.PlainDate.from('2030-01-01'), 'got 2030-01-01'],
  ])('is refused, given %s', async (_, when, text) => {
    await expect(runsOf(when)).rejects.toThrow(text)
  })
})

it('an index takes an Instant or a ZonedDateTime as it does a Date', async () => {
  const bill = entity('bill', {
    state: { due: '1970-01-01T00:00Z' },
    methods: { set: (self, due: string) => void (self.state.due = due) },
    indexes: { byDue: ({ due }) => [Temporal.Instant.from(due)] },
  })
  await using t = await testApp(defineApp({ name: 'app', entities: { bill } }))
  for (const day of [1, 2, 3]) await t.client.bill(`${day}`).set(instant(day * DAY).toString())
  const ids = (found: AsyncIterable<{ id: string }>) => Array.fromAsync(found, ({ id }) => id)
  const range = { from: instant(2 * DAY).toZonedDateTimeISO('UTC'), to: new Date(9 * DAY) }

  expect(await ids(t.client.bill.find('byDue', [], range))).toEqual(['2', '3'])
  expect(await ids(t.client.bill.find('byDue', [new Date(DAY)]))).toEqual(['1'])
  expect((await t.inspect('bill', '1')).indexes).toEqual([
    { name: 'byDue', parts: [new Date(DAY)] },
  ])
})

it('a client sends the Temporal times of a find as Dates', async () => {
  const paths: string[] = []
  const read = async (sent: FindRequest) => (
    paths.push(findPath(sent)),
    { found: [], hasMore: false }
  )
  for (const at of [instant, (ms: number) => new Date(ms)])
    await Array.fromAsync(
      foundEntities(read, { type: 'bill', index: 'byDue' }, [at(1)], { from: at(2), to: at(3) }),
    )

  expect(paths).toEqual([paths[1], expect.stringContaining('00.003Z')])
})

it("the test kits' clocks and probes take a Duration", async () => {
  await using kit = ActorTestKit.create()
  const probe = kit.createProbe()
  await probe.within(duration({ weeks: 1 }), () => kit.clock.advance(duration({ days: 2 })))
  await expect(probe.within(duration({ days: 1 }), () => kit.clock.advance('2d'))).rejects.toThrow()
  expect(kit.clock.monotonicMs()).toBe(4 * DAY)
  await expect(async () => kit.clock.advance(duration({ years: 1 }))).rejects.toThrow('got P1Y')

  await using cluster = await TestCluster.start({ nodes: 1 })
  const before = cluster.clock.now
  await cluster.clock.advance(duration({ seconds: 2, milliseconds: 5 }))
  expect(cluster.clock.now - before).toBe(2_005)
})

describe.each<[string, () => object, string]>([
  ...(
    [
      'Instant',
      'ZonedDateTime',
      'PlainDateTime',
      'PlainDate',
      'PlainTime',
      'PlainYearMonth',
      'PlainMonthDay',
      'Duration',
    ] as const
  ).map((name): [string, () => object, string] => [
    `a Temporal.${name}`,
    () => Temporal[name].from(name === 'Duration' ? 'PT1H' : '2030-01-02T03:04+00:00[UTC]'),
    `restore it with Temporal.${name}.from`,
  ]),
  ['raw JSON', () => JSON.rawJSON('12345678901234567890'), 'raw JSON'],
])('%s, which would come back as another value,', (_, create, cure) => {
  it('is refused in a stored actor, a durable queue and a checked message', () => {
    expect(() => jsonCodec().encode({ at: create() })).toThrow(cure)
    expect(() => queueCodec().encode({ at: create() })).toThrow(cure)
    expect(() => checkSerialization({ type: 'At', at: create() })).toThrow()
  })

  it("is refused in an entity's arguments and state, in replicated data, and in a message", async () => {
    const box = entity('box', {
      state: [] as unknown[],
      methods: { take: (_self, _value: object) => {}, keep: (self) => self.state.push(create()) },
    })
    type Put = { type: 'Put'; value: unknown; replyTo: ActorRef<string> }
    const Desk = actor<Put>('desk', () => Behaviors.handle({ Put: () => 'ok' }), {
      singleton: true,
    })
    await using t = await testApp(defineApp({ name: 'app', entities: { box }, actors: [Desk] }), {
      nodes: 2,
      logger: new CapturedLogs().logger,
    })
    const [, node] = t.nodes

    await expect(t.client.box('a').take(create())).rejects.toThrow(cure)
    await expect(t.client.box('a').keep()).rejects.toThrow(cure)
    await expect(
      node.data.update(LWWMapKey.create('map'), (map) => map.put('a', [create()])),
    ).rejects.toThrow(cure)
    t.errors.length = 0
    await expect(
      request(refOf(node, Desk), { type: 'Put', value: create() }),
    ).rejects.toMatchObject({ code: 'NOT_SERIALIZABLE' })
    expect(t.errors.splice(0).map(String)).toEqual([expect.stringContaining(cure)])
  })
})

it.each<[string, (n: number) => unknown]>([
  ['a Duration', (hours) => duration({ hours })],
  ['an Instant', instant],
  ['a Set of dates', (day) => new Set([new Temporal.PlainDate(2030, 1, day), 'other'])],
  ['a Set of objects with an Instant', (ms) => new Set([{ at: instant(ms) }, { at: instant(9) }])],
  ['a Map of Durations', (hours) => new Map([['a', duration({ hours })]])],
  ['an error whose cause is an Instant', (ms) => new Error('late', { cause: instant(ms) })],
  ['a Set of URLs', (n) => new Set([new URL(`http://127.0.0.1/${n}`)])],
  [
    'an error that contains itself',
    (ms) => {
      const error = new Error('late')
      return Object.assign(error, { at: instant(ms), error })
    },
  ],
  ['an error with an Instant', (ms) => Object.assign(new Error('late'), { at: instant(ms) })],
])('a probe matches only an equal value: %s', async (_, create) => {
  await using kit = ActorTestKit.create()
  const probe = kit.createProbe<unknown>()
  for (let i = 0; i < 2; i++) probe.ref.tell(create(1))

  await probe.expectMessage(create(1))
  await expect(probe.expectMessage(create(2))).rejects.toThrow()
})
