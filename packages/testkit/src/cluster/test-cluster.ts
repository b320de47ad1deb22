import type { Random } from '@troupe/actor'
import { checkKnownOptions, reasonOf } from '@troupe/actor/spi'
import { types } from 'node:util'
import { type Duration, durationMs } from '../duration.ts'
import { TestKitError } from '../errors.ts'
import { hasArbiterByDefault } from './default-arbiter.ts'
import { MemoryRoster } from './memory-roster.ts'
import type { MessageTools } from './message-types.ts'
import { setupOf, type SimulatedNetwork } from './simulated-network.ts'
import { addressOf, SimulatedNode, type SimulatedNodeOptions } from './simulated-node.ts'
import { internalsOf, World } from './world.ts'
import { FastForward } from './fast-forward.ts'
import { FilterCoverage } from './filter-coverage.ts'

/** The options of a `TestCluster`. */
export interface TestClusterOptions extends SimulatedNodeOptions {
  /** The node count or names. Default 3: `a`, `b`, `c`. Seed nodes follow this order. */
  readonly nodes?: number | readonly string[]
  /** The random seed, which determines the run. Default 1. */
  readonly seed?: number
  /**
   * Lets an in-memory store decide membership, instead of seed nodes and downing. After a partition, a link stays
   * silent until its next TCP retransmission. A function decides per random seed. Default true, unless
   * `seedNodes` or `settings` choose another way to join or fail over.
   */
  readonly arbiter?: boolean | ((seed: number) => boolean) | undefined
  /**
   * Runs ready actors in random order instead of FIFO. Each actor still receives its messages in order. Default false.
   */
  readonly drawsTurns?: boolean
  /**
   * Staggers node starts randomly over this duration, so that their periodic timers are not synchronized. Default 0.
   */
  readonly startWithin?: Duration
  /** Keep every line of the trace, not only its hash. */
  readonly isTraced?: boolean
  /**
   * Makes `Date`, `performance.now`, `Math.random`, `randomUUID`, `getRandomValues`, timers (including `node:timers`)
   * and `AbortSignal.timeout` follow virtual time and the seed while the cluster runs. Virtual time also waits for
   * other threads, as in `scrypt` and `readFile`. Default false: the global clocks, timers and random functions throw
   * REAL_WORLD_IN_SIMULATION.
   */
  readonly virtualGlobals?: boolean
}

/** The names of the options that a simulation shares with a `TestCluster`. */
export const CLUSTER_OPTIONS: Readonly<
  Record<Exclude<keyof TestClusterOptions, 'seed' | 'isTraced'>, true>
> = {
  nodes: true,
  arbiter: true,
  drawsTurns: true,
  startWithin: true,
  virtualGlobals: true,
  settings: true,
  seedNodes: true,
  start: true,
  logger: true,
  wallQuantumMs: true,
}

/** The test's control over virtual time. */
export interface VirtualClock {
  /** Virtual milliseconds since the simulation began. */
  readonly now: number
  /** Advances time by milliseconds, or a duration such as `'10s'`. */
  advance(duration: Duration): Promise<void>
  /** Runs time until `condition()` is true. After `timeout` (default 60 s) it fails, and names failed actors and the last messages. */
  until(condition: () => boolean, timeout?: Duration, what?: string): Promise<void>
  /** Runs all pending work without advancing time. */
  settle(): Promise<void>
}

/**
 * Runs a cluster of {@link SimulatedNode}s in the test's process, on virtual time and a {@link SimulatedNetwork} that
 * carries the real frames. The same seed gives the same run.
 *
 * Time moves only while the test awaits the cluster's clock, a probe or `intercept`. Pass any other promise, such as an
 * ask, to {@link TestCluster.run}.
 *
 * @example
 * ```ts
 * await using cluster = await TestCluster.start({ nodes: 3 })
 * cluster.nodes[2].crash()
 * await cluster.clock.until(() => cluster.isFormed(['a', 'b']))
 * ```
 */
export class TestCluster implements MessageTools, AsyncDisposable {
  /** All nodes, including stopped ones, in the configured order. */
  readonly nodes: Nodes
  /** The simulation that runs the nodes. */
  readonly world: World
  /** The virtual clock that drives all nodes. */
  readonly clock: VirtualClock
  /** Starts a probe on the first running node. Its expectations run virtual time. */
  readonly createProbe: MessageTools['createProbe']
  /** Returns the messages that actors have received, oldest first. */
  readonly messages: MessageTools['messages']
  /** Holds the next matching message before its mailbox. Awaiting the result advances virtual time. */
  readonly intercept: MessageTools['intercept']
  /** Renders the latest messages as a Mermaid sequence diagram. */
  readonly diagram: MessageTools['diagram']
  readonly #starts: ((node: SimulatedNode) => unknown)[] = []
  readonly #startWithinMs: number
  readonly #fastForward: FastForward

