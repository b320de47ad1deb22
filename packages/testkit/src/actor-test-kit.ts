import {
  type ActorRef,
  type ActorSettings,
  ActorSystem,
  type Behavior,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
  type DropReason,
  type EventKind,
  type Platform,
  type SpawnOptions,
  type UnhandledMessage,
  UnhandledMessageEvents,
} from '@troupe/actor'
import {
  ActorCell,
  checkKnownOptions,
  internal,
  type SystemCore,
  SystemMessage,
} from '@troupe/actor/spi'
import {
  CapturedLogs,
  checkLogs,
  isMeant,
  type LogExpectation,
  type LogRecord,
} from './captured-logs.ts'
import { TestKitError } from './errors.ts'
import { FailedActors } from './failed-actors.ts'
import { ManualClock, manualPlatform, type ManualPlatformOptions } from './manual-clock.ts'
import { isDoneWithin, pause, settled } from './real-time.ts'
import { Recorder } from './recorder.ts'
import { checkSerialization } from './serialization.ts'
import { TestProbe } from './test-probe.ts'

/** The options of `ActorTestKit.create`. */
export interface ActorTestKitOptions extends ManualPlatformOptions {
  /** The name of the system. Default `test`. */
  readonly name?: string
  /** The system's platform. Pass `nodePlatform()` to test real files and sockets. Default: manual time. */
  readonly platform?: Platform
  /** Overrides for the default settings. */
  readonly settings?: Partial<ActorSettings>
  /**
   * The real-time limit in milliseconds for probes awaiting I/O, and for asks while the clock is stopped. Default 3000.
   */
  readonly waitMs?: number
  /** How long a shutdown may take, in milliseconds of real time. Default 10000. */
  readonly shutdownMs?: number
  /**
   * Round-trips every message to user actors and probes through the network codec. A message that fails
   * `checkSerialization` becomes a `NotSerializable` dead letter, and the reason is logged. Pass a predicate to exempt
   * local-only messages, such as those containing a behavior. Default false.
   */
  readonly serializeMessages?: boolean | ((message: unknown) => boolean)
}

const OPTIONS: Readonly<Record<keyof ActorTestKitOptions, true>> = {
  name: true,
  platform: true,
  settings: true,
  waitMs: true,
  shutdownMs: true,
  serializeMessages: true,
  clock: true,
  seed: true,
  disk: true,
}

/**
 * A real actor system for one test. By default, timers fire only when the test advances its {@link ManualClock}. Check
 * replies with a {@link TestProbe}, or run one behavior synchronously with {@link BehaviorTestKit}.
 *
 * @example
 * ```ts
 * await using kit = ActorTestKit.create()
 * const probe = kit.createProbe<Balance>()
 * kit.spawn(account()).tell({ type: 'Deposit', amount: 5, replyTo: probe.ref })
 * await probe.expectMessage({ type: 'Balance', value: 5 })
 * ```
 */
export class ActorTestKit implements AsyncDisposable {
  /** The system under test; its guardian does nothing. */
  readonly system: ActorSystem
  /** The system's captured logs. */
  readonly logs: CapturedLogs
  readonly #core: SystemCore
  readonly #clock: ManualClock | undefined
  readonly #waitMs: number | undefined
  readonly #shutdownMs: number
  readonly #check: ((message: unknown) => unknown) | undefined
  readonly #deadLetters = new Recorder<DeadLetter>('dead-letters')
  readonly #failed = new FailedActors()
  readonly #unhandled = new Recorder<UnhandledMessage>('unhandled')
  #probes = 0

