/** Draws the events of a churn simulation. Each begins at a random moment, while earlier ones are still under way. */
import type { Simulation } from 'troupe/testkit/simulation'
import type { TestStore } from '../../packages/troupe/src/test/test-store.ts'
import type { Clients } from './churn-clients.ts'
import { type Fleet, HOUR, MINUTE, type Pod, PODS_MAX, SECOND, type Signal } from './churn-fleet.ts'

/** The events, repeated by their weights. */
const EVENTS = [
  'start',
  'stop',
  'killedStart',
  'killedReplacement',
  'killedReplacement',
  'replaceAll',
  'replaceAll',
  'replaceAll',
  'rollingDeploy',
  'scaleToZero',
  'partition',
  'partition',
  'healingPartition',
  'healingPartition',
  'healingPartition',
  'storeAway',
  'storeCutOff',
] as const
/** An episode has at most one of these, so that no clock error reaches a day. */
const CLOCK_EVENTS = ['startBehind', 'startBehind', 'oneAhead', 'allAhead'] as const

type Event = (typeof EVENTS | typeof CLOCK_EVENTS)[number]

export class Orchestrator {
  readonly #world: Simulation
  readonly #fleet: Fleet
  readonly #store: TestStore
  readonly #clients: Clients
  readonly #reach: (situation: string) => void
  readonly #random: ReturnType<Simulation['random']>

  constructor(
    world: Simulation,
    fleet: Fleet,
    store: TestStore,
    clients: Clients,
    reach: (situation: string) => void,
  ) {
    this.#world = world
    this.#fleet = fleet
    this.#store = store
    this.#clients = clients
    this.#reach = reach
    this.#random = world.random('events')
  }

