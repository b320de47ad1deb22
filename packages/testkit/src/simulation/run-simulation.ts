import type { Random } from '@troupe/actor'
import type { FilterUse } from '../cluster/filter-coverage.ts'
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

/** A simulation's cluster options and time limit. */
export interface SimulationOptions extends Omit<TestClusterOptions, 'seed' | 'isTraced'> {
  /** Longest virtual time one run may take. Default 30 minutes. */
  readonly virtualTimeMax?: Duration
}

/** The context passed to a simulation's body. */
export interface Simulation extends MessageTools {
  /** The nodes; all of them have formed a cluster when the body begins. */
  readonly nodes: Nodes
  /** The simulated network, for injecting faults. */
  readonly network: SimulatedNetwork
  /** The virtual clock. */
  readonly clock: VirtualClock
  /** The underlying cluster, for less common operations. */
  readonly cluster: TestCluster
  /** This run's random seed. */
  readonly seed: number
  /** Calls `start` on every running node, and at every later node start. */
  readonly onStart: (start: (node: SimulatedNode) => unknown) => Promise<void>
  /** Returns a seeded random generator, independent of the nodes' generators. */
  readonly random: (purpose: string) => Random
  /**
   * Returns the operations to execute: normally all, but a subset when shrinking or replaying. Generate them as data
   * first, then execute the result. Omitting an operation must not change the others.
   */
  readonly workload: <T>(name: string, operations: readonly T[]) => readonly T[]
}

/** The scenario that runs once for each seed. */
export type SimulationBody = (simulation: Simulation) => Promise<void>

/** How one run ended. */
export interface RunResult {
  /** The run's random seed. */
  readonly seed: number
  /** A hash that is equal for runs with identical steps and traffic. */
  readonly traceHash: string
  /** How long the run took in virtual time. */
  readonly virtualMs: number
  /** How many timers fired and turns were run. */
  readonly steps: number
  /** The run's error, or undefined on success. */
  readonly error: unknown
  /** The trace lines; empty unless `isTraced`. */
  readonly lines: readonly string[]
  /** The trace lines, excluding network frames. */
  readonly events: readonly string[]
  /** The run's faults and operations, as replayable data. */
  readonly story: Story
  /** The executed operations, by workload name. */
  readonly operations: Readonly<Record<string, readonly unknown[]>>
  /** The names of the nodes. */
  readonly nodes: readonly string[]
  /** The filters of `intercept`, which may match in another run. @internal */
  readonly filters: readonly FilterUse[]
}

/**
 * Forms a new cluster from `seed` and runs `body`. Virtual time advances while the body waits, and the run fails if it
 * can never finish. One seed in eight uses 15 ms wall clock steps, so that timestamps collide. A `script` replaces the
 * random faults and operations.
 */
export async function runSimulation(
  seed: number,
  options: SimulationOptions,
  body: SimulationBody,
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
  const filters = world.messages.endTest()
  cluster.stop()
  // A failed scenario may have left endless background work.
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
    filters,
  }
}

const COARSE_CLOCKS_CHANCE = 1 / 8
const COARSE_MS = 15
