import type { ActorRef, AskOptions } from '../../refs/actor-ref.ts'
import type { ActorSystem, Extension, SystemMetrics } from '../../api/actor-system.ts'
import type { Behavior, SpawnOptions } from '../../api/behavior.ts'
import { Behaviors } from '../../api/behaviors.ts'
import { AbandonedWork } from '../cell/abandoned-work.ts'
import { ActorCell, TappedCell } from '../cell/actor-cell.ts'
import { type Kind, kindOf } from '../../api/behavior-kind.ts'
import { watch } from '../cell/death-watch.ts'
import { CoordinatedShutdown } from '../../api/coordinated-shutdown.ts'
import { DeadLetters } from '../../api/dead-letters.ts'
import { ActorError, reasonOf } from '../../base/errors.ts'
import { EventStream } from '../../api/event-stream.ts'
import { guardedLogger, type Logger } from '../../base/logger.ts'
import { BacklogMonitor } from '../mailbox/backlog-monitor.ts'
import type { Platform } from '../../platform/platform.ts'
import { CallSites } from '../ask/call-sites.ts'
import { type LocalRef, setCustomInspect, SystemMessage } from '../../refs/internal-ref.ts'
import type { PromiseRef } from '../ask/promise-ref.ts'
import type { NodeName, TargetLocation } from '../ask/target-location.ts'
import { PublishedRefs, TEMP_PATH } from './published-refs.ts'
import type { ActorSettings } from '../../api/settings.ts'
import { FailingAskMonitor } from '../../diagnostics/failing-asks.ts'
import { RateLimitedLog } from '../../diagnostics/log-limit.ts'
import { RecentFailures } from '../../diagnostics/recent-failures.ts'
import type { Observer } from '../../api/observer.ts'
import { endSystemTimers } from '../timers/system-timer.ts'
import { Dispatcher } from './dispatcher.ts'
import { printTree } from './print-tree.ts'
import { type MessageCheck, MessageTap } from './tap.ts'
import { IgnoreRef, TerminationListener } from '../../refs/temp-ref.ts'

interface Parts {
  readonly platform: Platform
  readonly logger: Logger
  readonly settings: ActorSettings
  readonly observer: Observer | undefined
  readonly messageCheck: MessageCheck | undefined
}

/**
 * The implementation of `ActorSystem`.
 *
 * A nameless root actor has two children: `user` (the guardian) and `system` (for packages). When the guardian stops,
 * the system terminates. `/system` stops last, so that the cluster and replicator outlive the application's actors.
 */
export class SystemCore implements ActorSystem<unknown> {
  readonly name: string
  readonly uid: string
  readonly platform: Platform
  readonly settings: ActorSettings
  readonly log: Logger
  /** A rate-limited log, for warnings that each actor or message could repeat. */
  readonly rateLimitedLog: RateLimitedLog
  readonly deadLetters: DeadLetters
  readonly eventStream: EventStream
  readonly coordinatedShutdown: CoordinatedShutdown
  readonly whenTerminated: Promise<void>
  readonly observer: Observer | undefined
  readonly publishedRefs: PublishedRefs<PromiseRef> = new PublishedRefs()
  readonly ignoreRef: IgnoreRef = new IgnoreRef((name, ref) => this.publishedRefs.add(name, ref))
  readonly dispatcher: Dispatcher
  /** The location of each proxy's destination, which asks to the proxy treat as their real target. */
  readonly proxyTargets: Map<ActorRef<never>, TargetLocation> = new Map()
  /** Alternative refs with uid 0, by actor path. Singletons have one. */
  readonly singletonInlets: Map<string, LocalRef> = new Map()
  actorsStopped = 0
  failures = 0
  restarts = 0
  /** The restart count of each restarted actor. The map saves a field in all other actors. */
  readonly restartsByActor: WeakMap<object, number> = new WeakMap()
  /** The type of the message that caused each actor's last restart. */
  readonly failedMessageTypes: WeakMap<object, string> = new WeakMap()
  /** The names of the app's actors that have stopped permanently after a failure. */
  readonly failedAppActors: string[] = []
  readonly recentFailures: RecentFailures = new RecentFailures()
  /** The actor whose `setup` is running. */
  cellInSetup: ActorCell | undefined = undefined
  readonly backlogMonitor: BacklogMonitor
  readonly abandonedWork: AbandonedWork = new AbandonedWork(this)
  unhandledCount = 0
  /** The unhandled message types that were already logged. */
  readonly unhandledTypes: Set<string> = new Set()
  asksTimedOut = 0
  readonly failingAsks: FailingAskMonitor
  /** Explains why the actor at `path` cannot reply, for the error of an ask that has timed out. */
  timeoutHint: ((path: string) => string | undefined) | undefined = undefined
  /** Numbers the requests that have several attempts. */
  requestCounter = 0
  readonly callSites: CallSites = new CallSites()
  /** True once no actor is left. */
  isTerminated = false
  readonly #root: ActorCell
  readonly #guardian: ActorCell
  readonly systemGuardian: ActorCell
  readonly #extensions = new Map<string, unknown>()
  #hasLoggerFailed = false
  #uidCounter = 0
  #resolveTerminated: () => void = () => {}