  /** Runs one to four events. When it resolves, every fault is healed, and at least one pod exists. */
  async runEpisode(hasWrongClocks: boolean): Promise<void> {
    const count = 1 + this.#random.below(4)
    const events: Event[] = Array.from({ length: count }, () => this.#pick(EVENTS))
    if (hasWrongClocks) events[this.#random.below(count)] = this.#pick(CLOCK_EVENTS)
    const begun: Promise<void>[] = []
    for (const event of events) {
      this.#world.cluster.world.trace.note(`event: ${event}`)
      begun.push(this[event]())
      await this.#moment()
    }
    await Promise.all(begun)
    if (this.#fleet.pods.length === 0) await this.startSome()
  }

  /** Lets minutes to days pass, with the nodes running or down. */
  async runGap(isDown: boolean): Promise<void> {
    const ms = this.#pick([7 * MINUTE, 20 * MINUTE, 3 * HOUR, 23 * HOUR, 30 * HOUR, 72 * HOUR])
    const length = ms < HOUR ? 'minutes' : ms < 24 * HOUR ? 'hours' : 'days'
    if (isDown) await this.#clients.writeDuring(this.#deleteAll())
    this.#note(`gap of ${length} with nodes ${isDown ? 'down' : 'running'}`)
    await this.#world.cluster.fastForward(ms)
    if (isDown) await this.startSome()
  }

  async startSome(count: number = 1 + this.#random.below(4)): Promise<void> {
    for (let i = 0; i < count; i++) {
      this.#fleet.create()
      if (this.#chance(2)) await this.#sleep(300)
    }
  }

  async start(): Promise<void> {
    await this.startSome(1)
  }

  async stop(): Promise<void> {
    await this.#delete(this.#somePods(1), this.#signal())
  }

  async killedStart(): Promise<void> {
    const pod = this.#fleet.create()
    await this.#moment()
    if (pod !== undefined) await this.#delete([pod], this.#signal())
  }

  /** Replaces the pods by one that is killed during its start, and then starts others. */
  async killedReplacement(): Promise<void> {
    const old = [...this.#fleet.pods]
    const pod = this.#fleet.create()
    await this.#moment()
    const deleted = this.#delete(old, this.#signal())
    if (this.#chance(2)) await this.#sleep(8 * SECOND)
    await Promise.all([deleted, pod && this.#delete([pod], 'SIGKILL')])
    await this.startSome(1 + this.#random.below(2))
  }

  /** Replaces all pods at once. Either the new ones or the old ones get their signal first. */
  async replaceAll(): Promise<void> {
    const old = [...this.#fleet.pods]
    if (old.length > 1) this.#reach('replacement of all nodes')
    if (this.#chance(2)) {
      const deleted = this.#delete(old, this.#signal())
      await this.#moment()
      await Promise.all([deleted, this.startSome(old.length)])
    } else {
      // As after `kubectl delete`, new pods start before the old processes get their signal.
      for (const pod of old) this.#fleet.abandon(pod)
      await this.startSome(Math.min(old.length, PODS_MAX - old.length))
      await this.#moment()
      await this.#delete(old, this.#signal())
      await this.startSome(old.length - this.#fleet.pods.length)
    }
  }

  async rollingDeploy(): Promise<void> {
    for (const old of this.#fleet.pods.slice()) {
      const pod = this.#fleet.create()
      await this.#until(() => pod === undefined || pod.process?.readyAt !== undefined, 50)
      await this.#delete([old], 'SIGTERM')
      if (pod === undefined) this.#fleet.create()
    }
  }

  async scaleToZero(): Promise<void> {
    await this.#deleteAll()
    await this.#moment()
    await this.startSome()
  }

  /** Cuts some pods off, possibly most of them. Half of the time they do not return, and are not replaced. */
  async partition(): Promise<void> {
    const { pods } = this.#fleet
    if (pods.length < 3) await this.startSome(3 - pods.length)
    if (this.#chance(2)) await this.#until(() => this.#fleet.isSettled, 50)
    if (pods.length < 2) return
    const cut = this.#somePods(1 + this.#random.below(pods.length - 1))
    const side = cut.map(({ machine }) => machine.name)
    const rest = this.#world.nodes.filter(({ name }) => !side.includes(name))
    const isPermanent = this.#chance(2)
    const heals = [this.#world.network.partition(side, rest)]
    if (this.#chance(2)) heals.push(this.#cutOff(side))
    this.#reach('partition')
    if (isPermanent) for (const pod of cut) this.#fleet.abandon(pod)
    await this.#sleep(25 * SECOND)
    if (isPermanent) {
      const serving = this.#fleet.serving.filter(({ machine }) => !side.includes(machine.name))
      if (serving.length > 0 && serving.length < cut.length)
        this.#reach('loss of a majority that is not replaced')
      await this.#delete(cut, 'SIGKILL')
    }
    for (const heal of heals) heal()
  }

  /**
   * Cuts some pods of a settled cluster off until they are evicted, and sometimes kills one. The links and the store
   * return in either order.
   */
  async healingPartition(): Promise<void> {
    const { pods } = this.#fleet
    if (pods.length < 3) await this.startSome(3 - pods.length)
    await this.#until(() => this.#fleet.isSettled, 50)
    if (pods.length < 2) return
    const cut = this.#somePods(1 + this.#random.below(pods.length - 1))
    const side = cut.map(({ machine }) => machine.name)
    const rest = this.#world.nodes.filter(({ name }) => !side.includes(name))
    const hasStore = this.#chance(3)
    const heals = [this.#world.network.partition(side, rest)]
    if (!hasStore) heals.splice(this.#random.below(2), 0, this.#cutOff(side))
    this.#note(`partition whose sides ${hasStore ? 'both have' : 'do not both have'} the store`)
    // A majority that has lost the store confirms writes only in its first second.
    for (let i = 0; i < 8; i++, await this.#sleep(100)) this.#clients.write()
    const { process } = cut[0]!
    if (this.#chance(4) && process !== undefined) void this.#fleet.signal(process, this.#signal())
    await this.#world.clock.advance(5 * SECOND)
    if (!hasStore && this.#chance(12)) {
      this.#note('partition that outlasts pruneAfterMs')
      await this.#clients.quietDuring(this.#world.clock.advance(5 * MINUTE))
    }
    await this.#sleep(this.#pick([15, 55]) * SECOND)
    for (const heal of heals) {
      heal()
      await this.#sleep(this.#pick([1, 1, 15, 45]) * SECOND)
    }
  }

  async storeAway(): Promise<void> {
    const share = this.#pick([1, 0.3])
    this.#note(share === 1 ? 'store away' : 'flaky store')
    this.#store.fail(share)
    await this.#sleep(12 * SECOND)
    this.#fleet.noteStoreFaults()
    this.#store.fail(0)
    this.#world.cluster.world.trace.note('store back')
  }

  async storeCutOff(): Promise<void> {
    const cut = this.#somePods(1 + this.#random.below(2))
    if (cut.length === 0) return
    const heal = this.#cutOff(cut.map(({ machine }) => machine.name))
    await this.#sleep(25 * SECOND)
    if (this.#chance(2)) await this.#delete(cut, 'SIGKILL')
    heal()
  }

  /** Starts a pod whose clock is ten minutes behind, and corrects the clock while it runs. */
  async startBehind(): Promise<void> {
    if (!this.#chance(3)) await this.#deleteAll()
    const pod = this.#fleet.create(-10 * MINUTE)
    if (pod === undefined) return
    this.#reach('start with a slow clock')
    await this.#sleep(20 * SECOND)
    this.#fleet.setClock(pod.machine, 0)
  }

  /** Sets one clock ahead. Then corrects it and replaces the pod, as the node's warning advises. */
  async oneAhead(): Promise<void> {
    const [pod] = this.#somePods(1)
    if (pod === undefined) return
    this.#reach('one fast clock')
    this.#fleet.setClock(pod.machine, this.#pick([5 * MINUTE, 2 * HOUR, 20 * HOUR]))
    await this.#sleep(6 * SECOND)
    await this.#delete([pod], this.#signal())
    await this.#correctClocks([pod.machine])
    await this.#sleep(10 * SECOND)
    this.#fleet.create()
  }

  /** Sets all clocks ahead, and corrects them across a restart. */
  async allAhead(): Promise<void> {
    const errorMs = this.#pick([5 * MINUTE, 2 * HOUR])
    this.#reach('all clocks fast')
    for (const machine of this.#world.nodes) this.#fleet.setClock(machine, errorMs)
    await this.#sleep(6 * SECOND)
    await this.#deleteAll()
    await this.#correctClocks(this.#world.nodes)
    await this.startSome()
  }

  /** Corrects clocks. A process that another event has started there meanwhile is killed, and so restarts. */
  async #correctClocks(machines: readonly Pod['machine'][]): Promise<void> {
    const running = this.#fleet.running.filter(({ machine }) => machines.includes(machine))
    for (const machine of machines) this.#fleet.setClock(machine, 0)
    await Promise.all(running.map((process) => this.#fleet.signal(process, 'SIGKILL')))
  }

  /** Waits for a random time, often only until just after a joiner has taken its node slot or become Up. */
  async #moment(): Promise<void> {
    const joiners = this.#fleet.running.filter(({ readyAt }) => readyAt === undefined)
    if (joiners.length === 0 || this.#chance(3)) {
      await this.#sleep(this.#pick([1, 20, 1_500, 6_000]))
      return
    }
    const joiner = this.#pick(joiners)
    const { machine } = joiner
    const hasStepped = this.#pick([
      () => joiner.slot !== undefined,
      () => machine.isStarted && machine.cluster.selfMember?.status === 'Up',
    ])
    await this.#until(() => joiner.endedAt !== undefined || hasStepped(), 3)
    await this.#sleep(this.#pick([1, 3, 30, 600]))
  }

  async #deleteAll(): Promise<void> {
    const signal = this.#chance(4) ? undefined : this.#signal()
    await Promise.all(
      this.#fleet.pods.slice().map((pod) => this.#delete([pod], signal ?? this.#signal())),
    )
    if (this.#fleet.running.length === 0) this.#reach('scale to zero')
  }

  /** Deletes pods, often with writes in flight. Resolves when their processes have ended. */
  async #delete(pods: readonly Pod[], signal: Signal): Promise<void> {
    if (this.#chance(2)) {
      this.#clients.write()
      await this.#sleep(6)
    }
    for (const { process } of pods) {
      if (process === undefined || process.endedAt !== undefined) continue
      if (process.readyAt !== undefined) this.#reach(`${signal} to a ready node`)
      else if (process.slot !== undefined) this.#reach(`${signal} between node slot and readiness`)
    }
    await Promise.all(pods.map((pod) => this.#fleet.delete(pod, signal)))
  }

  #cutOff(names: readonly string[]): () => void {
    const { trace } = this.#world.cluster.world
    this.#reach('nodes cut off from the store')
    trace.note(`cut off from the store: ${names.join()}`)
    const heal = this.#store.cutOff(names)
    return () => {
      trace.note(`store back for ${names.join()}`)
      this.#fleet.noteStoreFaults()
      heal()
    }
  }

  #somePods(count: number): Pod[] {
    const pods = [...this.#fleet.pods]
    while (pods.length > count) pods.splice(this.#random.below(pods.length), 1)
    return pods
  }

  /** Polls until the condition holds, for at most ten seconds. */
  async #until(condition: () => boolean, stepMs: number): Promise<void> {
    const { clock } = this.#world
    for (const end = clock.now + 10 * SECOND; clock.now < end && !condition();)
      await clock.advance(stepMs)
  }

  #note(situation: string): void {
    this.#reach(situation)
    this.#world.cluster.world.trace.note(situation)
  }

  #sleep(msMax: number): Promise<void> {
    return this.#world.clock.advance(this.#random.below(msMax))
  }

  #signal(): Signal {
    return this.#chance(3) ? 'SIGKILL' : 'SIGTERM'
  }

  #chance(oneIn: number): boolean {
    return this.#random.below(oneIn) === 0
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!
  }
}
