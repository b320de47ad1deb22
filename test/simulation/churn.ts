/** An app with replicated keys runs on the arbiter and its node slots, while its processes come and go at random. */
import { type App, defineApp } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import type { SimulatedNode } from 'troupe/testkit/cluster'
import type { Simulation, SimulationOptions } from 'troupe/testkit/simulation'
import { clusterOptions, virtualBackend } from '../../packages/troupe/src/test/virtual-backend.ts'
import { Clients, DURABLE_KEYS, EXPIRE_AFTER_MS } from './churn-clients.ts'
import { Fleet, MINUTE, type ProbedNode, SECOND } from './churn-fleet.ts'
import { Ledger } from './churn-ledger.ts'
import { Orchestrator } from './churn-orchestrator.ts'

/** The spare machines let new pods start while old ones still leave. */
export const CHURN: SimulationOptions = {
  ...clusterOptions({ nodes: 8, arbiter: true }),
  virtualTimeMax: '30d',
}

const EPISODES = 5
/** The warning of a node that discards stored writes from a fast clock. */
const DISCARD_WARNING = /discarded.*ahead/
/** A run that checks less than this fails, because it has shown nothing. */
const CHECKED_MIN = { 'confirmed at majority': 20, 'ready check': 3, 'settled check': EPISODES }

/** Runs one seed, and adds to `reached` how often each situation occurred. */
export async function churn(world: Simulation, reached: Map<string, number>): Promise<void> {
  const { cluster, clock } = world
  const random = world.random('episodes')
  const reach = (situation: string) =>
    void reached.set(situation, (reached.get(situation) ?? 0) + 1)
  const before = new Map(reached)

  // The simulator has started every machine without an app.
  await Promise.all(world.nodes.map((machine) => machine.stop()))
  const app = defineApp({
    name: 'churn',
    durableKeys: DURABLE_KEYS,
    settings: { replicator: { expireAfterMs: EXPIRE_AFTER_MS } },
    setup: (node) => void fleet.probe(node as unknown as ProbedNode),
  }) as unknown as App
  const fleet: Fleet = new Fleet(world, (machine) =>
    machines[world.nodes.indexOf(machine)]!.replace({ app }),
  )
  const ledger = new Ledger(world, fleet, reach)
  fleet.onReady = (process) => ledger.checkReady(process)
  await world.onStart((machine) => {
    void fleet.watch(machine)
    onWarning(machine, DISCARD_WARNING, () => ledger.discardWasLogged())
  })
  const { machines, store } = await virtualBackend(app, cluster, memoryStore(), {})
  fleet.lacksStore = ({ name }) => store.failingShare > 0 || store.isCutOff(name)
  const clients = new Clients(world, fleet, ledger)
  if (clients.hasOnlyCarts) reach('only carts')
  const orchestrator = new Orchestrator(world, fleet, store, clients, reach)
  if (random.below(2) === 0)
    world.network.delay({ minMs: random.below(20), meanExtraMs: 1 + random.below(3) })

  async function isSettledWithin(ms: number): Promise<boolean> {
    for (const end = clock.now + ms; clock.now < end && !fleet.isSettled;) await clock.advance(100)
    return fleet.isSettled
  }

  /** A cold start may wait while stored writes are over a minute ahead. Skips that time with the pods deleted. */
  async function awaitStoredWrites(): Promise<void> {
    const sawTime = Math.max(...fleet.processes.map((process) => fleet.readClock(process)))
    if (fleet.serving.length > 0 || sawTime <= clock.now + MINUTE) return
    reach('cold start that waits for writes from the future')
    const pods = [...fleet.pods]
    await Promise.all(pods.map((pod) => fleet.delete(pod, 'SIGKILL')))
    // The pods return a little early, so that they also see the wait end.
    await cluster.fastForward(Math.max(0, sawTime - clock.now - MINUTE - 20 * SECOND))
    await orchestrator.startSome(pods.length)
  }

  async function settle(): Promise<void> {
    await clients.writeDuring(isSettledWithin(20 * SECOND).then(() => clock.advance('2s')))
    if (!(await isSettledWithin(20 * SECOND))) await awaitStoredWrites()
    // An eviction can follow its fault by some seconds, so the cluster must also stay settled.
    for (const end = clock.now + 6 * MINUTE; clock.now < end;) {
      if (!(await isSettledWithin(end - clock.now))) break
      const starts = fleet.processes.length
      await clock.advance('15s')
      if (fleet.isSettled && fleet.processes.length === starts) return ledger.checkSettled()
    }
    throw new Error(`the cluster has not settled; ${fleet.serving.length} nodes have been ready`)
  }

  async function run(): Promise<void> {
    await orchestrator.startSome()
    await settle()
    for (let episode = 0; episode < EPISODES; episode++) {
      await clients.writeDuring(clock.advance('2s'))
      await clients.writeDuring(orchestrator.runEpisode(random.below(4) === 0))
      if (random.below(3) === 0) {
        const isDown = random.below(2) === 0
        // The nodes may also go down before they have recovered from the episode.
        if (!isDown || random.below(2) === 0) await settle()
        await orchestrator.runGap(isDown)
      }
      await settle()
    }
  }

  try {
    await Promise.race([ledger.whenViolated, run()])
  } finally {
    fleet.pods.length = 0
  }
  for (const [situation, least] of Object.entries(CHECKED_MIN)) {
    const count = (reached.get(situation) ?? 0) - (before.get(situation) ?? 0)
    if (count < least) throw new Error(`only ${count} times: ${situation}`)
  }
}

/** Calls `listener` for each matching warning of a machine's current process. */
function onWarning({ system }: SimulatedNode, phrase: RegExp, listener: () => void): void {
  const { log } = system
  const warn = log.warn.bind(log)
  log.warn = (fields, message) => {
    if (phrase.test(message)) listener()
    warn(fields, message)
  }
}
