import { type ActorRef, ActorSystem, Behaviors, type Logger } from '@troupe/actor'
import { internal, type LocalRef, timerTask } from '@troupe/actor/spi'
import { Cluster, type ClusterSettings } from '@troupe/cluster'
import { type Duration, durationMs } from '../duration.ts'
import { TestKitError } from '../errors.ts'
import type { TestProbe } from '../test-probe.ts'
import { type DiskTrouble, SimulatedDisk } from './simulated-disk.ts'
import type { Undo } from './simulated-network.ts'
import type { Machine, SimulatedPlatform } from './simulated-platform.ts'
import { messageTrace, traceLogger } from './trace.ts'
import { WALL_START_MS, WallClock } from './wall-clock.ts'
import { internalsOf, type World } from './world.ts'

/** The configuration of simulated nodes. */
export interface SimulatedNodeOptions {
  /** Cluster settings, shared or per node. Default: the production settings. */
  readonly settings?: Partial<ClusterSettings> | ((node: SimulatedNode) => Partial<ClusterSettings>)
  /**
   * Returns a starting node's seed addresses, to test discovery such as `bootstrapSeeds`. `node.system` is already
   * running. Default: the first ten nodes, in order.
   */
  readonly seedNodes?: (node: SimulatedNode) => Promise<readonly string[]>
  /** Sets up a node at every start and restart. The node joins concurrently, without waiting for this function. */
  readonly start?: (node: SimulatedNode) => unknown
  /** Creates a node's logger. By default, logs go into the trace. */
  readonly logger?: (node: SimulatedNode) => Logger
  /** The wall clocks' resolution in milliseconds. Default 1. */
  readonly wallQuantumMs?: number
}

/** One machine of a simulated cluster. Each restart gives it a new actor system, and keeps its disk. */
export class SimulatedNode implements Machine {
  /** The node's host name. */
  readonly name: string
  /** The address `name:2551`, unchanged by restarts. */
  readonly address: string
  /** The node's disk, which survives crashes. Requests take virtual time, so a crash can interrupt them. */
  readonly disk: SimulatedDisk
  /** The machine's wall clock, which keeps running through crashes. */
  readonly wall: WallClock
  readonly #world: World
  readonly #options: SimulatedNodeOptions
  readonly #seeds: readonly string[]
  /** The delay to the arbiter. The first node has the shortest, so it founds the cluster, as it does with seeds. */
  readonly #storeMs: number
  #incarnation = 0
  #restartMs: number | undefined
  #process: Process | undefined

  constructor(world: World, name: string, seeds: readonly string[], options: SimulatedNodeOptions) {
    this.#world = world
    this.name = name
    this.address = addressOf(name)
    this.#storeMs = 0.5 + world.messages.nodeNames.size / 1_000
    world.messages.nodeNames.set(this.address, name)
    this.disk = new SimulatedDisk(world, name)
    this.wall = new WallClock(WALL_START_MS, options.wallQuantumMs)
    this.#seeds = seeds
    this.#options = options
  }

  /** Whether the node's process has started and not yet crashed or terminated. */
  get isRunning(): boolean {
    return this.#process !== undefined
  }

  /** Whether `cluster` is available. The node may still be joining. */
  get isStarted(): boolean {
    return this.#process?.cluster !== undefined
  }

  /** How often the node was started so far. */
  get incarnation(): number {
    return this.#incarnation
  }

  /** The running actor system. Throws NODE_IS_DOWN if there is none. */
  get system(): ActorSystem {
    return this.#running().system
  }

  /** The node's `Cluster`. Throws NODE_IS_DOWN if the node is down or still starting. */
  get cluster(): Cluster {
    return this.#running().cluster ?? this.#isDown('is still starting')
  }

