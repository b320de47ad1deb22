import { EventEmitter } from 'node:events'
import { runInThisContext } from 'node:vm'
import { type ActorContext, Behaviors, Topic } from '@troupe/actor'
import { EntityType } from '@troupe/sharding'
import { GCounterKey, LWWMapKey } from '@troupe/replicator'
import { actor, defineApp, entity, refOf } from 'troupe'
import { expectSteady } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'

const logins = new Map<string, number>()
const QUICK = { nodes: 1, roundsPerDay: 2, allow: ['heap'] }
const empty = defineApp({ name: 'steady', entities: {} })
const visit = entity('visit', {
  state: [] as number[],
  methods: {
    start: (self, round: number, kept = Infinity) =>
      void (self.state = [...self.state, 1e9 + round].slice(-kept)),
    end: (self) => self.delete(),
  },
})
const visits = defineApp({ name: 'steady', entities: { visit } })

const failureOf = (check: Promise<unknown>) =>
  check.then(
    () => 'passed',
    (error: Error) => error.message,
  )
const growingIn = async (check: Promise<unknown>) =>
  (await failureOf(check)).match(/(?<=^ {2}).*(?=: \d)/gm) ?? [await failureOf(check)]

/** An app whose one actor does this for each round. */
function withActor(setUp: (context: ActorContext<number>) => (round: number) => unknown) {
  const Desk = actor<number>('desk', () =>
    Behaviors.setup((context) => {
      const handle = setUp(context)
      return Behaviors.receive((round) => (void handle(round), Behaviors.same))
    }),
  )
  return (options: object) =>
    expectSteady(defineApp({ name: 'steady', entities: {}, actors: [Desk] }), options, (t, round) =>
      refOf(t.nodes[0], Desk).tell(round),
    )
}

describe('expectSteady (the leak check for tests)', () => {
  it('names a leaked follow, which does not keep idle time from being skipped', async () => {
    const feed = entity('feed', { state: {}, streams: { items: {} }, methods: {} })
    let timers = 0
    const check = expectSteady(
      defineApp({ name: 'steady', entities: { feed } }),
      QUICK,
      async (t, round) => {
        const { platform } = t.nodes[0].system
        if (round === 0) {
          const start = platform.timers.start.bind(platform.timers)
          platform.timers.start = (task, ms) => (timers++, start(task, ms))
        }
        const follow = t.nodes[0].client.feed.stream('news', 'items', { follow: true })
        follow[Symbol.asyncIterator]()
          .next()
          .catch(() => {})
        await t.clock.advance('1s')
      },
    )

    expect(await growingIn(check)).toContain('subscriptions to entities')
    // Without skipping, the timer of the subscriptions alone starts 172,800 times a day.
    expect(timers).toBeGreaterThan(0)
    expect(timers).toBeLessThan(172_800)
  })

  it('fails with a message that names the growing metric, its daily values, and the `allow` option that would ignore it', async () => {
    const check = expectSteady(empty, { ...QUICK, allow: [/bytes/g] }, (t, round) =>
      t.run(t.nodes[0].data.update(GCounterKey.create(`rate:${round}`), (n) => n.increment())),
    )

    expect((await failureOf(check)).split('\n')).toEqual([
      'the footprint grows from day to day:',
      '  replicated keys rate:*: 22, 24, 26',
      'These are the values after the days 11, 12, 13. For remedies, see docs/testing/leaks.md. If they level off later, raise warmUpDays or roundsPerDay.',
      "If they are meant to grow, add to the options: allow: ['replicated keys rate:*']",
    ])
  })

  it('resolves with the metrics of an app whose tombstones and deleted entities do not accumulate', async () => {
    const Online = LWWMapKey.create<string, boolean>('online')
    const figures = await expectSteady(visits, QUICK, async (t, round) => {
      await t.client.visit(`v${round}`).start(round)
      await t.client.visit(`v${round}`).end()
      await t.run(
        t.nodes[0].data.update(Online, (map) => [
          map.put(`${round}`, true),
          map.remove(`${round - 1}`),
        ]),
      )
    })

    expect(figures).toMatchObject({ 'replicated keys online': 1, 'replicated entries online': 1 })
    expect(figures['replicated tombstones online']).toBeLessThanOrEqual(3)
    expect(figures['stored records visit|*']).toBeUndefined()
  })

  it.each([
    [{ roundsPerDay: 0.5 }, 'roundsPerDay must be a whole number from 1, got 0.5'],
    [{ warmUpDays: '2d' }, "warmUpDays must be a whole number from 0, got '2d'"],
    [null, 'the second argument must be the options'],
    [{ deploy: 'daily' }, 'deploy must be true or false'],
    [{ allow: 'heap' }, 'allow must be an array'],
    [{ strict: 'warning' }, `strict must be true, false, 'all' or 'warnings', got "warning"`],
    [{ real: true }, 'leave out real'],
    [{ warmupDay: 2 }, 'did you mean warmUpDays?'],
    [{ nodes: 1, roundsPerDay: 2_000 }, 'shorten the round, or lower roundsPerDay'],
  ])('rejects invalid options with INVALID_SETTING: %j', async (options, text) => {
    await expect(
      expectSteady(empty, options as never, (t) => t.clock.advance('50s')),
    ).rejects.toMatchObject({
      code: 'INVALID_SETTING',
      message: expect.stringContaining(text),
    })
  })
})

