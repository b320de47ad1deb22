import type { Random } from '@troupe/actor'
import { types } from 'node:util'
import { type Duration, durationMs } from '../duration.ts'
import { TestKitError } from '../errors.ts'
import { hasArbiterByDefault } from './default-arbiter.ts'
import { MemoryRoster, rosters } from './memory-roster.ts'
import type { MessageTools } from './message-types.ts'
import type { SimulatedNetwork } from './simulated-network.ts'
import { addressOf, SimulatedNode, type SimulatedNodeOptions } from './simulated-node.ts'
import { World } from './world.ts'
import { FastForward } from './fast-forward.ts'

/** How many nodes, and what runs on them. */
export interface TestClusterOptions extends SimulatedNodeOptions {
  /** How many nodes, or their names. Default 3: `a`, `b`, `c`. The first is the first seed. */
  readonly nodes?: number | readonly string[]
  /** The same seed gives the same run. Default 1. */
  readonly seed?: number
  /**
   * A store in memory is the arbiter, in place of seeds and downing. After a partition, a link stays silent until its
   * next TCP retransmission. A function decides for each seed. With `defaults` it is on, unless `seedNodes` or
   * `settings` choose another way to join or fail over.
   */
  readonly arbiter?: boolean | ((seed: number) => boolean) | undefined
  /**
   * Draw which actor has the next turn, of all that have work, instead of the one that has waited
   * longest. Each actor still gets its messages in order. Default false.
   */
  readonly drawsTurns?: boolean
  /**
   * Start the nodes within this time, each at a moment drawn from the seed, so that what they do every
   * second is not done in step. Default 0: all at once.
   */
  readonly startWithin?: Duration
  /** Keep every line of the trace, not only its hash. */
  readonly isTraced?: boolean
  /**
   * While the cluster runs, `Date`, `performance.now`, `Math.random`, `randomUUID`, `getRandomValues`,
   * timers, also those of `node:timers`, and `AbortSignal.timeout` follow virtual time
   * and the seed, and virtual time waits for work on other threads, such as `scrypt` and `readFile`.
   * Default false: the globals among them throw REAL_WORLD_IN_SIMULATION.
   */
  readonly virtualGlobals?: boolean
}

/** Virtual time, for the code of a test. */
export interface VirtualClock {
  /** Virtual milliseconds since the world began. */
  readonly now: number
  /** Lets time pass: milliseconds, or `'250ms'`, `'10s'`, `'5m'`. */
  advance(duration: Duration): Promise<void>
  /** Runs time until `condition()` is true. After `timeout` (default 60 s) it fails, and names failed actors and the last messages. */
  until(
    condition: () => boolean | Promise<boolean>,
    timeout?: Duration,
    what?: string,
  ): Promise<void>
  /** Resolves when nothing can happen any more without time passing. */
  settle(): Promise<void>
}

/**
 * Runs a cluster in the test's process, on virtual time and a simulated network that carries the real frames. The same
 * seed gives the same run.
 *
 * Time moves only while the test awaits the cluster's clock, a probe or `intercept`. Pass any other promise to `run`:
 * `await cluster.run(ref.ask(...))`.
 */
export class TestCluster implements MessageTools, AsyncDisposable {
  /** The nodes, in the order of their names as given; those that are down too. */
  readonly nodes: Nodes
  /** What the nodes live in. */
  readonly world: World
  /** Virtual time: the only one there is for the nodes. */
  readonly clock: VirtualClock
  /** Starts a probe on the first running node. Its expectations run virtual time. */
  readonly createProbe: MessageTools['createProbe']
  /** What the actors have received, oldest first. */
  readonly messages: MessageTools['messages']
  /** Stops the next matching message in front of its mailbox. Awaiting the result runs virtual time. */
  readonly intercept: MessageTools['intercept']
  /** The latest messages as a Mermaid sequence diagram. */
  readonly diagram: MessageTools['diagram']
  readonly #starts: ((node: SimulatedNode) => unknown)[] = []
  readonly #startWithinMs: number
  readonly #fastForward: FastForward

  /** Nodes that were not started yet; `TestCluster.start` makes a cluster of them. */
  constructor(options: TestClusterOptions = {}) {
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
      rosters.set(world, new MemoryRoster())
      world.network.retransmits = true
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

  /** Starts all nodes and waits until every one is Up in the eyes of all. */
  static async start(options: TestClusterOptions = {}): Promise<TestCluster> {
    const cluster = new TestCluster(options)
    await cluster.form()
    return cluster
  }

  /** Starts the nodes that are not running, and waits until every one is Up in the eyes of all. */
  async form(timeout: Duration = '60s'): Promise<void> {
    const moments = this.random('starts')
    const start = async (node: SimulatedNode): Promise<void> => {
      if (this.#startWithinMs > 0) await this.world.sleep(moments.below(this.#startWithinMs))
      if (!node.isRunning) await node.start()
    }
    await Promise.all(this.nodes.filter(({ isRunning }) => !isRunning).map(start))
    await this.clock.until(() => this.isFormed(), timeout, 'a cluster of all nodes')
  }

  /**
   * Starts something on every node that runs, and on every node whenever it is started from now on.
   * Like the option `start`, for what a test keeps track of itself.
   */
  async onStart(start: (node: SimulatedNode) => unknown): Promise<void> {
    this.#starts.push(start)
    const running = this.nodes.filter(({ isStarted }) => isStarted)
    await this.run(Promise.all(running.map(async (node) => start(node))))
  }

  async #startOn(node: SimulatedNode): Promise<void> {
    for (const start of this.#starts) await start(node)
  }

  /** The wires between the nodes, and their faults. */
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

  /** Chance for the test itself: independent of all draws of the nodes, the same for the same seed. */
  random(purpose: string): Random {
    return this.world.random.fork(`test ${purpose}`)
  }

  /** Whether all nodes, or those named, run, see each other Up and reachable, and nobody else. */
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

  /** One line that says who sees whom, for failure messages. */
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
          (await this.world.isDoneWithin(holds, Math.max(deadline - this.world.now, 0))) &&
          (await holds)
      if (holds) return
      if (this.world.now >= deadline) {
        const error = new TestKitError(
          'EXPECTATION_FAILED',
          `not within ${timeout} of virtual time: ${what} (${this.describe()})`,
        )
        this.world.messages.explain(error)
        throw error
      }
      // The longer it takes, the less it matters when exactly it came true.
      const poll = Math.min(Math.max((this.world.now - start) / 50, POLL_MS_MIN), POLL_MS_MAX)
      await this.world.sleep(Math.min(poll, deadline - this.world.now))
    }
  }

  /** Ends all nodes at once. */
  stop(): void {
    this.world.messages.endTest()
    for (const node of this.nodes) node.crash()
  }

  /** `await using cluster = …` stops the cluster at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    this.stop()
    return Promise.resolve()
  }
}

/** The nodes of a cluster; typed so that taking the first few apart needs no check. */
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

/** As in production: with a thousand nodes that all ask each other whether there is a cluster, little else happens. */
const SEEDS_MAX = 10
/** Of nodes, and of the members that each sees, in failure messages. */
const SHOWN_MAX = 10
const POLL_MS_MIN = 10
const POLL_MS_MAX = 100
