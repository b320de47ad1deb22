import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { featureFlagsOf } from '@troupe/actor/spi'
import { checkSimulation } from '@troupe/testkit/simulator'
import { actor, entity, refOf } from 'troupe'
import { type ActorContext, type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ActorTestKit, BehaviorTestKit } from '../kits/actor.ts'
import { ActorSystem } from '../kits/actor-system.ts'
import { defineApp } from '../kits/app.ts'
import { TestCluster } from '../kits/cluster.ts'
import { NEWEST_DEFAULTS } from '../kits/defaults.ts'

type Start = (context: ActorContext<string>, delayMs: number) => void
const TIMERS = {
  startSingleTimer: ({ timers }, ms) => timers.startSingleTimer('k', 'fired', ms),
  startTimerWithFixedDelay: ({ timers }, ms) =>
    timers.startTimerWithFixedDelay('k', 'fired', 100, ms),
  startTimerAtFixedRate: ({ timers }, ms) => timers.startTimerAtFixedRate('k', 'fired', 100, ms),
  scheduleOnce: (context, ms) => context.scheduleOnce(ms, context.self, 'fired'),
} satisfies Record<string, Start>

const overdue = (
  report: (outcome: string) => void,
  start: Start = TIMERS.startSingleTimer,
  delayMs = -5_000,
): Behavior<string> =>
  Behaviors.setup((context) => {
    try {
      start(context, delayMs)
    } catch (error) {
      report(String(error))
    }
    return Behaviors.receive((message) => {
      report(message)
      return Behaviors.same
    })
  })

describe.each(Object.entries(TIMERS))('an actor timer that is started with %s', (_, start) => {
  it.each([
    ['0.9', -5_000, /^fired$/],
    ['0.9', NaN, /got NaN$/],
    [undefined, -5_000, /got -5000.*Math\.max.*defaults: '0\.9'$/],
  ] as const)(
    "accepts a negative first delay only with defaults: '0.9', and rejects NaN (`defaults` option: %s, delay: %d ms)",
    async (defaults, delayMs, expected) => {
      await using kit = ActorTestKit.create({ defaults })
      const outcomes: string[] = []
      kit.spawn(overdue((each) => outcomes.push(each), start, delayMs))
      await kit.clock.advance(1)
      expect(outcomes.join()).toMatch(expected)
    },
  )
})

it.each<[string, (options: object) => unknown]>([
  ['defineApp', (options) => defineApp({ name: 'app', ...options })],
  ['ActorSystem', (options) => ActorSystem.create(Behaviors.empty, 'app', options)],
  ['ActorTestKit', (options) => ActorTestKit.create(options)],
  ['BehaviorTestKit', (options) => BehaviorTestKit.create(Behaviors.empty, options)],
  ['TestCluster', (options) => TestCluster.start(options)],
  [
    'a simulation',
    (options) => checkSimulation('app', { ...options, shrinkRunsMax: 0 }, async () => {}),
  ],
])(
  'an unknown `defaults` version is rejected with a list of the valid versions: %s',
  async (_, create) => {
    await expect(async () => create({ defaults: '1.0' })).rejects.toThrow(
      "defaults must be '0.9', '0.10', '0.11' or omitted, got '1.0'",
    )
    await expect(async () => create({ defaults: 0.9 })).rejects.toThrow('got the number 0.9')
  },
)

it('each node in testApp uses the `defaults` version of its own release', async () => {
  const fired: Record<string, boolean> = {}
  const Timer = actor('timer', ({ name }) =>
    overdue((outcome) => (fired[name] = outcome === 'fired')),
  )
  const old = defineApp({ name: 'app', actors: [Timer], defaults: undefined })
  await using t = await testApp(old, { arbiter: true })
  await t.deploy(defineApp({ ...old, defaults: '0.9' }), { nodes: ['b', 'c'] })
  expect(fired).toEqual({ a: false, b: true, c: true })
  await t.deploy(old, { nodes: ['c'] })
  expect(fired).toEqual({ a: false, b: true, c: false })
})

it("with defaults: '0.9', queued requests fail with NOT_DELIVERED if a persistent actor's onRecovered throws", async () => {
  let starts = 0
  const desk = EntityType.create('desk', () =>
    DurableState.behavior<{ type: 'Get'; replyTo: ActorRef<number> }, number>({
      id: 'desk|1',
      empty: 0,
      onRecovered() {
        if (++starts === 1) throw new Error('not ready')
      },
      onCommand: (count, { replyTo }) => Effect.reply(replyTo, count),
    }),
  )
  const app = defineApp({ name: 'shop', defaults: '0.9', entities: { desk } })
  await using t = await testApp(app, { nodes: 1, strict: false })
  const get = () =>
    request(refOf(t.nodes[0], desk, '1'), { type: 'Get' }).catch((error: unknown) => error)
  const refused = { code: 'NOT_DELIVERED' }
  expect(await t.run(Promise.all([get(), get()]))).toMatchObject([refused, refused])
})

it("the newest defaults keep every switch on, except the one that only '0.9' has", () => {
  const switches = Object.entries(featureFlagsOf(NEWEST_DEFAULTS))
  expect(switches.filter(([, isOn]) => !isOn)).toEqual([['givesMocksRealTime', false]])
})

it.each([
  [NEWEST_DEFAULTS, 1],
  [undefined, 0],
] as const)(
  'a test prints a handled MessageAdaptionFailure only with defaults (%s, lines: %d)',
  async (defaults, lines) => {
    using printed = vi.spyOn(console, 'error').mockImplementation(() => {})
    const Ignoring = actor('ignoring', () =>
      Behaviors.setup((context) => {
        context.messageAdapter((text: string) => JSON.parse(text)).tell('{')
        return Behaviors.receive(
          () => Behaviors.same,
          () => Behaviors.same,
        )
      }),
    )
    const app = defineApp({ name: 'app', defaults, actors: [Ignoring] })
    await using t = await testApp(app, { nodes: 1, strict: false })
    await t.clock.advance('1s')

    expect(
      printed.mock.calls.filter(([text]) => /message conversion failed/.test(text)),
    ).toHaveLength(lines)
  },
)

it('with defaults, virtual time passes while a real database waits for a lock', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [[database]] = await Promise.all([once(server, 'connection'), once(client, 'connect')])
  onTestFinished(() => void (client.destroy(), database.destroy(), server.close()))
  const row = entity('row', {
    state: 0,
    methods: {
      async lock() {
        // The holder of the lock needs virtual time.
        setTimeout(() => database.write('granted'), 5)
        client.write('lock')
        return String(await once(client, 'data'))
      },
    },
  })
  await using t = await testApp(defineApp({ name: 'app', entities: { row } }), { nodes: 1 })

  using warn = vi.spyOn(process, 'emitWarning')

  expect(await t.client.row('1').lock()).toBe('granted')
  // Otherwise, virtual time would stand still until the kit gives up on the socket.
  expect(warn).not.toHaveBeenCalled()
}, 15_000)
