import {
  type ActorRef,
  type ActorSettings,
  ActorSystem,
  type ActorSystemOptions,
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
import { ActorCell, internal, type SystemCore, SystemMessage } from '@troupe/actor/spi'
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

/** What a kit is made with; everything has a default. */
export interface ActorTestKitOptions extends ManualPlatformOptions {
  /** Turns on the defaults of that release, as in `defineApp`. */
  readonly defaults?: ActorSystemOptions['defaults']
  /** The name of the system. Default `test`. */
  readonly name?: string
  /** The world of the system, for tests of real files and sockets: `nodePlatform()`. Default: manual time. */
  readonly platform?: Platform
  /** What should differ from `defaultActorSettings`. */
  readonly settings?: Partial<ActorSettings>
  /**
   * How long probes wait for what depends on real I/O, and asks that the test awaits while the clock stands
   * still, in milliseconds of real time. Default 3000.
   */
  readonly waitMs?: number
  /** How long a shutdown may take, in milliseconds of real time. Default 10000. */
  readonly shutdownMs?: number
  /**
   * Sends every message that actors of users and probes get through the codec between nodes and back,
   * as if each lived on a node of its own. One that does not survive (`checkSerialization`) becomes a
   * dead letter (NotSerializable), and an error in the log says what is wrong with it. A function says
   * which messages: those that never leave the node, such as ones with a behavior in them, stay as
   * they are. Default false.
   */
  readonly serializeMessages?: boolean | ((message: unknown) => boolean)
}

/**
 * A real actor system for one test. Unless it was given another platform its time is manual: nothing
 * that waits happens before the test moves the clock.
 *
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
  /** What the system logged. */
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
    const platform = options.platform ?? manualPlatform(options)
    this.logs = new CapturedLogs()
    this.#check = checkOf(options.serializeMessages ?? false)
    this.system = ActorSystem.create(Behaviors.empty, options.name ?? 'test', {
      defaults: options.defaults,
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

  /** A kit with a system of its own, running. */
  static create(options: ActorTestKitOptions = {}): ActorTestKit {
    return new ActorTestKit(options)
  }

  /** The clock of the system, to be moved by hand. */
  get clock(): ManualClock {
    if (this.#clock !== undefined) return this.#clock
    throw new TestKitError(
      'NOT_OF_THIS_KIT',
      'this kit was created with a custom platform and has no manual clock; omit `platform` to control time',
    )
  }

  /** The messages that reached nobody so far, each with its reason, oldest first. */
  get deadLetters(): readonly DeadLetter[] {
    return this.#deadLetters.events
  }

  /** The messages that their receivers did not know what to do with so far. */
  get unhandled(): readonly UnhandledMessage[] {
    return this.#unhandled.events
  }

  /** Starts an actor under `/user`. */
  spawn<M>(behavior: Behavior<M>, name?: string, options?: SpawnOptions<NoInfer<M>>): ActorRef<M> {
    return this.#core.userActorOf(behavior, name, options)
  }

  /** Starts a probe for messages of type `M`, which has to be said. Its path ends in `name` and a number. */
  createProbe<M = never>(name = 'probe'): TestProbe<M> {
    return new TestProbe<M>(this.system, `${name}-${++this.#probes}`, {
      failed: this.#failed,
      ...(this.#clock === undefined ? {} : { clock: this.#clock }),
      ...(this.#waitMs === undefined ? {} : { waitMs: this.#waitMs }),
      ...(this.#check === undefined ? {} : { check: this.#check }),
    })
  }

  /** A probe that gets every message that reaches nobody from now on, or those that are lost for `reason`. */
  createDeadLetterProbe(reason?: DropReason): TestProbe<DeadLetter> {
    return this.#eventProbe('dead-letters', DeadLetterEvents, (event) =>
      reason === undefined ? true : event.reason === reason,
    )
  }

  /**
   * A probe that gets every message that is thrown away from now on although its receiver is there:
   * the dead letters without those that came too late or for nobody (ActorStopped, NoSuchActor, LateReply).
   */
  createDroppedProbe(): TestProbe<DeadLetter> {
    return this.#eventProbe('dropped', DeadLetterEvents, ({ reason }) => !TOO_LATE.has(reason))
  }

  /** A probe that gets every message that its receiver does not know what to do with from now on. */
  createUnhandledProbe(): TestProbe<UnhandledMessage> {
    return this.#eventProbe('unhandled', UnhandledMessageEvents, () => true)
  }

  #eventProbe<E>(name: string, kind: EventKind<E>, takes: (event: E) => boolean): TestProbe<E> {
    const probe = this.createProbe<E>(name)
    // Not by telling it: events are there when they are published, and never sent through a codec.
    const recorder = new Recorder<E>(name, (event) => {
      if (takes(event)) probe.record(event)
    })
    this.system.eventStream.subscribe(kind, recorder)
    return probe
  }

  /**
   * Runs `action` and expects that exactly so many lines like `expected` are logged meanwhile: until
   * everything has come to rest, on real time as long as a probe would wait. Returns what it returned.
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

  /** Resolves when nothing can happen any more without time passing (real time: when no promise can go on). */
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

/** Lost because of when they came, not because of what happened to them. */
const TOO_LATE: ReadonlySet<DropReason> = new Set(['ActorStopped', 'NoSuchActor', 'LateReply'])

const SHUTDOWN_MS = 10_000
const WAIT_MS = 3_000
const POLL_MS = 5