  /** Creates the nodes without starting them, unlike `TestCluster.start`. */
  constructor(options: TestClusterOptions = {}) {
    checkKnownOptions(options, { ...CLUSTER_OPTIONS, seed: true, isTraced: true })
    const names = namesOf(options.nodes ?? 3)
    const seed = options.seed ?? 1
    const world = new World(seed, {
      isTraced: options.isTraced ?? false,
      drawsTurns: options.drawsTurns ?? false,
      virtualGlobals: options.virtualGlobals ?? false,
    })
    const seeds: string[] = []
    this.world = world
    this.#startWithinMs = durationMs(options.startWithin ?? 0)
    if (options.start !== undefined) this.#starts.push(options.start)
    const start = (node: SimulatedNode): Promise<void> => this.#startOn(node)
    this.nodes = names.map(
      (name) => new SimulatedNode(world, name, seeds, { ...options, start }),
    ) as unknown as Nodes
    const { arbiter = hasArbiterByDefault(this.nodes, options) } = options
    if (typeof arbiter === 'function' ? arbiter(seed) : arbiter === true) {
      internalsOf(world).roster = new MemoryRoster()
      setupOf(world.network).retransmits = true
    } else seeds.push(...names.slice(0, SEEDS_MAX).map(addressOf))
    const tools = world.messages.tools(
      () => (this.nodes.find(({ isRunning }) => isRunning) ?? this.nodes[0]).system,
    )
    this.createProbe = tools.createProbe
    this.messages = tools.messages
    this.intercept = tools.intercept
    this.diagram = tools.diagram
    this.#fastForward = new FastForward(world, this.nodes)
    this.clock = {
      get now() {
        return world.now
      },
      advance: (duration) => world.sleep(durationMs(duration)),
      settle: () => world.settle(),
      until: (condition, timeout = '60s', what = String(condition)) =>
        this.#until(condition, timeout, what),
    }
  }

  /** Starts all nodes, and waits until all see each other as Up. */
  static async start(options: TestClusterOptions = {}): Promise<TestCluster> {
    const cluster = new TestCluster(options)
    await cluster.form()
    return cluster
  }

