import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { registerActorMetrics } from '@troupe/actor/prometheus'
import { Registry } from 'prom-client'
import {
  actor,
  type ActorRef,
  Behaviors,
  defineApp,
  entity,
  GCounterKey,
  LWWMapKey,
  refOf,
  request,
} from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished } from 'vitest'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { ALERTS, hasPrometheus, Recording, startPrometheus } from '../support/prometheus.ts'
import { sampleFolder, troupeStart } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const PATIENTLY = { timeout: 90_000, interval: 500 }

const STORE_OUTAGE = ['TroupeNodeFenced', 'TroupeReplicatorUnhealthy', 'TroupeStoreUnavailable']
const NO_NODE = 'TroupeDown'
const FULL_HEAP = ['TroupeHeapFilling', 'TroupeReplicatedDataLarge']

/** Starts a node of one of the sample's apps, and kills it when the test ends. */
async function startNode(folder: string, variables: Record<string, string>) {
  const node = await troupeStart(folder, { TROUPE_ACCEPTABLE_PAUSE_MS: '10000', ...variables })
  onTestFinished(async () => void (await node.stop('SIGKILL')))
  return node
}

function newFolder(): string {
  const folder = sampleFolder('alerts-sample.ts')
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

it.skipIf(!hasPrometheus || programs === undefined)(
  'the Prometheus alerts fire during a store outage or while an app is stopped, and clear on recovery',
  { timeout: 600_000 },
  async () => {
    const postgres = await startPostgres(programs!)
    onTestFinished(() => postgres.stop())
    const folder = newFolder()
    await using prometheus = await startPrometheus()
    const sees = (expr: string) => expect.poll(() => prometheus.query(expr), PATIENTLY)
    const active = () => sees('group by (alertname, system) (ALERTS)')
    const firing = () => sees('group by (alertname, system) (ALERTS{alertstate="firing"})')
    const fired = () =>
      prometheus.query(
        'group by (alertname, system) (count_over_time(ALERTS{alertstate="firing"}[1h]))',
      )

    // Before the first node, the alert has no app to name.
    await firing().toEqual([NO_NODE])

    async function startApp(name: string, store: string) {
      const start = () => startNode(folder, { SAMPLE: name, TROUPE_STORE: store })
      const nodes = [await start(), ...(await Promise.all([start(), start()]))]
      const publish = () =>
        prometheus.setTargets(
          name,
          nodes.map(({ url }) => url),
        )
      publish()
      return {
        nodes,
        publish,
        async add() {
          nodes.push(await start())
          publish()
        },
        kill: () => Promise.all(nodes.splice(0).map((node) => node.stop('SIGKILL'))),
      }
    }
    const apps = await Promise.all([
      startApp('shop', postgres.url),
      startApp('chat', join(folder, 'store')),
    ])
    const [shop, chat] = apps
    const bothApps = (expr: string) => sees(expr).toEqual(['chat', 'shop'])
    // The lag alert has a threshold of 10 s, which is not shortened.
    const bothAreQuiet = async () => {
      await bothApps(
        'count by (job) (time() - process_start_time_seconds{job!="prometheus"} > 15) == 3',
      )
      await bothApps('count by (system) (troupe_replicator_peer_behind_seconds < 1) == 6')
      await active().toEqual([])
    }

    // Idle.
    await bothAreQuiet()
    expect(await prometheus.evaluatedAlerts()).toEqual(ALERTS)

    // Under traffic.
    const traffic = new AbortController()
    onTestFinished(() => traffic.abort())
    for (const { nodes } of apps) {
      void (async () => {
        for (let i = 0; !traffic.signal.aborted; i++) {
          const node = nodes[i % nodes.length]
          if (node)
            await fetch(`${node.url}/${i % 10}`).then(
              (reply) => reply.text(),
              () => {},
            )
          await sleep(100)
        }
      })()
    }
    const bothHaveTraffic = async () => {
      await bothApps('count by (system) (troupe_replicator_updates_total > 20) == 3')
      await bothApps('sum by (system) (troupe_sharding_entities) == 10')
      await sees('sum by (code) (troupe_app_call_failures_total) > 50').toEqual(['USER_ERROR'])
      await sees('sum by (system) (troupe_app_reminders_total) > 20').toEqual(['shop'])
    }
    await bothHaveTraffic()
    await bothAreQuiet()

    // Through a deploy. The only alert so far is the one from before the first node.
    await Promise.all(
      apps.map(async (app) => {
        for (let i = 0; i < 3; i++) {
          await app.add()
          expect((await app.nodes.shift()!.stop()).code).toBe(0)
          app.publish()
        }
      }),
    )
    await bothHaveTraffic()
    await bothAreQuiet()
    expect(await fired()).toEqual([NO_NODE])

    // The store of one app fails. The other app stops, and its targets vanish, as they do in Kubernetes.
    await postgres.crash()
    await chat.kill()
    chat.publish()
    const outages = [`${NO_NODE} chat`, ...STORE_OUTAGE.map((name) => `${name} shop`)]
    await firing().toEqual(expect.arrayContaining(outages))
    await sees('up{job="chat"}').toEqual([])
    await Promise.all([postgres.restart(), chat.add()])
    traffic.abort()
    await firing().toEqual([])
    expect(await fired()).not.toContain(`${NO_NODE} shop`)

    // An app stops, and its targets stay, as static ones do.
    await shop.kill()
    await firing().toEqual([`${NO_NODE} shop`])
    await sees('count by (job) (up == 0) == 3').toEqual(['shop'])
    await shop.add()
    await firing().toEqual([])
  },
)

it.skipIf(!hasPrometheus)(
  'the heap alerts fire while a real node accumulates replicated data, and clear when the data is deleted',
  async () => {
    const node = await startNode(newFolder(), {
      SAMPLE: 'hoard',
      NODE_OPTIONS: '--max-old-space-size=512',
    })
    // Each scrape stands for two minutes, and the time of promtool begins with the process.
    const recording = new Recording(120)
    const record = async (minutes: number, path = '/') => {
      for (let i = 0; i < minutes; i += 2) {
        await (await fetch(node.url + path)).text()
        const page = await (await fetch(`${node.url}/_troupe/metrics`)).text()
        recording.add({ a: page.replace(/^(process_start_time_seconds\S*) \S+$/m, '$1 0') })
      }
    }

    await record(190)
    recording.expectFired([])
    await record(300, '/add')
    recording.expectFiring(FULL_HEAP)
    await record(6, '/clear')
    recording.expectFiring([])
    recording.expectFired(FULL_HEAP)

    expect(await recording.failures()).toBeUndefined()
  },
)

/** The failures of the simulated app's own code, which a scenario switches on. */
type Bug = 'throws' | 'slow' | 'mute'

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function simulatedApp(bugs: ReadonlySet<Bug>) {
  async function work(): Promise<void> {
    if (bugs.has('throws')) throw new Error('as planned')
    if (bugs.has('slow')) await pause(2_000)
  }
  const order = entity('order', {
    state: 0,
    methods: { work, remind: (self, ms: number) => self.remind('work', ms) },
    reminders: { work },
  })
  type Job = { type: 'Work'; replyTo?: ActorRef<string> }
  const worker = () =>
    Behaviors.receive<Job>(async ({ replyTo }) => {
      await work()
      if (!bugs.has('mute')) replyTo?.tell('done')
      return Behaviors.same
    })
  const unbounded = actor<Job>('unbounded', worker)
  const bounded = actor<Job>('bounded', worker, { mailboxCapacity: 5 })
  const app = defineApp({
    name: 'shop',
    entities: { order: { type: order, role: 'worker' } },
    actors: [unbounded, bounded],
    settings: { replicator: { keysMax: 50, windowBytes: 1_024, messageBytesMax: 1_024 } },
  })
  return { app, unbounded, bounded }
}

/** Starts the app. Only node `a` has the role of its entities. */
async function simulate(nodes: number) {
  const bugs = new Set<Bug>()
  const { app, ...actors } = simulatedApp(bugs)
  const t = await testApp(app, { nodes, roles: { worker: ['a'] }, strict: false })
  onTestFinished(() => t.stop())
  const [a] = t.nodes
  const [unbounded, bounded] = [refOf(a, actors.unbounded), refOf(a, actors.bounded)]
  return { t, a, bugs, unbounded, bounded }
}

type Simulation = Awaited<ReturnType<typeof simulate>>

interface Scenario {
  readonly fault: string
  /** All alerts that it raises. */
  readonly alerts: readonly string[]
  /** Default 1. */
  readonly nodes?: number
  readonly minutes: number
  /** The time after `end` in which the alerts must clear. Default 3. */
  readonly minutesToClear?: number
  /** The scrape interval. Default 15. Above 60, the simulator skips idle time. */
  readonly seconds?: number
  readonly bug?: Bug
  begin?(simulation: Simulation): unknown
  /** Runs every five seconds while the fault lasts, and afterwards. */
  readonly traffic?: (simulation: Simulation, isFaulty: boolean) => void
  end?(simulation: Simulation): unknown
}

const times = (count: number, act: (i: number) => unknown): void => {
  for (let i = 0; i < count; i++) Promise.resolve(act(i)).catch(() => {})
}
const increment = ({ a }: Simulation, name: string) =>
  a.data.update(GCounterKey.create(name), (count) => count.increment())
const log = LWWMapKey.create<string, string>('log')
let entries = 0
const heal = ({ t }: Simulation) => (t.network.heal(), t.store.heal())

const SCENARIOS: readonly Scenario[] = [
  {
    fault: 'all nodes are down for longer than the range of the rule',
    alerts: [NO_NODE],
    nodes: 3,
    minutes: 26 * 60,
    seconds: 120,
    begin: ({ t }) => t.nodes.forEach((node) => node.crash()),
    end: ({ t }) => t.restart(),
  },
  {
    fault: 'a method and a reminder keep throwing',
    alerts: ['TroupeCallsFailing', 'TroupeStoredWorkFailing'],
    nodes: 2,
    minutes: 17,
    minutesToClear: 6,
    bug: 'throws',
    begin: ({ a }) => a.client.order('late').remind(0),
    traffic: ({ a }) => times(1, () => a.client.order('1').work()),
  },
  {
    fault: 'the only node with a role has left, and a reminder is due',
    alerts: ['TroupeRoleMissing', 'TroupeStoredWorkStalled'],
    nodes: 2,
    minutes: 76,
    seconds: 120,
    begin: async ({ a }) => (await a.client.order('1').remind(30_000), a.leave()),
    end: ({ a }) => a.restart(),
  },
  {
    fault: 'a node has lost its peers and the store',
    alerts: ['TroupeNodeCutOff', 'TroupeNodeFenced', 'TroupeStoreUnavailable'],
    nodes: 3,
    minutes: 4,
    begin: ({ t }) => (t.network.partition(['c']), t.store.cutOff(['c'])),
    end: heal,
  },
  {
    fault: 'an entity gets more calls than it can serve',
    alerts: ['TroupeAsksTimingOut', 'TroupeCallsFailing', 'TroupeCallsSlow', 'TroupeShedding'],
    minutes: 12,
    minutesToClear: 6,
    bug: 'slow',
    traffic: ({ a }) => times(8, () => a.client.order('1', { timeout: '10s' }).work()),
  },
  {
    fault: 'a link is too slow for the replicated writes',
    alerts: ['TroupeReplicationLagging'],
    nodes: 2,
    minutes: 7,
    begin: ({ t }) => t.network.delay('300ms', ['b']),
    traffic: ({ a }) =>
      times(20, () =>
        a.data.update(log, (map) => map.put(`entry-${entries++}`, 'x'.repeat(1_000))),
      ),
    end: heal,
  },
  {
    fault: 'new replicated keys exceed keysMax',
    alerts: ['TroupeReplicatorRefusing'],
    minutes: 7,
    traffic: (simulation, isFaulty) =>
      times(60, (i) => increment(simulation, `key-${isFaulty ? i : 0}`)),
  },
  {
    fault: 'an actor keeps throwing',
    alerts: ['TroupeActorsFailing'],
    minutes: 17,
    minutesToClear: 6,
    bug: 'throws',
    traffic: ({ unbounded }) => unbounded.tell({ type: 'Work' }),
  },
  {
    fault: 'an actor does not reply',
    alerts: ['TroupeAsksTimingOut'],
    minutes: 7,
    bug: 'mute',
    traffic: ({ unbounded }) => times(1, () => request(unbounded, { type: 'Work' })),
  },
  {
    fault: 'two actors get more messages than they can handle',
    alerts: ['TroupeDeadLetters', 'TroupeMailboxBacklog'],
    minutes: 12,
    bug: 'slow',
    traffic({ bounded, unbounded }) {
      times(4, () => bounded.tell({ type: 'Work' }))
      times(10, () => unbounded.tell({ type: 'Work' }))
    },
  },
  {
    fault: 'requests wait for longer than startWithinMs',
    alerts: ['TroupeRequestsExpiring'],
    minutes: 13,
    bug: 'slow',
    traffic: ({ unbounded }) =>
      times(10, () => request(unbounded, { type: 'Work' }, { startWithinMs: 1_000 })),
  },
]

describe.skipIf(!hasPrometheus)(
  'the alert rules, evaluated by promtool on the metrics of a simulated app',
  () => {
    it.for(SCENARIOS.map((each) => [each.alerts.join(', '), each.fault, each] as const))(
      'raise the alerts %s during a fault (%s), and clear them afterward',
      async ([, , scenario]) => {
        const { alerts, minutes, minutesToClear = 3, seconds = 15, bug, traffic } = scenario
        const simulation = await simulate(scenario.nodes ?? 1)
        const { t, bugs } = simulation
        const stepSeconds = traffic ? 5 : seconds
        const registries = new WeakMap<object, Registry>()
        const recording = new Recording(seconds)
        async function record(minutes: number, isFaulty: boolean): Promise<void> {
          for (let scrapes = (minutes * 60) / seconds; scrapes > 0; scrapes--) {
            for (let passed = 0; passed < seconds; passed += stepSeconds) {
              traffic?.(simulation, isFaulty)
              await t.clock.advance(stepSeconds * 1_000)
            }
            const pages: Record<string, string> = {}
            for (const { name, system } of t.nodes.filter(({ isRunning }) => isRunning)) {
              if (!registries.has(system)) {
                registries.set(system, new Registry())
                registerActorMetrics(registries.get(system)!, system)
              }
              pages[name] = await registries.get(system)!.metrics()
            }
            recording.add(pages)
          }
        }

        await record(1, false)
        if (bug) bugs.add(bug)
        await scenario.begin?.(simulation)
        await record(minutes, true)
        recording.expectFiring(alerts)
        bugs.clear()
        await scenario.end?.(simulation)
        await record(minutesToClear, false)
        recording.expectFiring([])
        recording.expectFired(alerts)

        expect(await recording.failures()).toBeUndefined()
      },
    )
  },
)

it('every alert rule of the project template is covered by a test scenario in this file', () => {
  const simulated = SCENARIOS.flatMap(({ alerts }) => alerts)

  expect(new Set([NO_NODE, ...STORE_OUTAGE, ...FULL_HEAP, ...simulated])).toEqual(new Set(ALERTS))
})
