/** The processes of a churn simulation, and the supervisor that keeps them running as Kubernetes would. */
import { type ActorSystem, Behaviors } from 'troupe/actor'
import { Cluster, type ClusterEvent } from 'troupe/cluster'
import type { DistributedData } from 'troupe/replicator'
import type { SimulatedNode } from 'troupe/testkit/cluster'
import type { Simulation } from 'troupe/testkit/simulation'

export const SECOND = 1_000
export const MINUTE = 60 * SECOND
export const HOUR = 60 * MINUTE
export const PODS_MAX = 5
/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 30 * SECOND
/** The startup probe's limit. It exceeds the two minutes after which a start fails by itself. */
const STARTUP_MS = 150 * SECOND

/** The node that `setup` gets. Its public type omits `isReady`, which the readiness route reports. */
export interface ProbedNode {
  readonly name: string
  readonly data: DistributedData
  readonly isReady: boolean
}

/** One run of the app on a machine. Times are virtual milliseconds, which no wrong clock affects. */
export interface Process {
  /** The machine and its incarnation, such as `c#2`. */
  readonly name: string
  readonly machine: SimulatedNode
  readonly startedAt: number
  readonly whenEnded: Promise<void>
  system?: ActorSystem
  node?: ProbedNode
  uid?: string
  slot?: string | undefined
  readyAt?: number
  endedAt?: number
  /** When another member first saw this one removed from their cluster. */
  outlivedAt?: number
  /** The members that this one has seen removed. */
  readonly outlived: Set<Process>
  /** Each list of the members that this process has counted for majorities, oldest first. */
  readonly views: (readonly Process[])[]
  /** The ready members at the time when this process became ready. */
  syncedFrom: readonly Process[]
  /** When its shutdown began, or it was killed. */
  stoppingAt?: number
  wasKilled?: boolean
  /** The last time at which its store was away or flaky. */
  lostStoreAt?: number
  hadSlowClock?: boolean
  /** The latest time that a fast clock has shown this process. Its timestamps stay that far ahead. */
  sawTime: number
}

export type Signal = 'SIGTERM' | 'SIGKILL'

/** The wish that a machine runs the app. The supervisor restarts its process until the pod is deleted. */
export interface Pod {
  readonly machine: SimulatedNode
  process?: Process
}

export class Fleet {
  readonly pods: Pod[] = []
  /** Every process so far, in the order of their starts. */
  readonly processes: Process[] = []
  lacksStore: (machine: SimulatedNode) => boolean = () => false
  onReady: (process: Process) => void = () => {}
  readonly #world: Simulation
  readonly #launch: (machine: SimulatedNode) => Promise<void>
  readonly #random: ReturnType<Simulation['random']>
  /** How far each machine's clock is ahead, in milliseconds. */
  readonly #clockErrors = new Map<SimulatedNode, number>()

  /** `launch` starts the app on a machine, and rejects if the start fails. */
  constructor(world: Simulation, launch: (machine: SimulatedNode) => Promise<void>) {
    this.#world = world
    this.#launch = launch
    this.#random = world.random('fleet')
    // The kit's own supervisor would also restart the processes of deleted pods.
    for (const machine of world.nodes) machine.supervise = () => {}
  }

  get running(): Process[] {
    return this.processes.filter(({ endedAt }) => endedAt === undefined)
  }

  /** The running processes that have been ready. As behind a slow load balancer, they get writes until they end. */
  get serving(): Process[] {
    return this.running.filter(({ readyAt }) => readyAt !== undefined)
  }

  /** Whether exactly the pods run, and are ready members of one cluster. */
  get isSettled(): boolean {
    return (
      this.running.length === this.pods.length &&
      this.pods.every(({ process }) => process?.readyAt !== undefined && process.node?.isReady) &&
      this.#world.cluster.isFormed(this.pods.map(({ machine }) => machine.name))
    )
  }

