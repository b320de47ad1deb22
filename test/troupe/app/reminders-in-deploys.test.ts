import { actor, defineApp, entity, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { range, sleep } from './watched-store.ts'

const HOUR = 3_600_000

const job = entity('job', {
  state: { ranAt: 0 },
  methods: {
    set: (self, when: number | Date, every?: number) =>
      self.remind('run', when, every === undefined ? {} : { every }),
    reset: (self) => (self.cancelReminder('run'), self.remind('run', HOUR, { every: HOUR })),
    relay: (self, id: string): Promise<void> => self.call(job, id).set(HOUR, HOUR),
    /** Moves the reminders to rows. */
    crowd: (self) => range(100).forEach((i) => self.remind('run', '9d', { key: `${i}` })),
  },
  reminders: { run: (self) => void (self.state.ranAt = self.now()) },
})

describe('a repeating reminder that is set again', () => {
  it('is postponed by a setup only if its interval changes, it is given a time, or it was cancelled', async () => {
    let starts = 0
    const starter = actor('starter', (node) =>
      Behaviors.setup(() => {
        void refOf(node, job, 'actor').set(HOUR, HOUR)
        return Behaviors.empty
      }),
    )
    const app = defineApp({
      name: 'jobs',
      entities: { job },
      actors: [starter],
      async setup({ client }) {
        const isFirst = starts++ === 0
        if (isFirst) await client.job('rows').crowd()
        for (const id of ['same', 'rows', 'handler']) await client.job(id).set(HOUR, HOUR)
        await client.job('outer').relay('nested')
        await client.job('earlier').set(isFirst ? HOUR : HOUR / 4, HOUR)
        await client.job('interval').set(HOUR, starts * HOUR)
        await client.job('time').set(new Date(Date.now() + HOUR), HOUR)
        await client.job('once').set(HOUR)
        await client.job('cancelled').reset()
      },
    })
    await using t = await testApp(app, { nodes: 1 })
    const began = t.clock.now()
    await t.clock.advance('30m')
    await t.deploy(app)
    await t.client.job('handler').set(HOUR, HOUR)

    const kept = { same: 1, rows: 1, nested: 1, actor: 1, earlier: 0.75 }
    const postponed = { interval: 1.5, time: 1.5, once: 1.5, cancelled: 1.5, handler: 1.5 }
    for (const [id, expected] of Object.entries({ ...kept, ...postponed })) {
      const [first] = (await t.inspect('job', id)).reminders
      expect.soft((first!.dueAt - began) / HOUR, id).toBeCloseTo(expected, 1)
    }
  })
})

it.each([1_000, 15_000])(
  'a draining node runs a reminder on time until it stops serving (due after: %d ms)',
  async (ms) => {
    const app = defineApp({
      name: 'jobs',
      entities: { job },
      setup({ system: { coordinatedShutdown: shutdown } }) {
        shutdown.phaseTimeoutMin('service-unbind', 30_000)
        shutdown.addTask('service-unbind', 'drain', async () => void (await sleep(20_000)))
        shutdown.addTask('service-stop', 'close', async () => void (await sleep(4_000)))
      },
    })
    await using t = await testApp(app, { nodes: 1 })
    const began = t.clock.now()
    await t.client.job('draining').set(ms)
    await t.client.job('closing').set(21_000)
    await t.deploy(app)
    await t.clock.advance('5s')

    const ranAfter = async (id: string) => (await t.inspect('job', id)).state.ranAt - began
    expect(await ranAfter('draining')).toBeLessThan(ms + 1_000)
    expect(await ranAfter('closing')).toBeGreaterThan(24_000)
  },
)
