import type { Clock, Network, Random, TimerTask } from '@troupe/actor'
import { outsideActors, timerTask } from '@troupe/actor/spi'
import { AwaitedAsks } from '../awaited-asks.ts'
import { TestKitError } from '../errors.ts'
import { HeapTimers } from '../heap-timers.ts'
import { KeyedRandom } from '../keyed-random.ts'
import { settled } from '../real-time.ts'
import { HostGuard } from './host-guard.ts'
import { HttpRequests } from './http-requests.ts'
import { ClientSockets, type DelayRequest } from './http-sockets.ts'
import { MessageLog } from './message-log.ts'
import { claimProcess } from './process-owner.ts'
import { RealWork } from './real-work.ts'
import { SimulatedNetwork } from './simulated-network.ts'
import {
  type Machine,
  neverSettles,
  type PlatformHost,
  SimulatedPlatform,
} from './simulated-platform.ts'
import { Trace } from './trace.ts'
import { VirtualGlobals } from './virtual-process.ts'
import { WALL_START_MS } from './wall-clock.ts'

/** Calls `listener` once, when a socket has used a third of its time to reply. */
export let onStall: (world: World, listener: () => void) => void

/**
 * A small world in which whole clusters live: one virtual clock, one list of what happens next, one
 * seed. Nothing in it happens by itself; whoever waits for something runs it, step by step, and the
 * same seed gives the same steps.
 *
 * A step is a timer or a frame that is due, to which time jumps, with all the turns of actors it leads
 * to. Between steps all promises settle. So hours pass in milliseconds, and nothing is concurrent.
 */
export class World implements PlatformHost {
  /** What all chance comes from. */
  readonly seed: number
  /** Chance of the world itself; nodes draw from forks of it. */
  readonly random: Random
  /** The wires between the nodes, and their faults. */
  readonly network: SimulatedNetwork
  /** What happened, step by step. */
  readonly trace: Trace
  /** Whether the order of turns is drawn: which node runs next, and which of its actors. */
  readonly drawsTurns: boolean
  /** The messages of the app's actors. @internal */
  readonly messages: MessageLog = new MessageLog(
    () => this.#now,
    (work, timeoutMs) => this.isDoneWithin(work, timeoutMs),
  )
  /** Called by `end`, when virtual time has stopped. @internal */
  onEnd: (() => Promise<void>) | undefined
  readonly #number = ++worlds
  readonly #turnDraws: Random
  readonly #timers: HeapTimers
  /** Whose timers they are; those of the world itself have no owner. */
  readonly #owners = new Map<TimerTask, SimulatedPlatform>()
  readonly #globals: VirtualGlobals | undefined
  readonly #guard: HostGuard
  readonly #asks: AwaitedAsks
  readonly #requests = new HttpRequests()
  readonly #sockets: ClientSockets
  readonly #work: RealWork | undefined
  #now = 0
  #skippedMs = 0
  #turns: (() => void)[] = []
  #steps = 0
  /** How often a test has waited since time moved last. */
  #sleeps = 0
  #failure: { readonly error: unknown } | undefined
  /** Settles when the one who runs the world at present stops doing so. */
  #isOver = false
  #driver: Promise<unknown> | undefined