  /** Creates a pod on a free machine, unless there are five pods already. */
  create(clockErrorMs?: number): Pod | undefined {
    const free = this.#world.nodes.filter(
      (machine) => !machine.isRunning && !this.pods.some((pod) => pod.machine === machine),
    )
    if (this.pods.length === PODS_MAX || free.length === 0) return undefined
    const pod = { machine: free[this.#random.below(free.length)]! }
    if (clockErrorMs !== undefined) this.setClock(pod.machine, clockErrorMs)
    this.pods.push(pod)
    void this.#supervise(pod)
    return pod
  }

  /** Deletes a pod, and resolves when its process has ended. */
  async delete(pod: Pod, signal: Signal): Promise<void> {
    this.abandon(pod)
    if (pod.process !== undefined) await this.signal(pod.process, signal)
  }

  /** Leaves a pod's process running, but no longer restarts it. */
  abandon(pod: Pod): void {
    if (this.pods.includes(pod)) this.pods.splice(this.pods.indexOf(pod), 1)
  }

  /** Sends a signal, and resolves when the process has ended. */
  async signal(process: Process, signal: Signal): Promise<void> {
    const { machine } = process
    if (process.endedAt !== undefined || !machine.isRunning) return
    process.stoppingAt ??= this.#world.clock.now
    if (signal === 'SIGKILL') {
      process.wasKilled = true
      machine.crash()
    } else {
      void machine.stop()
      this.#world.cluster.world.after(GRACE_MS, () => void this.signal(process, 'SIGKILL'))
    }
    await process.whenEnded
  }

  /** Sets a machine's clock ahead of the true time, or behind it if `errorMs` is negative. */
  setClock(machine: SimulatedNode, errorMs: number): void {
    const byMs = errorMs - (this.#clockErrors.get(machine) ?? 0)
    if (byMs === 0) return
    for (const process of this.running) this.readClock(process)
    this.#clockErrors.set(machine, errorMs)
    for (const process of this.running) this.readClock(process)
    machine.jumpWall(byMs)
  }

  /** Returns the time that a process would now stamp a write with. */
  readClock(process: Process): number {
    const shown = this.#world.clock.now + (this.#clockErrors.get(process.machine) ?? 0)
    if (shown < this.#world.clock.now) process.hadSlowClock = true
    return (process.sawTime = Math.max(process.sawTime, shown))
  }

  /** Returns the processes that `process` counts for majorities. */
  votersOf({ system }: Process): Process[] {
    return Cluster.get(system!)
      .state.members.filter(({ status }) => status === 'Up' || status === 'Leaving')
      .map(({ node }) => this.processes.find(({ uid }) => uid === node.uid)!)
  }

  /** Records which processes have no working store. Call it before a store fault ends. */
  noteStoreFaults(): void {
    for (const process of this.running) this.#noteStoreFault(process)
  }

  #noteStoreFault(process: Process): void {
    if (this.lacksStore(process.machine)) process.lostStoreAt = this.#world.clock.now
  }

  /** Probes the readiness of a process whose `setup` has been called. */
  async probe(node: ProbedNode): Promise<void> {
    const { clock, cluster } = this.#world
    const process = this.running.find(({ machine }) => machine.name === node.name)
    if (process === undefined) return
    process.node = node
    while (process.endedAt === undefined && !node.isReady)
      await clock.advance(clock.now - process.startedAt < 10 * SECOND ? 2 : 50)
    if (process.endedAt !== undefined) return
    process.syncedFrom = this.votersOf(process).filter((each) => this.serving.includes(each))
    process.readyAt = clock.now
    cluster.world.trace.note(`${node.name} is ready`)
    this.onReady(process)
  }

  /** Records the node slot that a starting process gets, and the members that it outlives. */
  async watch(machine: SimulatedNode): Promise<void> {
    const { cluster, system } = machine
    const process = this.running.find((each) => each.machine === machine)
    if (process === undefined) return
    process.uid = cluster.self.uid
    process.system = system
    system.coordinatedShutdown.addTask('before-service-unbind', 'note the stop', () => {
      process.stoppingAt ??= this.#world.clock.now
    })
    const listener = Behaviors.receive<ClusterEvent>((event) => {
      process.views.push(this.votersOf(process))
      if (event.type !== 'MemberRemoved') return Behaviors.same
      const removed = this.processes.find(({ uid }) => uid === event.member.node.uid)
      if (removed === undefined || removed === process) return Behaviors.same
      removed.outlivedAt ??= this.#world.clock.now
      process.outlived.add(removed)
      return Behaviors.same
    })
    cluster.subscribe(system.systemActorOf(listener, 'removals'))
    const slot = await cluster.slot({ timeoutMs: STARTUP_MS }).catch(() => undefined)
    if (slot === undefined) return
    process.slot = slot
    this.#world.cluster.world.trace.note(`${machine.name} has node slot ${slot}`)
  }

  async #supervise(pod: Pod): Promise<void> {
    while (this.pods.includes(pod)) {
      pod.process = this.#start(pod.machine)
      await pod.process.whenEnded
      await this.#world.clock.advance(SECOND + this.#random.below(9 * SECOND))
    }
  }

  #start(machine: SimulatedNode): Process {
    const { clock, cluster } = this.#world
    this.#launch(machine).catch((error: unknown) =>
      cluster.world.trace.note(`${machine.name} failed to start: ${String(error)}`),
    )
    const process: Process = {
      name: `${machine.name}#${machine.incarnation}`,
      machine,
      startedAt: clock.now,
      sawTime: 0,
      outlived: new Set(),
      views: [],
      syncedFrom: [],
      whenEnded: machine.whileRunning(new Promise<void>(() => {})).catch(() => {
        this.readClock(process)
        this.#noteStoreFault(process)
        process.endedAt = clock.now
        process.stoppingAt ??= clock.now
      }),
    }
    this.processes.push(process)
    this.readClock(process)
    cluster.world.after(STARTUP_MS, () => {
      if (process.readyAt === undefined) void this.signal(process, 'SIGKILL')
    })
    return process
  }
}
