import type { ActorRef, ActorSystem, Behavior, PreRestart, Signal } from '@troupe/actor'
import {
  checkKnownOptions,
  Failure,
  FunctionRef,
  internal,
  kindOf,
  SystemMessage,
} from '@troupe/actor/spi'
import { type CapturedLogs, checkLogs, type LogExpectation } from '../captured-logs.ts'
import { type Duration, durationMs } from '../duration.ts'
import { TestKitError } from '../errors.ts'
import { BehaviorWorld } from './behavior-world.ts'
import { type EffectPattern, expectEffect, expectNoEffects } from './effect-expectations.ts'
import type { Effect, EffectOf, EffectType } from './effects.ts'
import { RecordingCell } from './recording-cell.ts'
import { TestInbox } from './test-inbox.ts'

/** The options of `BehaviorTestKit.create`. */
export interface BehaviorTestKitOptions {
  /** The actor's name. Default `test`. */
  readonly name?: string
  /** How long `runAsync` waits for each step of a handler's promise, in milliseconds of real time. Default 3000. */
  readonly waitMs?: number
}

const OPTIONS: Readonly<Record<keyof BehaviorTestKitOptions, true>> = { name: true, waitMs: true }

/**
 * Runs one behavior synchronously, message by message: no other actor runs, and no time passes. Context calls are
 * recorded in order as *effects*. Children and other recipients are inboxes. Supervision, stash, timers, interceptors
 * and signals use the real runtime.
 *
 * ```ts
 * const kit = BehaviorTestKit.create(account())
 * kit.run({ type: 'Deposit', amount: 5 })
 * kit.runAsk<number>((replyTo) => ({ type: 'GetBalance', replyTo })).expectMessage(5)
 * kit.expectNoEffects()
 * ```
 *
 * A failure that stops the actor is rethrown to the test.
 */
export class BehaviorTestKit<in out M> {
  /** The actor's own address. */
  readonly ref: ActorRef<M>
  /** The actor's pending messages, which `runOne` and `runAll` handle. */
  readonly selfInbox: TestInbox<M>
  readonly #world: BehaviorWorld
  readonly #cell: RecordingCell
  readonly #waitMs: number

  private constructor(world: BehaviorWorld, cell: RecordingCell, waitMs: number) {
    this.#world = world
    this.#cell = cell
    this.#waitMs = waitMs
    this.ref = cell
    this.selfInbox = new TestInbox<M>(cell)
  }

  /** Starts `behavior`; throws what its factory throws. */
  static create<M>(
    behavior: Behavior<M>,
    options: BehaviorTestKitOptions = {},
  ): BehaviorTestKit<M> {
    checkKnownOptions(options, OPTIONS)
    const { name = 'test', waitMs = WAIT_MS } = options
    const world = new BehaviorWorld((event) => {
      if (event.ref instanceof RecordingCell) event.ref.onFailed(event)
    })
    const cell = new RecordingCell(world, world.system.guardianRef, name)
    cell.start(kindOf(behavior))
    return new BehaviorTestKit<M>(world, cell, waitMs)
  }

  /** The system the actor lives in. */
  get system(): ActorSystem {
    return this.#world.system
  }

  /** The logs of the actor and the runtime. */
  get logs(): CapturedLogs {
    return this.#world.logs
  }

  /** Handles `message` and any messages it unstashes. */
  run(message: M): void {
    this.#cell.turn(() => this.#cell.handle(message))
  }

  /** Handles the oldest message of `selfInbox`; fails when there is none. */
  runOne(): void {
    if (this.#cell.waiting.length === 0) {
      throw new TestKitError(
        'EXPECTATION_FAILED',
        `${this.ref.path} expected a message in its inbox to run, but there is none`,
      )
    }
    this.#cell.turn(() => this.#cell.handle(this.#cell.waiting.shift()))
  }

  /** Handles messages, including new arrivals, until `selfInbox` is empty. */
  runAll(): void {
    for (let count = 0; this.isAlive && this.#cell.waiting.length > 0; count++) {
      if (count >= RUN_MAX) {
        throw new TestKitError(
          'NEVER_SETTLES',
          `${this.ref.path} handled ${RUN_MAX} messages of its own: probably an infinite loop`,
        )
      }
      this.runOne()
    }
  }

  /** Handles `message` like `run`, and awaits an async handler. */
  runAsync(message: M): Promise<void> {
    return this.#cell.turnAsync(() => this.#cell.handle(message), this.#waitMs)
  }

  /** Handles the request that `create` builds, and returns the inbox for its replies. */
  runAsk<Reply = never>(create: (replyTo: ActorRef<Reply>) => M): TestInbox<Reply> {
    const replies = this.createInbox<Reply>('replies')
    this.run(create(replies.ref))
    return replies
  }

  /**
   * Delivers a signal. `Terminated` and `ChildFailed` require a watched ref; they stop it if it is a child, and deliver
   * any `watchWith` message. `PostStop` stops the actor. To test `PreRestart`, run a message that fails.
   */
  signal(signal: Exclude<Signal, PreRestart>): void {
    const cell = this.#cell
    switch (signal.type) {
      case 'PostStop':
        cell.turn(() => cell.tellSystem(new SystemMessage('Stop')))
        return
      case 'MessageAdaptionFailure': {
        const fails = new FunctionRef(cell, '$fails', () => {
          throw signal.cause
        })
        cell.play(() => fails.tell('a message'))
        return
      }
      case 'Terminated':
        this.#terminated(signal.ref, undefined)
        return
      case 'ChildFailed':
        this.#terminated(signal.ref, new Failure(signal.cause))
        return
      default:
        signal satisfies never
    }
  }