  private constructor(options: ActorTestKitOptions) {
    checkKnownOptions(options, OPTIONS)
    const platform = options.platform ?? manualPlatform(options)
    this.logs = new CapturedLogs()
    this.#check = checkOf(options.serializeMessages ?? false)
    this.system = ActorSystem.create(Behaviors.empty, options.name ?? 'test', {
      platform,
      logger: this.logs.logger,
      ...(this.#check === undefined ? {} : { messageCheck: this.#check }),
      ...(options.settings === undefined ? {} : { settings: options.settings }),
    })
    this.#core = this.system as SystemCore
    this.#clock = platform.clock instanceof ManualClock ? platform.clock : undefined
    this.#waitMs = options.waitMs
    this.#shutdownMs = options.shutdownMs ?? SHUTDOWN_MS
    this.#failed.watch(this.system)
    this.system.eventStream.subscribe(DeadLetterEvents, this.#deadLetters)
    this.system.eventStream.subscribe(UnhandledMessageEvents, this.#unhandled)
  }

  /** Creates a kit and starts its actor system. */
  static create(options: ActorTestKitOptions = {}): ActorTestKit {
    return new ActorTestKit(options)
  }

  /** The system's manual clock, which the test advances. */
  get clock(): ManualClock {
    if (this.#clock !== undefined) return this.#clock
    throw new TestKitError(
      'NOT_OF_THIS_KIT',
      'this kit was created with a custom platform and has no manual clock; omit `platform` to control time',
    )
  }

  /** The undeliverable messages so far, with their reasons, oldest first. */
  get deadLetters(): readonly DeadLetter[] {
    return this.#deadLetters.events
  }

  /** The messages that actors have left unhandled. */
  get unhandled(): readonly UnhandledMessage[] {
    return this.#unhandled.events
  }

  /** Starts an actor under `/user`. */
  spawn<M>(behavior: Behavior<M>, name?: string, options?: SpawnOptions<NoInfer<M>>): ActorRef<M> {
    return this.#core.userActorOf(behavior, name, options)
  }

  /** Starts a probe; specify `M` explicitly. Its path ends in `name` and a number. */
  createProbe<M = never>(name = 'probe'): TestProbe<M> {
    return new TestProbe<M>(this.system, `${name}-${++this.#probes}`, {
      failed: this.#failed,
      ...(this.#clock === undefined ? {} : { clock: this.#clock }),
      ...(this.#waitMs === undefined ? {} : { waitMs: this.#waitMs }),
      ...(this.#check === undefined ? {} : { check: this.#check }),
    })
  }

  /** Creates a probe for future dead letters, optionally only those with `reason`. */
  createDeadLetterProbe(reason?: DropReason): TestProbe<DeadLetter> {
    return this.#eventProbe('dead-letters', DeadLetterEvents, (event) =>
      reason === undefined ? true : event.reason === reason,
    )
  }

  /**
   * Creates a probe for future messages that are dropped although their recipient exists: all dead letters except
   * `ActorStopped`, `NoSuchActor` and `LateReply`.
   */
  createDroppedProbe(): TestProbe<DeadLetter> {
    return this.#eventProbe('dropped', DeadLetterEvents, ({ reason }) => !TOO_LATE.has(reason))
  }

  /** Creates a probe for future unhandled messages. */
  createUnhandledProbe(): TestProbe<UnhandledMessage> {
    return this.#eventProbe('unhandled', UnhandledMessageEvents, () => true)
  }

  #eventProbe<E>(name: string, kind: EventKind<E>, takes: (event: E) => boolean): TestProbe<E> {
    const probe = this.createProbe<E>(name)
    // Bypass the mailbox, so that events arrive synchronously and are never serialized.
    const recorder = new Recorder<E>(name, (event) => {
      if (takes(event)) probe.record(event)
    })
    this.system.eventStream.subscribe(kind, recorder)
    return probe
  }

  /**
   * Runs `action`, returns its result, and asserts the exact number of log lines matching `expected`. Waits until
   * actors are idle, then up to `waitMs` for missing lines.
   */
  async expectLogs<T>(expected: LogExpectation, action: () => T | Promise<T>): Promise<T> {
    const before = this.logs.records.length
    const logged = (): readonly LogRecord[] => this.logs.records.slice(before)
    const result = await action()
    await this.settle()
    const { occurrences = 1 } = expected
    const isEnough = (): boolean =>
      logged().filter((record) => isMeant(record, expected)).length >= occurrences
    for (let waitedMs = 0; !isEnough(); waitedMs += POLL_MS) {
      if (waitedMs >= (this.#waitMs ?? WAIT_MS)) break
      await pause(POLL_MS)
    }
    checkLogs(logged(), expected)
    return result
  }

  /** Stops an actor of this kit, wherever it is in the tree, and waits until it has stopped. */
  async stop(ref: ActorRef<never>): Promise<void> {
    const cell = internal(ref)
    if (!(cell instanceof ActorCell) || cell.system !== this.#core) {
      throw new TestKitError('NOT_OF_THIS_KIT', `${ref.path} is not an actor of this kit's system`)
    }
    cell.tellSystem(new SystemMessage('Stop'))
    await this.createProbe('stopped').expectTerminated(ref)
  }

  /** Waits until all actors are idle, without advancing time. On real time, only flushes pending microtasks. */
  settle(): Promise<void> {
    return this.#clock === undefined ? settled() : this.#clock.settle()
  }

  /**
   * Terminates the system. On manual time the clock is moved as far as the shutdown needs. Throws
   * SHUTDOWN_TIMED_OUT when something is still running after a minute of manual time, or after
   * `shutdownMs` of real time.
   */
  async shutdown(): Promise<void> {
    let isDown = false
    void this.system.whenTerminated.then(() => (isDown = true))
    const end = this.system.terminate('the test is over')
    if (this.#clock !== undefined) {
      await this.#clock.settle()
      for (let seconds = 0; !isDown && seconds < 60; seconds++) await this.#clock.advance('1s')
    }
    if (await isDoneWithin(end, this.#shutdownMs)) {
      await settled()
      if (isDown) return
    }
    throw new TestKitError(
      'SHUTDOWN_TIMED_OUT',
      `the system ${this.system.name} did not terminate; look for a shutdown task that never ends`,
    )
  }

  /** `await using kit = …` shuts the kit down at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.shutdown()
  }
}

function checkOf(
  which: boolean | ((message: unknown) => boolean),
): ((message: unknown) => unknown) | undefined {
  if (typeof which === 'boolean') return which ? checkSerialization : undefined
  return (message) => (which(message) ? checkSerialization(message) : message)
}

/** The drop reasons that mean the recipient no longer exists, or never did. */
const TOO_LATE: ReadonlySet<DropReason> = new Set(['ActorStopped', 'NoSuchActor', 'LateReply'])

const SHUTDOWN_MS = 10_000
const WAIT_MS = 3_000
const POLL_MS = 5