  constructor(guardian: Kind, name: string, parts: Parts) {
    const { platform, settings, observer, messageCheck } = parts
    const logger = guardedLogger(parts.logger, (error) => this.#onLoggerFailed(error))
    this.name = name
    this.observer = observer
    this.uid = platform.random.id()
    this.platform = platform
    this.settings = settings
    this.log = logger
    this.rateLimitedLog = new RateLimitedLog(logger, platform.clock)
    this.backlogMonitor = new BacklogMonitor(logger, platform.clock)
    this.failingAsks = new FailingAskMonitor(logger, platform.clock)
    this.eventStream = new EventStream(logger)
    this.coordinatedShutdown = new CoordinatedShutdown(
      platform,
      logger,
      settings.shutdownPhaseTimeoutMs,
    )
    this.deadLetters = new DeadLetters(
      this.eventStream,
      logger,
      platform.clock,
      settings,
      () => this.coordinatedShutdown.reason !== undefined && !this.coordinatedShutdown.isAborted,
      (message) => this.dispatcher.attempts.forget(message),
    )
    this.whenTerminated = new Promise((resolve) => (this.#resolveTerminated = resolve))
    this.dispatcher = new Dispatcher(
      this,
      platform.clock,
      platform.executor,
      settings.throughput,
      settings.turnBudgetMs,
    )
    if (observer !== undefined || messageCheck !== undefined) {
      this.dispatcher.tap = new MessageTap(this, observer, messageCheck)
    }
    this.#root = this.newCell(null, '')
    this.#root.installBehavior(kindOf(this.#rootBehavior()))
    this.systemGuardian = this.#root.spawnChild(kindOf(Behaviors.empty), 'system')
    this.#guardian = this.#root.spawnChild(guardian, 'user')
    watch(this.#root, this.#guardian, undefined, false)
    watch(this.#root, this.systemGuardian, undefined, false)
    this.coordinatedShutdown.addTask('actor-system-terminate', 'stop all actors', () =>
      this.#stopAll(),
    )
  }

  #onLoggerFailed(error: unknown): void {
    if (this.#hasLoggerFailed) return
    this.#hasLoggerFailed = true
    const text = `the logger of ${this.name} threw, so log lines are being lost: ${reasonOf(error)}`
    globalThis.process.emitWarning(text, { code: 'TROUPE_LOGGER_FAILED' })
  }

  #rootBehavior(): Behavior<unknown> {
    return Behaviors.receiveSignal((signal) => {
      if (signal.type !== 'Terminated' && signal.type !== 'ChildFailed') return Behaviors.same
      if (signal.ref.equals(this.#guardian)) {
        if (signal.type === 'ChildFailed') void this.coordinatedShutdown.fail('guardian failed')
        else void this.terminate('guardian stopped')
      }
      return Behaviors.same
    })
  }

  async #stopAll(): Promise<void> {
    await this.#stopAndWait(this.#guardian)
    await this.#stopAndWait(this.systemGuardian)
    this.#root.tellSystem(new SystemMessage('Stop'))
    this.isTerminated = true
    endSystemTimers(this)
    this.#resolveTerminated()
  }

  #stopAndWait(cell: ActorCell): Promise<void> {
    return new Promise((resolve) => {
      cell.tellSystem(new SystemMessage('Watch', new TerminationListener(resolve)))
      cell.tellSystem(new SystemMessage('Stop'))
    })
  }

  terminate(reason = 'terminate was called'): Promise<void> {
    return this.coordinatedShutdown.run(reason)
  }

  /** The dispatcher's tap, for refs that are not cells. Null without an observer or `messageCheck`. */
  get tap(): MessageTap | null {
    return this.dispatcher.tap
  }

  // ---- the guardian's ref ----

  tell(message: unknown): void {
    this.#guardian.tell(message)
  }

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return this.#guardian.ask(create, options)
  }

  equals(other: ActorRef<never>): boolean {
    return this.#guardian.equals(other)
  }

  get path(): string {
    return this.#guardian.path
  }

  /** The actor that receives messages sent to the system. */
  get guardianRef(): ActorCell {
    return this.#guardian
  }

  // ---- for other packages ----

  systemActorOf<T>(behavior: Behavior<T>, name: string, options?: SpawnOptions<T>): ActorRef<T> {
    return this.systemGuardian.spawnChild(kindOf(behavior), name, options)
  }

  /** Starts an actor under the guardian, for the test kit. Applications message their guardian instead. */
  userActorOf<T>(behavior: Behavior<T>, name?: string, options?: SpawnOptions<T>): ActorRef<T> {
    return this.#guardian.spawnChild(kindOf(behavior), name, options)
  }

  /** Returns the extension, creating it on first use. If `create` throws, the next call retries. */
  extension<T>(extension: Extension<T>): T {
    const { name } = extension
    const known = this.#extensions.get(name)
    if (known === BEING_MADE) {
      throw new ActorError(
        'EXTENSION_RECURSION',
        `the extension ${name} depends on itself; remove the circular reference from its create function`,
      )
    }
    if (this.#extensions.has(name)) return known as T
    this.#extensions.set(name, BEING_MADE)
    try {
      const made = extension.create(this)
      // If `create` registered an instance, keep it, because other code may already use it.
      if (this.#extensions.get(name) === BEING_MADE) this.#extensions.set(name, made)
      return this.#extensions.get(name) as T
    } finally {
      if (this.#extensions.get(name) === BEING_MADE) this.#extensions.delete(name)
    }
  }

  registerExtension<T>(extension: Extension<T>, instance: T): void {
    this.#extensions.set(extension.name, instance)
  }

  get metrics(): SystemMetrics {
    return {
      messagesProcessed: this.dispatcher.processedCount,
      actorsStarted: this.#uidCounter,
      actorsStopped: this.actorsStopped,
      failures: this.failures,
      restarts: this.restarts,
      asksTimedOut: this.asksTimedOut,
      unhandled: this.unhandledCount,
      mailboxHighWater: this.dispatcher.mailboxHighWater,
      deadLetters: this.deadLetters.counts,
    }
  }

  printTree(): string {
    return printTree(this.#root)
  }

  /** Creates a cell, which is a `TappedCell` if the system has a tap. */
  newCell(parent: ActorCell | null, name: string): ActorCell {
    const Cell = this.dispatcher.tap === null ? ActorCell : TappedCell
    return new Cell(this.dispatcher, parent, name, this.nextUid())
  }

  /** Returns a new, unique incarnation number for a cell. */
  nextUid(): number {
    return ++this.#uidCounter
  }

  /** Fails the pending asks whose targets are on a lost node. */
  failAsksToLostNodes(isLost: (node: NodeName) => boolean): void {
    for (const ref of this.publishedRefs.asks) ref.failIfNodeLost(isLost)
  }

  /** Returns the running actor or published ref at `path`, if any. */
  find(path: string): LocalRef | undefined {
    // Fast path, taken by every reply from another node.
    if (path.startsWith(TEMP_PATH)) return this.publishedRefs.find(path)
    const [, top, ...rest] = path.split('/')
    let cell = this.#root.child(top ?? '') as ActorCell | undefined
    for (const name of rest) cell = cell?.child(name) as ActorCell | undefined
    return cell
  }

  toString(): string {
    return `ActorSystem(${this.name})`
  }

  toJSON(): string {
    return this.toString()
  }
}

const BEING_MADE = Symbol('being made')

setCustomInspect(SystemCore)