  #terminated(ref: ActorRef<never>, failure: Failure | undefined): void {
    const cell = this.#cell
    const gone = internal(ref)
    if (cell.extras?.watching?.has(gone.identity) !== true) {
      throw new TestKitError(
        'EXPECTATION_FAILED',
        `expected ${cell.path} to watch ${ref.path}, but it does not, so it would get no Terminated signal`,
      )
    }
    const isChild = gone instanceof RecordingCell && gone.parent === cell
    if (failure !== undefined && !isChild) {
      throw new TestKitError(
        'NOT_OF_THIS_KIT',
        `${ref.path} is not a child of ${cell.path}: only a parent receives the cause of a failure`,
      )
    }
    const type = isChild ? 'ChildTerminated' : 'DeathNotice'
    cell.play(() => cell.tellSystem(new SystemMessage(type, gone, failure)))
    if (isChild) gone.tellSystem(new SystemMessage('Stop'))
    this.#world.drain()
  }

  /**
   * Advances time, and handles due timers, receive timeouts and backoff restarts. This also counts toward a running
   * async handler's deadline and ask timeouts.
   */
  advance(by: Duration): void {
    const cell = this.#cell
    const pass = (): void =>
      this.#world.advance(durationMs(by), (fire) => cell.handleWhatComesOf(fire))
    if (cell.isAwaiting) pass()
    else cell.turn(pass)
  }

  /** False once the actor has stopped. */
  get isAlive(): boolean {
    return !this.#cell.isTerminated
  }

  /** The last handler's return value, such as `Behaviors.same`. */
  get returnedBehavior(): Behavior<M> {
    return this.#cell.returned as Behavior<M>
  }

  /** The current behavior. For `Behaviors.setup`, this is the wrapper, not its result. */
  get currentBehavior(): Behavior<M> {
    return this.#cell.behavior as Behavior<M>
  }

  /** The messages that the actor left unhandled. */
  get unhandled(): readonly unknown[] {
    return this.#world.unhandled.events
      .filter(({ recipient }) => recipient.equals(this.ref))
      .map(({ message }) => message)
  }

  /** Creates an inbox that stands in for another actor. */
  createInbox<T = never>(name = 'inbox'): TestInbox<T> {
    return new TestInbox<T>(new RecordingCell(this.#world, this.#world.system.guardianRef, name))
  }

  /** Returns the inbox of messages sent to a child. */
  childInbox<C = never>(child: string | ActorRef<C>): TestInbox<C> {
    return new TestInbox<C>(this.#child(child))
  }

  /** Returns a kit for a child, starting its behavior on the first call. `selfInbox` holds the child's messages. */
  childKit<C = never>(child: string | ActorRef<C>): BehaviorTestKit<C> {
    const cell = this.#child(child)
    cell.startOnce()
    return new BehaviorTestKit<C>(this.#world, cell, this.#waitMs)
  }

  #child(child: string | ActorRef<never>): RecordingCell {
    const { family } = this.#cell
    const name = typeof child === 'string' ? child : (child.path.split('/').at(-1) ?? '')
    const cell = family.get(name)
    if (cell !== undefined && (typeof child === 'string' || cell.equals(child))) return cell
    throw new TestKitError(
      'NOT_OF_THIS_KIT',
      `${this.ref.path} has no child ${name}; it has ${[...family.keys()].join(', ') || 'none'}`,
    )
  }

  /** Whether any unconsumed effects remain. */
  get hasEffects(): boolean {
    return this.#cell.effects.length > 0
  }

  /** Consumes the next effect, if any. */
  retrieveEffect(): Effect<M> | undefined {
    return this.#cell.effects.shift() as Effect<M> | undefined
  }

  /** Consumes all effects, oldest first. */
  retrieveEffects(): Effect<M>[] {
    return this.#cell.effects.splice(0) as Effect<M>[]
  }

  /** Consumes the next effect, which must match every field of `expected`. */
  expectEffect<T extends EffectType>(expected: EffectPattern<M, T>): EffectOf<M, T> {
    return expectEffect<M, T>(this.ref.path, this.#cell.effects as Effect<M>[], expected)
  }

  /** Consumes the next effect, which must have this `type`. */
  expectEffectType<T extends EffectType>(type: T): EffectOf<M, T> {
    return this.expectEffect({ type } as EffectPattern<M, T>)
  }

  /** Fails if unconsumed effects remain. */
  expectNoEffects(): void {
    expectNoEffects(this.ref.path, this.#cell.effects)
  }

  /** Runs `action`, returns its result, and asserts the exact number of log lines matching `expected`. */
  expectLogs<T>(expected: LogExpectation, action: () => T): T {
    const before = this.logs.records.length
    const result = action()
    checkLogs(this.logs.records.slice(before), expected)
    return result
  }
}

const WAIT_MS = 3_000
const RUN_MAX = 10_000
