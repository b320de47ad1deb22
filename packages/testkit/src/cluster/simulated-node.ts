import {
  type ActorRef,
  ActorSystem,
  type ActorSystemOptions,
  Behaviors,
  type Logger,
} from '@troupe/actor'
import { internal, type LocalRef, timerTask } from '@troupe/actor/spi'
import { Cluster, type ClusterSettings } from '@troupe/cluster'
import { type Duration, durationMs } from '../duration.ts'
import { TestKitError } from '../errors.ts'
import type { TestProbe } from '../test-probe.ts'
import { rosters } from './memory-roster.ts'
import { type DiskTrouble, SimulatedDisk } from './simulated-disk.ts'
import type { Undo } from './simulated-network.ts'
import type { Machine, SimulatedPlatform } from './simulated-platform.ts'
import { messageTrace, traceLogger } from './trace.ts'
import { WALL_START_MS, WallClock } from './wall-clock.ts'
import type { World } from './world.ts'

/** What runs on simulated nodes. */
export interface SimulatedNodeOptions {
  /** Turns on the defaults of that release, as in `defineApp`: for all nodes, or for each at its start. */
  readonly defaults?:
    | ActorSystemOptions['defaults']
    | ((node: SimulatedNode) => ActorSystemOptions['defaults'])
  /** Settings of the cluster, for all nodes or for each. Default: those of production. */
  readonly settings?: Partial<ClusterSettings> | ((node: SimulatedNode) => Partial<ClusterSettings>)
  /**
   * What a node knows of the others when it starts, whose system runs already (`node.system`). Default:
   * the addresses of the first ten nodes, in order. For clusters that look each other up (`bootstrapSeeds`).
   */
  readonly seedNodes?: (node: SimulatedNode) => Promise<readonly string[]>
  /** Starts what runs on a node; called at every start, also after a crash. The node is not a member yet. */
  readonly start?: (node: SimulatedNode) => unknown
  /** Where the logs of a node go. Default: into the trace. */
  readonly logger?: (node: SimulatedNode) => Logger
  /** The wall clocks show multiples of so many milliseconds only, as some hosts do. Default 1. */
  readonly wallQuantumMs?: number
}

/** One machine of a simulated cluster. Each restart gives it a new actor system, and keeps its disk. */
export class SimulatedNode implements Machine {
  /** What the network knows it by. */
  readonly name: string
  /** `name:2551`, the same after a restart. */
  readonly address: string
  /** Stays when the node crashes. Every request takes a moment of virtual time, in which a crash may hit it. */
  readonly disk: SimulatedDisk
  /** Stays when the node crashes, and goes on meanwhile. */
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

  /** False before the start, after a crash, and after the system has ended, for whatever reason. */
  get isRunning(): boolean {
    return this.#process !== undefined
  }

  /** Whether the process runs and has a place in a cluster, if only as one that wants to join. */
  get isStarted(): boolean {
    return this.#process?.cluster !== undefined
  }

  /** How often the node was started so far. */
  get incarnation(): number {
    return this.#incarnation
  }

  /** The running system; NODE_IS_DOWN when there is none. */
  get system(): ActorSystem {
    return this.#running().system
  }

  /** The running system's place in the cluster; NODE_IS_DOWN when there is none. */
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

  /** The ref to an actor of this node as `other` knows it: what arrives when it is sent there in a message. */
  refFor<M>(other: SimulatedNode, ref: ActorRef<M>): ActorRef<M> {
    if (other === this) return ref
    const local = internal(ref) as LocalRef
    local.publish()
    const { remoting } = other.cluster
    return remoting.remoteRef(this.cluster.self, local.path, local.uid) as ActorRef<M>
  }

  /**
   * Resolves or rejects as `promise` does, which the running process has made: an ask, an update. Rejects
   * with NODE_IS_DOWN when the process ends before, as the connection of a client would break. Without it
   * such a promise never settles, for its timeout ends with the process.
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

  /** Resolves when the node can be reached and `options.start` is done; it becomes a member later. */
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
    const { defaults } = this.#options
    const system = ActorSystem.create(Behaviors.empty, SYSTEM_NAME, {
      defaults: typeof defaults === 'function' ? defaults(this) : defaults,
      platform,
      logger,
      observer,
    })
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
    const cluster = await Cluster.start(system, {
      arbiter: rosters.get(this.#world)?.arbiterOf(this.name, travel),
      // Nobody listens in a simulation; a MAC of each frame would only take time.
      disabledFeatures: ['FrameMac'],
      tolerateUnsealedFrames: true,
      ...(typeof settings === 'function' ? settings(this) : settings),
      host: this.name,
      port: PORT,
      seeds: (await seedNodes?.(this)) ?? this.#seeds,
      secret: 'the secret of simulated clusters',
    })
    process.cluster = cluster
    if (this.#process === process) await this.#options.start?.(this)
  }

  /** The process dies at once. What its disk has acknowledged stays, unless `losesDisk`. */
  crash({ losesDisk = false }: { readonly losesDisk?: boolean } = {}): void {
    if (this.isRunning) {
      this.#end(`crash ${this.name}${losesDisk ? ' with its disk' : ''}`)
      this.disk.crash(this.#world.random.fork(`crash ${this.name}`))
    }
    if (losesDisk) this.disk.clear()
  }

  /**
   * The process stands still, like one that is stopped by a debugger or collects garbage: its clock
   * goes on, but nothing else. Returns how to have it go on.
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

  /** Stops in good order: leaves the cluster, then ends. Resolves when it is down, also if it crashes first. */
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
   * From now on the node is started again when it ends by itself (downed by the others, say), as
   * whoever looks after processes would do. Not after `crash` and `stop`.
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

  /** The wall clock is fast by so many parts of a million (negative: slow); returns how to end that. */
  driftWall(partsPerMillion: number): Undo {
    this.#world.trace.note(`wall clock of ${this.name} drifts ${partsPerMillion} ppm`)
    this.wall.drift(partsPerMillion, this.#world.now)
    return () => this.wall.drift(0, this.#world.now)
  }

  /** The wall clock stands still; returns how to have it go on from what it shows. */
  freezeWall(): Undo {
    this.#world.trace.note(`wall clock of ${this.name} is frozen`)
    this.wall.freeze(true, this.#world.now)
    return () => this.wall.freeze(false, this.#world.now)
  }

  /**
   * Every turn of the dispatcher takes `turnMs` of virtual time, one after the other, like on a machine
   * that has too much to do. Ends with the process, or through what this returns.
   */
  slow(turnMs: number): Undo {
    const { platform } = this.#running()
    this.#world.trace.note(`slow ${this.name} ${turnMs} ms a turn`)
    platform.slow(turnMs)
    return () => platform.slow(0)
  }

  /** Something is wrong with the disk, until it is taken back. */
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
  /** The test wants it to end, and not to come back. */
  isStopping: boolean
  /** Who has to know when it ends. */
  readonly onEnd: Set<() => void>
}

/** A node that ends while it starts is no failure where nodes are ended on purpose. */
export function unlessEnded(error: unknown): void {
  if (!(error instanceof TestKitError && error.code === 'NODE_IS_DOWN')) throw error
}

export function addressOf(name: string): string {
  return `${name}:${PORT}`
}

const SYSTEM_NAME = 'test'
const PORT = 2551