  /** Starts any stopped nodes, and waits until all see each other as Up. */
  async form(timeout: Duration = '60s'): Promise<void> {
    const moments = this.random('starts')
    const start = async (node: SimulatedNode): Promise<void> => {
      if (this.#startWithinMs > 0) await this.world.sleep(moments.below(this.#startWithinMs))
      if (!node.isRunning) await node.start()
    }
    await Promise.all(this.nodes.filter(({ isRunning }) => !isRunning).map(start))
    await this.clock.until(() => this.isFormed(), timeout, 'a cluster of all nodes')
  }

  /** Calls `start` on every running node, and at every later node start, like the `start` option. */
  async onStart(start: (node: SimulatedNode) => unknown): Promise<void> {
    this.#starts.push(start)
    const running = this.nodes.filter(({ isStarted }) => isStarted)
    await this.run(Promise.all(running.map(async (node) => start(node))))
  }

  async #startOn(node: SimulatedNode): Promise<void> {
    for (const start of this.#starts) await start(node)
  }

  /** The simulated network, for injecting faults. */
  get network(): SimulatedNetwork {
    return this.world.network
  }

  /** Runs the cluster until an ask, update or other promise has settled. A failed ask names failed actors and the last messages. */
  run<T>(promise: Promise<T>): Promise<T> {
    this.world.messages.explainAsk(promise)
    return this.world.complete(promise)
  }

  /**
   * Advances time like `clock.advance`, but skips heartbeats and gossip while the cluster is idle, so
   * days pass quickly. Timers of actors and entities fire on time, and all clocks advance by `duration`.
   *
   * Nothing is skipped while an ask or async handler is pending, during a fault, or for a minute after
   * a fault or membership change. Key expiry and the restart of a remembered entity
   * can happen later than with `advance`. It ends early once `isDone` returns true.
   */
  fastForward(duration: Duration, isDone?: () => boolean): Promise<void> {
    const ms = durationMs(duration)
    return this.world.complete(Promise.resolve().then(() => this.#fastForward.advance(ms, isDone)))
  }

  /** Returns a seeded random generator for the test, independent of the nodes' generators. */
  random(purpose: string): Random {
    return this.world.random.fork(`test ${purpose}`)
  }

  /** Returns whether all nodes, or those named, are running and see only each other, Up and reachable. */
  isFormed(names?: readonly string[]): boolean {
    for (const name of names ?? []) this.world.messages.checkNode(name)
    const nodes = this.nodes.filter(({ name }) => names?.includes(name) ?? true)
    return nodes.every((node) => {
      if (!node.isRunning || !node.isStarted) return false
      const { members, unreachable } = node.cluster.state
      return (
        unreachable.length === 0 &&
        members.length === nodes.length &&
        members.every(({ status }) => status === 'Up')
      )
    })
  }

  /** Summarizes each node's membership view in one line, for failure messages. */
  describe(): string {
    const shown = this.nodes.slice(0, SHOWN_MAX).map(describe)
    const more = this.nodes.length - shown.length
    return [...shown, ...(more > 0 ? [`and ${more} more nodes`] : [])].join('; ')
  }

  async #until(condition: () => unknown, timeout: Duration, what: string): Promise<void> {
    const start = this.world.now
    const deadline = start + durationMs(timeout)
    await this.world.settle()
    for (;;) {
      let holds = condition()
      if (types.isPromise(holds))
        holds =
          (await internalsOf(this.world).isDoneWithin(
            holds,
            Math.max(deadline - this.world.now, 0),
          )) && (await holds)
      if (holds) return
      if (this.world.now >= deadline) {
        const error = new TestKitError(
          'EXPECTATION_FAILED',
          `not within ${String(timeout)} of virtual time: ${what} (${this.describe()})`,
        )
        this.world.messages.explain(error)
        throw error
      }
      // Poll less often as the wait grows, since precision then matters less.
      const poll = Math.min(Math.max((this.world.now - start) / 50, POLL_MS_MIN), POLL_MS_MAX)
      await this.world.sleep(Math.min(poll, deadline - this.world.now))
    }
  }

  /** Crashes all nodes immediately. Then throws if an `intercept` has matched no message. */
  stop(): void {
    const filters = this.world.messages.endTest()
    for (const node of this.nodes) node.crash()
    internalsOf(this.world).sockets.hangUpOnMocks()
    const failure = new FilterCoverage().add(filters).failure('this test')
    if (failure !== undefined) throw failure
  }

  /** `await using cluster = …` stops the cluster at the end of the block. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.stop()
    } catch (error) {
      // If the block has failed too, a SuppressedError hides this message.
      globalThis.console.error(`The test cluster failed when it stopped: ${reasonOf(error)}`)
      throw error
    }
  }
}

/** A cluster's nodes, typed so that destructuring the first five needs no undefined check. */
export type Nodes = readonly SimulatedNode[] &
  readonly [SimulatedNode, SimulatedNode, SimulatedNode, SimulatedNode, SimulatedNode]

function describe(node: SimulatedNode): string {
  if (!node.isRunning) return `${node.name} is down`
  if (!node.isStarted) return `${node.name} is starting`
  const { members, unreachable } = node.cluster.state
  if (members.length > SHOWN_MAX) {
    const up = members.filter(({ status }) => status === 'Up')
    return `${node.name} sees ${members.length} members, ${up.length} Up, ${unreachable.length} unreachable`
  }
  const away = new Set(unreachable.map((member) => member.node.uid))
  const seen = members.map(
    (member) =>
      `${member.node.address} ${member.status}${away.has(member.node.uid) ? ' unreachable' : ''}`,
  )
  return `${node.name} sees ${seen.join(', ') || 'nobody'}`
}

function namesOf(nodes: number | readonly string[]): readonly string[] {
  if (typeof nodes !== 'number') return nodes
  return Array.from({ length: nodes }, (_, i) => (i < 26 ? String.fromCharCode(97 + i) : `n${i}`))
}

/** Limits the seed nodes, as in production. Otherwise join requests would swamp a large cluster. */
const SEEDS_MAX = 10
/** The most nodes, and members per node, listed in failure messages. */
const SHOWN_MAX = 10
const POLL_MS_MIN = 10
const POLL_MS_MAX = 100
