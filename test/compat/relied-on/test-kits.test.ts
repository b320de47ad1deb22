// Tests that were written for release 0.5.0. Each also passes on that release.
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, Behaviors, request, Topic, type TopicCommand } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import {
  type AppHarness,
  type ClusterHarness,
  type TestAppOptions,
  exploreApp,
  type ExploreAppOptions,
  type ExploredFault,
  testApp,
} from 'troupe/test'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it } from 'vitest'

type Bid = { type: 'Bid' }
const Campaign = EntityType.create<{ type: 'RequestBid'; replyTo: ActorRef<Bid> }>('campaign', () =>
  Behaviors.receive(({ replyTo }) => (replyTo.tell({ type: 'Bid' }), Behaviors.same)),
)
const News = actor<TopicCommand<Bid>>('news', () => Topic.create('news'))
const Reader = actor<Bid>('reader', () =>
  Behaviors.setup((context) => {
    refOf(context, News).tell({ type: 'Subscribe', subscriber: context.self })
    return Behaviors.receive(() => Behaviors.same)
  }),
)
const Auction = EntityType.create<{ type: 'Run'; replyTo: ActorRef<number> }>('auction', () =>
  Behaviors.receive(async ({ replyTo }, context) => {
    const replies = await Promise.allSettled(
      ['coffee', 'tea'].map((id) =>
        request(refOf(context, Campaign, id), { type: 'RequestBid' }, { timeoutMs: 1_000 }),
      ),
    )
    replyTo.tell(replies.filter(({ status }) => status === 'fulfilled').length)
    return Behaviors.same
  }),
)
const app = defineApp({
  name: 'ads',
  entities: { campaign: Campaign, auction: Auction },
  actors: [News, Reader],
})

it('the exploreApp run "lose-4" drops the same request as in release 0.5.0', async () => {
  const faults: Record<ExploredFault, boolean> = {
    lose: true,
    delay: true,
    crash: true,
    duplicate: false,
  }
  const options: ExploreAppOptions = {
    faults: (Object.keys(faults) as ExploredFault[]).filter((fault) => faults[fault]),
    only: 'lose-4',
  }
  const exploring = exploreApp(app, options, async (t) => {
    expect(await request(t.client.auction('news'), { type: 'Run' })).toBe(2)
  })
  await expect(exploring).rejects.toMatchObject({
    id: 'lose-4',
    message: expect.stringContaining('lost RequestBid from auction/news to campaign/tea'),
  })
})

it('a test helper can build an AppHarness with its own network and store', async () => {
  await using t = await testApp(app, { nodes: 1 })
  const calls: string[] = []
  const recording: AppHarness = {
    ...(t as AppHarness),
    network: { partition: () => calls.push('partition'), heal: () => calls.push('heal') },
    store: { fail: () => calls.push('fail'), heal: () => calls.push('heal') },
  }
  recording.store.fail()
  expect(calls).toEqual(['fail'])
})

it(
  'fishForMessage fails within about two virtual hours, even if ignored messages keep arriving every second',
  { tags: ['long'] },
  async () => {
    await using t = await TestCluster.start({ nodes: 1 })
    const probe = t.createProbe<'Progress'>()
    const job = Behaviors.setup<'Tick'>(({ timers }) => {
      timers.startTimerWithFixedDelay('tick', 'Tick', 1_000)
      return Behaviors.receive(() => (probe.ref.tell('Progress'), Behaviors.same))
    })
    t.nodes[0].system.systemActorOf(job, 'job')
    const fishing = probe.fishForMessage(() => (t.clock.now > 7_300_000 ? 'Complete' : 'Ignore'))
    await expect(fishing).rejects.toMatchObject({ code: 'EXPECTATION_FAILED' })
  },
)

it("testApp's `errors` list gets exactly one entry for each tell to a sharded actor that throws in setup", async () => {
  const mailer = EntityType.create<Bid>('mailer', () =>
    Behaviors.setup(() => {
      throw new Error('SMTP_URL is not set')
    }),
  )
  const shop = defineApp({ name: 'shop', entities: { mailer } })
  await using t = await testApp(shop, { nodes: 1, strict: 'all' })

  for (const pause of ['100ms', '5s', '5s'] as const) {
    t.client.mailer('1').tell({ type: 'Bid' })
    await t.clock.until(() => t.errors.length > 0)
    expect(t.errors.splice(0)).toMatchObject([{ message: 'SMTP_URL is not set' }])
    await t.clock.advance(pause)
    expect(t.errors).toEqual([])
  }
})

it('a test helper can build a ClusterHarness with its own store', async () => {
  await using t = await testApp(defineApp({ name: 'shop', entities: {} }), { nodes: 1 })
  const faults: string[] = []
  const store = { fail: () => void faults.push('fail'), cutOff() {}, heal() {} }
  const recording: ClusterHarness = { ...(t as ClusterHarness), store }
  recording.store.fail()
  expect(faults).toEqual(['fail'])
})

it("a test helper can read TestAppOptions.strict as `boolean | 'all'` and pass it on to testApp", async () => {
  const options: TestAppOptions = { nodes: 1, strict: 'all' }
  const strict: boolean | 'all' = options.strict ?? true
  await using t = await testApp(app, { ...options, strict })
  expect(t.errors).toEqual([])
})
