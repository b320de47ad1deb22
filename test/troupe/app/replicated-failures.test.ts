/** Which rejections of replicated calls fail a strict test. */
import {
  actor,
  Behaviors,
  defineApp,
  entity,
  GCounterKey,
  readFrom,
  refOf,
  writeMajority,
} from 'troupe'
import { CapturedLogs } from '@troupe/testkit'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Views = GCounterKey.create('views')
const failures: unknown[] = []
const note = (error: { code: string }) => {
  failures.push(error.code)
  throw error
}

const Counter = actor<{ type: 'Count' }>('counter', ({ data }) =>
  Behaviors.handle({
    async Count() {
      await data
        .update(Views, (views) => views.increment(), { consistency: writeMajority() })
        .catch(note)
    },
  }),
)
const report = entity('report', {
  state: { replicas: 0, views: -1 },
  methods: {
    start(self, replicas: number) {
      self.state.replicas = replicas
      self.remind('read', '1s')
    },
  },
  queries: { views: (self) => self.state.views },
  reminders: {
    async read(self) {
      await self.data
        .get(Views, { consistency: readFrom(self.state.replicas, { timeoutMs: 500 }) })
        .catch(note)
      self.state.views = self.data.read(Views)?.value ?? 0
    },
  },
})
const app = defineApp({ name: 'site', entities: { report }, actors: [Counter] })

function start() {
  failures.length = 0
  return testApp(app, { logger: new CapturedLogs().logger })
}

describe('t.errors', () => {
  it('omits the majority write that an actor awaits while its node is evicted, and the write counts once', async () => {
    await using t = await start()
    t.network.partition(['c'])
    refOf(t.nodes[2], Counter).tell({ type: 'Count' })
    await t.clock.advance('30s')

    expect(failures).toEqual(['NOT_CONFIRMED'])
    expect(t.errors).toEqual([])
    expect(t.nodes[0].data.read(Views)?.value).toBe(1)
  })

  it("omits a reminder's read that fails during a partition", async () => {
    await using t = await start()
    await t.client.report('daily').start(3)
    t.network.partition(['a'], ['b'], ['c'])
    await t.clock.advance('2s')
    t.network.heal()
    await t.settled()

    expect(failures).toContain('READ_FAILED')
    expect(t.errors).toEqual([])
    expect(await t.client.report('daily').views()).toBe(0)
  })

  it("lists a reminder's read that fails without a fault", async () => {
    await using t = await start()
    await t.client.report('daily').start(4)
    await t.clock.advance('2s')

    expect(t.errors.splice(0)).toMatchObject([{ code: 'READ_FAILED' }])
  })
})