  constructor(
    seed: number,
    options: {
      readonly isTraced?: boolean
      readonly drawsTurns?: boolean
      readonly virtualGlobals?: boolean
      /** Whether a link that was cut resumes only with its next TCP retransmission. Default false: at once. */
      readonly retransmits?: boolean
      /** How long an ask may wait that nobody runs the world for, in milliseconds of real time. Default 3000. */
      readonly waitMs?: number
    } = {},
  ) {
    this.seed = seed
    this.random = new KeyedRandom(seed)
    this.drawsTurns = options.drawsTurns ?? false
    this.#turnDraws = this.random.fork('turns')
    const clock: Clock = { monotonicMs: () => this.#now, wallMs: () => this.#now }
    this.#timers = new HeapTimers(clock, (task) => this.#asks.started(task, !this.isRunning))
    this.trace = new Trace(clock, options.isTraced ?? false)
    this.network = new SimulatedNetwork(this, options.retransmits)
    this.network.log = this.messages
    const time = {
      clock: { ...clock, wallMs: () => Math.floor(WALL_START_MS + this.#now) },
      timers: this.#timers,
    }
    this.#globals =
      options.virtualGlobals === true
        ? new VirtualGlobals(
            time,
            this.random.fork('globals'),
            () =>
              this.#requests.isWaiting || this.#sockets.isServerBusy || this.#sockets.isFetching,
          )
        : undefined
    const globals = this.#globals
    this.#work = globals && new RealWork(() => globals.isOnNode, options.waitMs)
    this.#sockets = new ClientSockets((ms, happen) => this.after(ms, happen), options.waitMs)
    this.#guard = new HostGuard(
      (error) => (this.#failure ??= { error }),
      this.#globals,
      () =>
        (this.#requests.hasPending ? this.#requests.isServerBusy : this.#sockets.isFetching) ||
        this.#sockets.isServerBusy,
    )
    this.#asks = new AwaitedAsks({
      timers: this.#timers,
      moves: () => this.#steps,
      end: (ask) => ask.settle(Promise.reject(nobodyRunsIt())),
      stuck: () => globalThis.console.error(STUCK_WAIT),
      ...(options.waitMs === undefined ? {} : { waitMs: options.waitMs }),
    })
  }

  /** Virtual milliseconds since the world began. */
  get now(): number {
    return this.#now
  }

  /** Timers fired and turns run so far: a measure of how much has happened. */
  get steps(): number {
    return this.#steps
  }

  /** The part of `now` that was skipped as idle. */
  get skippedMs(): number {
    return this.#skippedMs
  }

  /** True while a caller is waiting for the world, and so running it. */
  get isRunning(): boolean {
    return this.#driver !== undefined
  }

  /** Real I/O of a node that virtual time may have run ahead of, such as "a child process". @internal */
  get unawaitedWork(): string | undefined {
    return this.#sockets.unawaited ?? this.#work?.unawaited
  }

  /** Lets `delay` hold the requests of client sockets. @internal */
  delayRequests(delay: DelayRequest): void {
    this.#sockets.delay = delay
  }

  static {
    onStall = (world, listener) => void world.#sockets.stallListeners.push(listener)
  }

  // ---- waiting ----

  /**
   * Resolves or rejects as `promise` does. The world runs meanwhile: whoever waits first runs it, all
   * others that wait are served along the way. An error when nothing can happen any more, or not
   * before the moment `until`, and the promise is still open.
   */
  async complete<T>(promise: Promise<T>, until: number = Infinity): Promise<T> {
    let isSettled = false
    const settle = (): void => void (isSettled = true)
    promise.then(settle, settle)
    while (!isSettled) {
      if (this.#isOver) return new Promise<never>(() => {})
      if (this.#driver !== undefined) await Promise.race([promise, this.#driver])
      else if (!(await this.#driveUntil(() => isSettled, until))) {
        throw new TestKitError(
          'NEVER_SETTLES',
          this.#timers.size === 0
            ? `the test is waiting, but no timer or message is pending. ${CRASHED_ASK}`
            : `the simulation reached virtualTimeMax (${until} ms) before it finished; raise that option if it needs more time. ${CRASHED_ASK}`,
        )
      }
    }
    return promise
  }

  /** Nothing happens any more: who still waits, waits for ever, and costs nothing. */
  async end(): Promise<void> {
    this.#isOver = true
    await this.#driver
    await this.onEnd?.()
  }

  /** Nobody waits for `promise`; if it fails, so does the whole run. */
  background(promise: Promise<unknown>): void {
    promise.catch((error: unknown) => (this.#failure ??= { error }))
  }

  /** Lets time pass. */
  sleep(ms: number): Promise<void> {
    if (++this.#sleeps > SLEEPS_MAX) {
      return Promise.reject(neverSettles(`a test has waited ${SLEEPS_MAX} times`))
    }
    return this.complete(new Promise<void>((resolve) => this.after(ms, resolve)))
  }

  /** Runs the world until `work` has resolved, or for `timeoutMs`. Resolves with whether it has. @internal */
  async isDoneWithin(work: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    let timer!: TimerTask
    const isDone = new Promise<boolean>((resolve, reject) => {
      this.#timers.start((timer = timerTask(() => resolve(false))), timeoutMs)
      work.then(() => resolve(true), reject)
    })
    return await this.complete(isDone).finally(() => this.#timers.cancel(timer))
  }

  /** Resolves when nothing can happen any more without time passing. */
  settle(): Promise<void> {
    return this.sleep(0)
  }

  /**
   * Moves the clock to `until`, or to the first timer that `ruleOf` does not allow to skip. Fires
   * nothing, and returns the time skipped.
   *
   * @internal
   */
  skip(until: number, ruleOf: (task: TimerTask) => TimerTask['whenSkipped']): number {
    if (this.#turns.length > 0 || this.#requests.hasPending || this.#sockets.hasPending) return 0
    const postponed: TimerTask[] = []
    let to = until
    for (const task of this.#timers.running()) {
      const rule = ruleOf(task)
      if (rule === 'Postpone') postponed.push(task)
      else if (rule !== 'FireOnce') to = Math.min(to, task.deadlineMs)
    }
    const from = this.#now
    if (to <= from) return 0
    this.#moveTo(to)
    this.#skippedMs += to - from
    for (const task of postponed) this.#timers.start(task, Math.max(0, task.deadlineMs - from))
    return to - from
  }

  // ---- what happens ----

  /** Has `happen` happen in `delayMs`. */
  after(delayMs: number, happen: () => void): void {
    this.#timers.start(timerTask(happen), delayMs)
  }

  /** For platforms. @internal */
  startTimer(task: TimerTask, delayMs: number, owner: SimulatedPlatform): void {
    this.#timers.start(task, delayMs)
    this.#owners.set(task, owner)
  }

  /** For platforms. @internal */
  cancelTimer(task: TimerTask): void {
    this.#timers.cancel(task)
    this.#owners.delete(task)
  }

  /** For platforms. @internal */
  cancelTimersOf(owner: SimulatedPlatform): void {
    for (const task of this.timersOf(owner)) this.cancelTimer(task)
  }

  /** For platforms. @internal */
  timersOf(owner: SimulatedPlatform): readonly TimerTask[] {
    return [...this.#owners].filter(([, each]) => each === owner).map(([task]) => task)
  }

  /** For platforms. @internal */
  enqueue(turn: () => void): void {
    this.#turns.push(turn)
  }

  /** For platforms. @internal */
  portOf(node: string, isUp: () => boolean): Network {
    return this.network.portOf(node, isUp)
  }

  /** Runs a turn or timer of `owner`. @internal */
  runOn(owner: SimulatedPlatform, work: () => void): void {
    if (this.#globals === undefined) work()
    else this.#globals.runOn(owner, work)
  }

  /** What one process sees of the world, from its start to its end. */
  platformFor(machine: Machine, incarnation: number): SimulatedPlatform {
    return new SimulatedPlatform(this, machine, incarnation)
  }

  // ---- running ----

  async #driveUntil(isDone: () => boolean, until: number): Promise<boolean> {
    let stopped: () => void = () => {}
    this.#driver = new Promise<void>((resolve) => (stopped = resolve))
    const release = claimProcess({
      hasVirtualGlobals: this.#globals !== undefined,
      number: this.#number,
      intercept: () => [
        this.#guard.enter(),
        ...[this.#requests, this.#sockets, this.#work].flatMap((each) => each?.intercept() ?? []),
      ],
    })
    try {
      return await outsideActors(() => this.#drive(isDone, until))
    } catch (error) {
      // What was half done cannot be finished: nobody runs this world again.
      this.#failure ??= { error }
      throw error
    } finally {
      release()
      this.#driver = undefined
      stopped()
    }
  }

  async #drive(isDone: () => boolean, until: number): Promise<boolean> {
    await this.#quiesce()
    while (!isDone() && !this.#isOver) {
      const next = this.#timers.nextDeadlineMs()
      if (next === undefined || next > until) return false
      if (next > this.#now) this.#moveTo(next)
      const task = this.#timers.takeDue(next) as TimerTask
      this.#fire(task)
      await this.#quiesce()
    }
    return true
  }

  #moveTo(now: number): void {
    this.#now = now
    this.#sleeps = 0
  }

  #fire(task: TimerTask): void {
    this.#steps++
    const owner = this.#owners.get(task)
    this.#owners.delete(task)
    if (owner === undefined) task.fire()
    else owner.due(task)
  }

  #shuffled<T>(turns: readonly T[]): readonly T[] {
    const order = [...turns]
    for (let i = order.length - 1; i > 0; i--) {
      const j = this.#turnDraws.below(i + 1)
      const swapped = order[i] as T
      order[i] = order[j] as T
      order[j] = swapped
    }
    return order
  }

  /** Runs all turns there are, and all they lead to, at the present moment. */
  async #quiesce(): Promise<void> {
    do {
      for (let turns = this.#turns; turns.length > 0; turns = this.#turns) {
        this.#turns = []
        this.#steps += turns.length
        for (const turn of this.drawsTurns ? this.#shuffled(turns) : turns) {
          this.#requests.callerRuns()
          turn()
          // One turn at a time, so that their order does not depend on which thread is faster.
          if (this.#work?.hasPending) await this.#work.finish()
        }
      }
      await settled()
      if (this.#work?.hasPending) await this.#work.finish()
      while (this.#turns.length === 0 && (this.#requests.hasPending || this.#sockets.hasPending)) {
        if (this.#requests.hasPending) {
          const resume = await this.#guard.suspendFor(this.#requests.next())
          this.#requests.callerRuns()
          resume()
        } else await this.#sockets.poll()
        await settled()
        if (this.#work?.hasPending) await this.#work.finish()
      }
      if (this.#failure !== undefined) throw this.#failure.error
    } while (this.#turns.length > 0)
  }
}

let worlds = 0

function nobodyRunsIt(): TestKitError {
  return new TestKitError(
    'NEVER_SETTLES',
    'the test awaits a reply, but the cluster is not running; use `await cluster.run(ref.ask(…))`, or with testApp `await t.run(request(ref, …))`',
  )
}

const STUCK_WAIT =
  'A call to `data` is waiting, but virtual time has stood still for seconds. If the test awaits it, use `await t.run(data.update(…))`'
const CRASHED_ASK =
  'An ask made on a node that then crashed never settles: wrap it in node.whileRunning(…)'
const SLEEPS_MAX = 200_000