describe('expectSteady over many simulated days', { tags: 'long', timeout: 180_000 }, () => {
  it('detects entities that are never deleted, and an entity state that keeps growing', async () => {
    const play = (id: (round: number) => string) =>
      growingIn(expectSteady(visits, QUICK, (t, round) => t.client.visit(id(round)).start(round)))

    expect(await play(String)).toContain('stored records visit|*')
    expect(await play(() => 'one')).toEqual(['stored state bytes visit|*'])
  })

  it('passes for an app with a bounded list that stops growing after nine days', async () => {
    const check = expectSteady(visits, QUICK, (t, round) => t.client.visit('one').start(round, 18))

    expect(await failureOf(check)).toBe('passed')
  })

  it('detects child actors, timers and death watches that accumulate', async () => {
    const check = withActor((context) => (round) => {
      if (round < 0) return
      context.watch(context.spawn(Behaviors.empty, `child-${round}`))
      context.timers.startSingleTimer(`t${round}`, -1, 2e9)
    })

    expect(await growingIn(check(QUICK))).toEqual(
      expect.arrayContaining(['running actors desk/*', 'timers of desk', 'watches of desk']),
    )
  })

  it.each([[['heap']], [[]]])(
    'detects leaking child actors even though each deploy stops them (metrics ignored through `allow`: %j)',
    async (allow) => {
      const check = withActor((context) => () => context.spawn(Behaviors.empty))

      expect(await growingIn(check({ ...QUICK, deploy: true, allow }))).toEqual([
        'running actors desk/*',
      ])
    },
  )

  it('passes for an app whose month-long timers are cleared by deploys', async () => {
    const check = withActor((context) => (round) => {
      if (round >= 0) context.timers.startSingleTimer(`t${round}`, -1, 31 * 86_400_000)
    })

    expect(await check({ ...QUICK, deploy: true })).toMatchObject({
      'timers of desk': 2,
    })
  })

  it('detects leaking child actors when their parent also has a week-long timer', async () => {
    const check = withActor((context) => (round) => {
      if (round < 0) return
      context.spawn(Behaviors.empty)
      context.timers.startSingleTimer('report', -1, 7 * 86_400_000)
    })

    expect(await growingIn(check({ ...QUICK, deploy: true }))).toEqual(['running actors desk/*'])
  })

  it('names the source lines that started the leaked timers', async () => {
    let line = 0
    const check = withActor((context) => (round) => {
      line = Number(/steady\.test\.ts:(\d+)/.exec(new Error().stack!)![1])
      for (const ms of [4e7, 5e7]) setInterval(() => {}, ms)
      context.timers.startSingleTimer(`t${round}`, -1, 9e10)
      setTimeout(() => {}, 1_000)
    })

    const message = await failureOf(check({ ...QUICK, deploy: true }))

    expect(message).toContain("allow: ['timers of desk', 'timers of the nodes']")
    expect(message).toContain('which had no deploys')
    expect(message.match(/[\w.]+:\d+ left \d+/g)).toEqual([
      `steady.test.ts:${line + 1} left 4`,
      `steady.test.ts:${line + 2} left 2`,
    ])
  })

  it('detects sharded actors that accumulate as subscribers of a topic', async () => {
    const Notices = actor('notices', () => Topic.create<string>('notices'))
    const Session = EntityType.create<string>('session', () => Behaviors.ignore)
    const app = defineApp({ name: 'steady', entities: { session: Session }, actors: [Notices] })

    const check = expectSteady(app, QUICK, ({ nodes: [node] }, round) =>
      refOf(node, Notices).tell({
        type: 'Subscribe',
        subscriber: refOf(node, Session, `${round}`),
      }),
    )

    expect(await growingIn(check)).toEqual(['subscriptions to the topic notices'])
  })

  it('detects heap growth in Buffers, subclasses of Map, Set and Array, function properties, and a field named `prototype`', async () => {
    class Users extends Map<number, string> {}
    class Ids extends Set<string> {}
    class Lines extends Array<string> {}
    const memoize = runInThisContext('() => Object.assign(() => {}, { results: new Set() })', {
      filename: '/node_modules/memoize/index.js',
    }) as () => { results: Set<string> }
    const check = withActor(() => {
      const [users, ids, lines, lookUp] = [new Users(), new Ids(), new Lines(), memoize()]
      const state = { map: new Set(), previous: new Set(), prototype: new Set() }
      const recent = new Users()
      let [received, latest] = [Buffer.alloc(0), Buffer.alloc(0)]
      return (round) => {
        users.set(round, `user-${round}`)
        lines.push(`line ${round}`)
        for (const set of [ids, lookUp.results, ...Object.values(state)]) set.add(`id-${round}`)
        recent.set(round, `recent-${round}`).delete(round - 10)
        latest = Buffer.from('x'.repeat(2_000))
        received = Buffer.concat([received, latest])
      }
    })

    expect((await growingIn(check({ nodes: 1 }))).toSorted()).toEqual(
      [
        'ids',
        'lines',
        'lookUp.results',
        'received',
        'state.map',
        'state.previous',
        'state.prototype',
        'users',
      ].map((name) => `heap bytes in variable ${name} (steady.test.ts)`),
    )
  })

  it('names the variables and fields that grow on the heap, and ignores a bounded cache and a mock function', async () => {
    class Audit {
      readonly #lines: string[] = []
      note = (round: number) => this.#lines.push(`round ${round}`)
    }
    const notify = vi.fn()
    const check = withActor(() => {
      const [seen, recent, audit, bus] = [
        new Set<string>(),
        new Map<number, object>(),
        new Audit(),
        new EventEmitter(),
      ]
      const state = { times: [] as number[], name: 'desk' }
      bus.setMaxListeners(0)
      return (round) => {
        seen.add(`request-${round}`)
        recent.set(round, { round }).delete(round - 100)
        audit.note(round)
        logins.set(`user-${round}`, round)
        state.times.push(Date.now())
        bus.on('change', () => round)
        notify({ round })
      }
    })

    expect((await growingIn(check({ nodes: 1, deploy: true }))).toSorted()).toEqual(
      [
        'Audit.#lines',
        'variable bus',
        'variable logins',
        'variable seen',
        'variable state.times',
      ].map((name) => `heap bytes in ${name} (steady.test.ts)`),
    )
  })
})