  #running(): Process {
    return this.#process ?? this.#isDown('is not running')
  }

  #isDown(how: string): never {
    throw new TestKitError('NODE_IS_DOWN', `node ${this.name} ${how}; node.start() starts it`)
  }

  /** Starts a probe on this node. Its expectations run virtual time. It ends when the node goes down. */
  createProbe<M>(name?: string): TestProbe<M> {
    return this.#world.messages.createProbe(this.system, name)
  }

  /** Converts a local ref into the remote ref that `other` would receive in a message. */
  refFor<M>(other: SimulatedNode, ref: ActorRef<M>): ActorRef<M> {
    if (other === this) return ref
    const local = internal(ref) as LocalRef
    local.publish()
    const { remoting } = other.cluster
    return remoting.remoteRef(this.cluster.self, local.path, local.uid) as ActorRef<M>
  }

  /**
   * Awaits a promise from this node, such as an ask, but rejects with NODE_IS_DOWN if the process ends first. Otherwise
   * the promise would never settle, because its timeout dies with the process.
   */
  whileRunning<T>(promise: Promise<T>): Promise<T> {
    const { onEnd } = this.#running()
    return new Promise((resolve, reject) => {
      const ended = (): void =>
        reject(
          new TestKitError('NODE_IS_DOWN', `node ${this.name} stopped before the reply arrived`),
        )
      onEnd.add(ended)
      void promise.then(resolve, reject).then(() => onEnd.delete(ended))
    })
  }

  /** Starts the node. Resolves once it listens and `options.start` has finished; it becomes a member later. */
  start(): Promise<void> {
    return this.#world.complete(this.#start())
  }

  /** Rejects with NODE_IS_DOWN when the process ends before it has started. */
  #start(): Promise<void> {
    return new Promise((resolve, reject) => {
      const crashed = (): void =>
        reject(new TestKitError('NODE_IS_DOWN', `node ${this.name} stopped during startup`))
      this.#launch(crashed).then(resolve, reject)
    })
  }

  async #launch(onEnd: () => void): Promise<void> {
    if (this.isRunning) {
      throw new TestKitError(
        'NODE_IS_RUNNING',
        `node ${this.name} is already running; restart() crashes it first`,
      )
    }
    this.#world.trace.note(`start ${this.name}`)
    const platform = this.#world.platformFor(this, ++this.#incarnation)
    const logger = this.#options.logger?.(this) ?? traceLogger(this.#world.trace, this.name)
    const { trace } = this.#world
    const observer = trace.isKept ? messageTrace(trace, this.name) : {}
    const system = ActorSystem.create(Behaviors.empty, SYSTEM_NAME, { platform, logger, observer })
    const process: Process = {
      platform,
      system,
      cluster: undefined,
      isStopping: false,
      onEnd: new Set([onEnd]),
    }
    this.#process = process
    process.onEnd.add(
      this.#world.messages.follow(system, this.name, () => this.#process === process),
    )
    void system.whenTerminated.then(() => {
      if (this.#process === process) this.#endedByItself(process.isStopping)
    })
    const { settings, seedNodes } = this.#options
    const travel = (): Promise<void> =>
      new Promise((resolve) => platform.timers.start(timerTask(resolve), this.#storeMs))
    // A simulated link needs no TLS, so a test may lack the variable that provides it.
    const { tls, ...given } = (typeof settings === 'function' ? settings(this) : settings) ?? {}
    const cluster = await Cluster.start(system, {
      arbiter: internalsOf(this.#world).roster?.arbiterOf(this.name, travel),
      ...given,
      ...(tls && { tls }),
      host: this.name,
      port: PORT,
      seeds: (await seedNodes?.(this)) ?? this.#seeds,
      secret: 'the secret of simulated clusters',
    })
    process.cluster = cluster
    if (this.#process === process) await this.#options.start?.(this)
  }

  /** Kills the process immediately. Acknowledged disk writes survive, unless `losesDisk` is set. */
  crash({ losesDisk = false }: { readonly losesDisk?: boolean } = {}): void {
    if (this.isRunning) {
      this.#end(`crash ${this.name}${losesDisk ? ' with its disk' : ''}`)
      this.disk.crash(this.#world.random.fork(`crash ${this.name}`))
    }
    if (losesDisk) this.disk.clear()
  }

  /**
   * Pauses the process, like a debugger or garbage collection. Its clocks keep running. Returns a function that resumes
   * it.
   */
  pause(): Undo {
    const { platform } = this.#running()
    this.#world.trace.note(`pause ${this.name}`)
    platform.pause()
    this.#world.network.nodePaused(this.name, true)
    return () => {
      if (this.#process?.platform !== platform) return
      this.#world.trace.note(`resume ${this.name}`)
      platform.resume()
      this.#world.network.nodePaused(this.name, false)
    }
  }

  /** Leaves the cluster and shuts down gracefully. Resolves once the node is down, even through a crash. */
  stop(): Promise<void> {
    const process = this.#running()
    process.isStopping = true
    this.#world.trace.note(`stop ${this.name}`)
    const ended = this.whileRunning(process.system.terminate('stopped by the test'))
    return this.#world.complete(ended.catch(unlessEnded))
  }

  /** Crashes the node if it runs, and starts it again at the same address with the same disk. */
  restart(options: { readonly losesDisk?: boolean } = {}): Promise<void> {
    this.crash(options)
    return this.start()
  }

  /**
   * Restarts the node whenever it terminates by itself, such as after being downed, but not after `crash` or `stop`.
   */
  supervise(restartAfter: Duration = '2s'): void {
    this.#restartMs = durationMs(restartAfter)
  }

  #endedByItself(isWanted: boolean): void {
    this.#end(`ended ${this.name}`)
    if (this.#restartMs === undefined || isWanted) return
    const incarnation = this.#incarnation
    this.#world.after(this.#restartMs, () => {
      if (!this.isRunning && this.#incarnation === incarnation)
        this.#world.background(this.#start().catch(unlessEnded))
    })
  }

  /** Sets this machine's wall clock forward, or back with a negative number. */
  jumpWall(byMs: number): void {
    this.#world.trace.note(`wall clock of ${this.name} jumps ${byMs} ms`)
    this.wall.jump(byMs)
  }

  /** Makes the wall clock run fast, or slow if `partsPerMillion` is negative. Returns an undo function. */
  driftWall(partsPerMillion: number): Undo {
    this.#world.trace.note(`wall clock of ${this.name} drifts ${partsPerMillion} ppm`)
    this.wall.drift(partsPerMillion, this.#world.now)
    return () => this.wall.drift(0, this.#world.now)
  }

  /** Freezes the wall clock. The returned function resumes it from the frozen time. */
  freezeWall(): Undo {
    this.#world.trace.note(`wall clock of ${this.name} is frozen`)
    this.wall.freeze(true, this.#world.now)
    return () => this.wall.freeze(false, this.#world.now)
  }

  /**
   * Simulates overload: each dispatcher turn takes `turnMs` of virtual time, sequentially. Lasts until undone or the
   * process ends.
   */
  slow(turnMs: number): Undo {
    const { platform } = this.#running()
    this.#world.trace.note(`slow ${this.name} ${turnMs} ms a turn`)
    platform.slow(turnMs)
    return () => platform.slow(0)
  }

  /** Injects a disk fault. Returns an undo function. */
  troubleDisk(trouble: DiskTrouble): Undo {
    this.#world.trace.note(`disk of ${this.name} ${JSON.stringify(trouble)}`)
    return this.disk.trouble(trouble)
  }

  #end(note: string): void {
    const process = this.#process
    this.#process = undefined
    this.#world.trace.note(note)
    process?.platform.end()
    for (const tell of process?.onEnd ?? []) tell()
    this.#world.network.nodeDied(this.name)
  }
}

interface Process {
  readonly platform: SimulatedPlatform
  readonly system: ActorSystem
  cluster: Cluster | undefined
  /** Whether the test called `stop`, which prevents an automatic restart. */
  isStopping: boolean
  /** Callbacks to run when the process ends. */
  readonly onEnd: Set<() => void>
}

/** Rethrows any error except NODE_IS_DOWN, which is expected when tests crash nodes. */
export function unlessEnded(error: unknown): void {
  if (!(error instanceof TestKitError && error.code === 'NODE_IS_DOWN')) throw error
}

export function addressOf(name: string): string {
  return `${name}:${PORT}`
}

const SYSTEM_NAME = 'test'
const PORT = 2551
