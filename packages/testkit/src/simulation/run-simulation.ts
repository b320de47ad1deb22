import type { Random } from '@troupe/actor'
import { isFailedAsk } from '../cluster/message-log.ts'
import type { MessageTools } from '../cluster/message-types.ts'
import type { SimulatedNetwork } from '../cluster/simulated-network.ts'
import type { SimulatedNode } from '../cluster/simulated-node.ts'
import {
  type Nodes,
  TestCluster,
  type TestClusterOptions,
  type VirtualClock,
} from '../cluster/test-cluster.ts'
import { type Duration, durationMs } from '../duration.ts'
import { KeyedRandom } from '../keyed-random.ts'
import { keepBook, type Story, StoryBook } from './story-book.ts'

/** The cluster of a simulation, and how long it may live. */
export interface SimulationOptions extends Omit<TestClusterOptions, 'seed' | 'isTraced'> {
  /** Longest virtual time one run may take. Default 30 minutes. */
  readonly virtualTimeMax?: Duration
}

/** What the body of a simulation works with. */
export interface Simulation {
  /** The nodes; all of them have formed a cluster when the body begins. */
  readonly nodes: Nodes
  /** The wires between them, and their faults. */
  readonly network: SimulatedNetwork
  /** Virtual time. */
  readonly clock: VirtualClock
  /** All of it, with what is needed more rarely. */
  readonly cluster: TestCluster
  /** Which of the worlds this is. */
  readonly seed: number
  /** Starts something on every node that runs, and on every node whenever it is started later. */
  readonly onStart: (start: (node: SimulatedNode) => unknown) => Promise<void>
  /** Chance for the test itself: independent of all draws of the nodes. */
  readonly random: (purpose: string) => Random
  /**
   * The operations of a workload that are to be carried out: all of them, and in a run that is being
   * shrunk or replayed those that matter. So draw the operations first, as data, then carry out these.
   * Operations left out must not change the others.
   */
  readonly workload: <T>(name: string, operations: readonly T[]) => readonly T[]
}

/** What the body of a simulation gets. It has more members than `Simulation`, so that objects of that type stay valid. */
export interface SimulationHarness extends Simulation, MessageTools {}

/**
 * The scenario that runs once for each seed.
 *
 * @typeParam Given - `SimulationHarness` for a scenario that uses probes or messages.
 */
export type SimulationBody<Given = Simulation> = (simulation: Given) => Promise<void>

/** How one run ended. */
export interface RunResult {
  /** Which world it was. */
  readonly seed: number
  /** Equal for two runs that took the same steps and sent the same bytes. */
  readonly traceHash: string
  /** How long the run took in virtual time. */
  readonly virtualMs: number
  /** How many timers fired and turns were run. */
  readonly steps: number
  /** What the body threw; undefined when all went well. */
  readonly error: unknown
  /** What happened, line by line; empty unless it was asked for. */
  readonly lines: readonly string[]
  /** Those of the lines that are not about frames on their way. */
  readonly events: readonly string[]
  /** What was played: faults and operations, as data. */
  readonly story: Story
  /** The operations of the story themselves, by workload. */
  readonly operations: Readonly<Record<string, readonly unknown[]>>
  /** The names of the nodes. */
  readonly nodes: readonly string[]
}

/**
 * Forms a new cluster from `seed` and runs `body`. Virtual time runs whatever the body awaits, and the run fails if that
 * can never settle. In one of eight seeds the wall clocks advance in steps of 15 ms, so that timestamps collide. With a
 * `script`, it uses those faults and operations in place of random ones.
 */
export async function runSimulation(
  seed: number,
  options: SimulationOptions,
  body: SimulationBody<SimulationHarness>,
  isTraced = false,
  script?: Story,
): Promise<RunResult> {
  const { virtualTimeMax = '30m', ...clusterOptions } = options
  const hasCoarseClocks = new KeyedRandom(seed).fork('coarse clocks').next() < COARSE_CLOCKS_CHANCE
  const wallQuantumMs = hasCoarseClocks ? COARSE_MS : 1
  const cluster = new TestCluster({ wallQuantumMs, ...clusterOptions, seed, isTraced })
  const { world } = cluster
  const book = new StoryBook(script)
  keepBook(cluster.network, book)
  const play = async (): Promise<void> => {
    await cluster.form()
    await body({
      nodes: cluster.nodes,
      network: cluster.network,
      clock: cluster.clock,
      cluster,
      seed,
      createProbe: cluster.createProbe,
      messages: cluster.messages,
      intercept: cluster.intercept,
      diagram: cluster.diagram,
      onStart: (start) => cluster.onStart(start),
      random: (purpose) => cluster.random(purpose),
      workload: (name, operations) => book.workload(name, operations),
    })
  }
  let error: unknown
  try {
    await world.complete(Promise.resolve().then(play), durationMs(virtualTimeMax))
  } catch (thrown) {
    error = thrown
    if (isFailedAsk(error)) world.messages.explain(error)
    world.trace.note(`at the end: ${cluster.describe()}`)
  }
  const [lines, events] = [world.trace.lines(), world.trace.events()]
  cluster.stop()
  // A story that has failed may have left something behind that would go on for ever.
  await world.end()
  return {
    seed,
    traceHash: world.trace.hash,
    virtualMs: world.now,
    steps: world.steps,
    error,
    lines,
    events,
    story: book.story,
    operations: book.operations,
    nodes: cluster.nodes.map(({ name }) => name),
  }
}

const COARSE_CLOCKS_CHANCE = 1 / 8
const COARSE_MS = 15
