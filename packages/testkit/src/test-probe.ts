import { type ActorRef, type ActorSystem, Behaviors, reasonOf } from '@troupe/actor'
import { tracerOf, typeOf, watchable } from '@troupe/actor/spi'
import { types } from 'node:util'
import { type Duration, durationMs } from './duration.ts'
import { type EmptyCheckListener, warnOfEmptyCheck } from './empty-checks.ts'
import { TestKitError } from './errors.ts'
import { expectationText } from './expectation-text.ts'
import type { FailedActors } from './failed-actors.ts'
import type { ManualClock } from './manual-clock.ts'
import { differences, matches, show } from './matching.ts'
import { isDoneWithin } from './real-time.ts'

/**
 * What to do with a message that `fishForMessage` looks at: keep it and end, keep it and go on, leave
 * it out and go on, or fail for a reason.
 */
export type Fishing = 'Complete' | 'Continue' | 'Ignore' | { readonly fail: string }

/** How long a block of expectations may take. */
export interface TimeFrame {
  /** It fails when the block ends earlier. */
  readonly atLeast?: Duration
  /** It fails when the block ends later; expectations in it wait no longer than what is left. */
  readonly atMost: Duration
}

/** How `awaitAssert` tries. */
export interface AwaitOptions {
  /** How long to go on. Default: what is left of the block; on real time else as long as the probe waits. */
  readonly within?: Duration
  /** The time between two tries, of the clock that the test is about. Default 100 ms. */
  readonly every?: Duration
}

/** The test cluster on which a probe runs. */
interface ProbedCluster {
  /** Runs virtual time until `work` has resolved, or for `timeoutMs`. Undefined on real time. */
  readonly wait: ((work: Promise<unknown>, timeoutMs: number) => Promise<boolean>) | undefined
  /** Adds the cluster's failed actors and last messages to a failure. */
  explain(error: Error): void
  /** What has happened to the probe's node, if it has gone down. */
  ended(): string | undefined
  readonly listener: EmptyCheckListener
}

/**
 * An actor that collects messages, so that a test can expect them in order. Get one from `createProbe`, and pass its
 * `ref` as a reply address. Each expectation consumes the message that it looks at, even if it fails.
 *
 * On a test cluster, an expectation runs virtual time until a message arrives, by default for up to a minute. On the
 * manual clock of `ActorTestKit`, time passes only as far as `within` allows, and real I/O then gets 3 s more.
 */
export class TestProbe<in out M> {
  /** The address of the probe. */
  readonly ref: ActorRef<M>
  readonly #system: ActorSystem
  readonly #clock: ManualClock | undefined
  readonly #waitMs: number
  readonly #failed: Pick<FailedActors, 'lines' | 'options'> | undefined
  readonly #cluster: ProbedCluster | undefined
  readonly #waiting: M[] = []
  readonly #taken: M[] = []
  readonly #terminated: ActorRef<never>[] = []
  readonly #wakers = new Set<() => void>()
  /** When the innermost block must be over, on the system's clock. */
  #deadlineMs = Infinity
  #endedInSilence = false

  /**
   * Starts a probe at `/system/NAME`. On a test cluster, use `createProbe` instead.
   *
   * `clock` is the system's manual clock, if it has one. `waitMs` is the real time to wait for a message (default 3000).
   * `check` replaces each message, and drops it by throwing. `failed` lists the failed actors for a failure's text.
   */
  constructor(
    system: ActorSystem,
    name: string,
    {
      clock,
      cluster,
      waitMs = cluster?.wait === undefined ? WAIT_MS : VIRTUAL_WAIT_MS,
      check = (message) => message,
      failed,
    }: {
      readonly clock?: ManualClock
      /** @internal */
      readonly cluster?: ProbedCluster
      readonly waitMs?: number
      readonly check?: (message: unknown) => unknown
      readonly failed?: {
        readonly lines: readonly string[]
        readonly options: { readonly cause?: unknown }
      }
    } = {},
  ) {
    this.#system = system
    this.#clock = clock
    this.#waitMs = waitMs
    this.#failed = failed
    this.#cluster = cluster
    this.ref = system.systemActorOf<unknown>(
      Behaviors.receive(
        (message, context) => {
          if (message instanceof WatchRequest) context.watch(message.ref)
          else this.#take(message, check)
          return Behaviors.same
        },
        (signal) => {
          if (signal.type === 'Terminated') {
            this.#terminated.push(signal.ref)
            this.#wake()
          }
          return Behaviors.same
        },
      ),
      name,
    )
  }

  #take(message: unknown, check: (message: unknown) => unknown): void {
    let checked: unknown
    try {
      checked = check(message)
    } catch (error) {
      const fields = { actor: this.ref.path, messageType: typeOf(message), err: error }
      this.#system.log.error(fields, 'message is not serializable')
      this.#system.deadLetters.drop(message, this.ref, 'NotSerializable')
      return
    }
    this.record(checked as M)
  }

  /** All messages so far, those still waiting included, oldest first. */
  get received(): readonly M[] {
    return [...this.#taken, ...this.#waiting]
  }

  /** Adds a message as if the probe had got it: for events that reach it without being told. @internal */
  record(message: M): void {
    this.#waiting.push(message)
    this.#wake()
  }

  /** Waits for the next message, and fails unless it equals `expected`. */
  async expectMessage(expected?: M, within?: Duration): Promise<M> {
    // With `within`, undefined only fills the place of the first argument.
    if (expected === undefined && within === undefined && arguments.length > 0)
      this.#warn(
        'expectMessage(undefined) accepts any message; pass the expected one, or use receiveMessage()',
      )
    if (expected === undefined) return this.receiveMessage(within)
    const wanted = show(expected)
    const message = await this.#next(wanted, within)
    if (matches(message, expected)) return message
    throw this.#unexpected(wanted, message, differences(message, expected))
  }

  /** The next message, which must have this `type`, or be an instance of this class. */
  expectMessageType<T extends (M & Typed)['type']>(
    type: T,
    within?: Duration,
  ): Promise<Extract<M, { readonly type: T }>>
  expectMessageType<C extends M>(type: ClassOf<C>, within?: Duration): Promise<C>
  async expectMessageType(type: string | ClassOf<M>, within?: Duration): Promise<M> {
    const isClass = typeof type === 'function'
    const wanted = isClass ? `an instance of ${type.name}` : `a message of type ${show(type)}`
    const message = await this.#next(wanted, within)
    const isOne = isClass
      ? message instanceof type
      : (message as Partial<Typed> | null)?.type === type
    if (isOne) return message
    throw this.#unexpected(wanted, message)
  }

  /**
   * The next message, for which `predicate` must hold; `description` says in a failure what it asks for. Default:
   * its source.
   */
  expectMessageWhere<S extends M>(
    predicate: (message: M) => message is S,
    description?: string,
    within?: Duration,
  ): Promise<S>
  expectMessageWhere(
    predicate: (message: M) => boolean,
    description?: string,
    within?: Duration,
  ): Promise<M>
  async expectMessageWhere(
    predicate: (message: M) => boolean,
    description = `one for which ${String(predicate)}`,
    within?: Duration,
  ): Promise<M> {
    const message = await this.#next(description, within)
    const holds: unknown = predicate(message)
    if (types.isPromise(holds) ? await holds : holds) return message
    throw this.#unexpected(description, message)
  }

  /** The next message, whatever it is. */
  receiveMessage(within?: Duration): Promise<M> {
    return this.#next('a message', within)
  }

  /** The next `count` messages; `within` is for all of them together. */
  async receiveMessages(count: number, within?: Duration): Promise<M[]> {
    const limit = this.#limit(within)
    const messages: M[] = []
    while (messages.length < count) {
      const wanted = `${count} messages, number ${messages.length + 1} of them`
      messages.push(await this.#next(wanted, limit()))
    }
    return messages
  }

  /**
   * Takes messages until `look` returns `Complete`, and returns all for which it did not return `Ignore`. `within`
   * limits the whole search. Without it, the search ends when no message arrives in the default time, or once it has
   * taken both 7,200 messages and an hour.
   */
  async fishForMessage(look: (message: M) => Fishing, within?: Duration): Promise<M[]> {
    const limit = this.#limit(within)
    const isUnlimited = within === undefined && this.remaining === Infinity
    const endsAt = isUnlimited ? this.#nowMs + FISHING_MS : Infinity
    const caught: M[] = []
    for (let count = 0; ; count++) {
      if (count >= FISHED_MESSAGES && this.#nowMs > endsAt)
        throw this.#failure(
          'a message that completes fishForMessage',
          `only others arrived for an hour or more, ${count} in all; pass \`within\` for another limit`,
        )
      const message = await this.#next('a message that completes fishForMessage', limit())
      const outcome = look(message)
      if (typeof outcome === 'object') {
        throw this.#unexpected('a message that completes fishForMessage', message, [], outcome.fail)
      }
      if (outcome !== 'Ignore') caught.push(message)
      if (outcome === 'Complete') return caught
    }
  }

  /**
   * Fails if a message is waiting, or arrives within `within`. The default is 3 s of virtual time, or 100 ms of real
   * time. On a manual clock, it waits by default only until all actors are idle.
   */
  async expectNoMessage(within?: Duration): Promise<void> {
    const silenceMs = this.#cluster?.wait === undefined ? NO_MESSAGE_MS : WAIT_MS
    const byDefault = this.#clock === undefined ? silenceMs : 0
    const limitMs = Math.min(durationMs(within ?? byDefault), this.remaining)
    const isThere = (): boolean => this.#waiting.length > 0
    if (this.#clock !== undefined) await this.#clock.advanceUntil(isThere, limitMs)
    else if (!isThere()) await this.#wakesUp(isThere, limitMs)
    this.#endedInSilence = true
    const message = this.#waiting.shift()
    if (message !== undefined) {
      this.#taken.push(message)
      throw this.#unexpected('no message', message)
    }
    const ended = this.#cluster?.ended()
    if (ended !== undefined)
      this.#warn(
        `expectNoMessage can see no new message, because ${this.ref.path} ended when ${ended}; ${STAYS_UP}`,
      )
  }

  /** Watches `ref` and waits until it has stopped; at once when it already has. */
  async expectTerminated(ref: ActorRef<never>, within?: Duration): Promise<void> {
    this.watch(ref)
    const isThere = (): boolean => this.#terminated.some((each) => each.equals(ref))
    if (await this.#isThereWithin(isThere, within)) return
    throw this.#failure(`the end of ${ref.path}`, 'it is still running')
  }

  /** Watches `ref` from now on; `expectTerminated` does it by itself. */
  watch(ref: ActorRef<never>): void {
    ;(this.ref as unknown as ActorRef<WatchRequest>).tell(new WatchRequest(watchable(ref)))
  }

  /**
   * Repeats `assertion` until it does not throw, and returns its result. Between attempts it advances the test's clock
   * by `every`.
   */
  async awaitAssert<T>(assertion: () => T | Promise<T>, options: AwaitOptions = {}): Promise<T> {
    const clock = this.#clock
    const byDefault = clock === undefined ? this.#waitMs : 0
    await clock?.settle()
    const everyMs = Math.max(durationMs(options.every ?? POLL_MS), 1)
    const limitMs = this.#limitMs(options.within, byDefault)
    const endsAt = this.#nowMs + limitMs
    for (let tries = 1; ; tries++) {
      try {
        const result = await assertion()
        if (result === false)
          this.#warn(
            'awaitAssert returned false, but it repeats only a function that throws; assert in the function, or use clock.until',
          )
        return result
      } catch (cause) {
        const pauseMs = Math.min(everyMs, endsAt - this.#nowMs)
        if (pauseMs <= 0) {
          const howOften = tries === 1 ? 'once' : `${tries} times within ${limitMs} ms`
          const text = `${this.ref.path} tried an assertion ${howOften}, and it still fails: ${reasonOf(cause)}`
          throw this.#error(text, { cause })
        }
        await (clock === undefined ? this.#wakesUp(() => false, pauseMs) : clock.advance(pauseMs))
      }
    }
  }

  /**
   * Runs a block of expectations that must be over when `frame` has passed on the system's clock. All
   * expectations in it share what is left. Blocks nest: an inner one has at most what is left of the outer.
   */
  async within<T>(frame: Duration | TimeFrame, block: () => T | Promise<T>): Promise<T> {
    const { atLeast = 0, atMost } = typeof frame === 'object' ? frame : { atMost: frame }
    const outer = this.#deadlineMs
    const startedAt = this.#nowMs
    const allowedMs = Math.min(durationMs(atMost), this.remaining)
    this.#deadlineMs = startedAt + allowedMs
    this.#endedInSilence = false
    let result: T
    try {
      result = await block()
    } finally {
      this.#deadlineMs = outer
    }
    const tookMs = this.#nowMs - startedAt
    if (tookMs < durationMs(atLeast)) {
      throw this.#failure(
        `a block that takes at least ${durationMs(atLeast)} ms`,
        `it took ${tookMs} ms`,
      )
    }
    // A silence lasts to the end of the block, and a host's timer may be late.
    if (tookMs > allowedMs && !this.#endedInSilence) {
      throw this.#failure(`a block that takes at most ${allowedMs} ms`, `it took ${tookMs} ms`)
    }
    return result
  }

  /** How much time the innermost `within` block has left, in milliseconds, at least 0. Infinity outside of one. */
  get remaining(): number {
    return Math.max(0, this.#deadlineMs - this.#nowMs)
  }

  get #nowMs(): number {
    return this.#system.platform.clock.monotonicMs()
  }

  async #next(wanted: string, within: Duration | undefined): Promise<M> {
    const startedAt = this.#nowMs
    const limitMs = this.#limitMs(within, this.#waitMs)
    if (!(await this.#isThereWithin(() => this.#waiting.length > 0, within))) {
      const passedMs = this.#nowMs - startedAt
      const still = `${this.#waitMs} ms while the clock was stopped`
      const manually = passedMs > 0 ? `${passedMs} ms of manual time` : still
      const waited = this.#clock === undefined ? `${limitMs} ms` : manually
      throw this.#failure(wanted, `none arrived within ${waited}`)
    }
    const message = this.#waiting.shift() as M
    this.#taken.push(message)
    return message
  }

  /** A budget that several waits share: what is left of it, each time. */
  #limit(within: Duration | undefined): () => number | undefined {
    if (within === undefined) return () => undefined
    const deadlineMs = this.#nowMs + durationMs(within)
    return () => Math.max(0, deadlineMs - this.#nowMs)
  }

  /** How long to wait: what was said, or what the block has left, or else `byDefault`. */
  #limitMs(within: Duration | undefined, byDefault: number): number {
    const { remaining } = this
    if (within !== undefined) return Math.min(durationMs(within), remaining)
    return remaining === Infinity ? byDefault : remaining
  }

  /** True once `isThere`, which is asked again whenever something came or time passed. */
  async #isThereWithin(isThere: () => boolean, within: Duration | undefined): Promise<boolean> {
    this.#endedInSilence = false
    if (isThere()) return true
    if (this.#clock === undefined)
      return this.#wakesUp(isThere, this.#limitMs(within, this.#waitMs))
    if (await this.#clock.advanceUntil(isThere, this.#limitMs(within, 0))) return true
    return this.#wakesUp(isThere, this.#waitMs)
  }

  /** Waits until a message makes `isThere` true: in virtual time on a simulated cluster, and otherwise in real time. */
  async #wakesUp(isThere: () => boolean, limitMs: number): Promise<boolean> {
    let waker = (): void => {}
    const there = new Promise<void>((resolve) => {
      waker = () => {
        if (isThere()) resolve()
      }
      this.#wakers.add(waker)
    })
    try {
      return await (this.#cluster?.wait ?? isDoneWithin)(there, limitMs)
    } finally {
      this.#wakers.delete(waker)
    }
  }

  #warn(problem: string): void {
    warnOfEmptyCheck(problem, this.#cluster?.listener)
  }

  #wake(): void {
    for (const waker of this.#wakers) waker()
  }

  /** `message` was taken out, and is not what it should be. */
  #unexpected(
    wanted: string,
    message: M,
    different: readonly string[] = [],
    reason?: string,
  ): TestKitError {
    const text = expectationText({
      who: this.ref.path,
      wanted,
      instead: `got ${show(message)}${reason === undefined ? '' : `: ${reason}`}`,
      different,
      before: this.#taken.slice(0, -1),
      waiting: this.#waiting,
    })
    return this.#error(text)
  }

  #failure(wanted: string, instead: string): TestKitError {
    const { path: who } = this.ref
    const ended = this.#cluster?.ended()
    if (ended !== undefined) instead += `. The probe ended when ${ended}; ${STAYS_UP}`
    const text = expectationText({
      who,
      wanted,
      instead,
      before: this.#taken,
      waiting: this.#waiting,
      ...(this.#failed && { failed: this.#failed.lines }),
    })
    const isByHand = this.#cluster === undefined && tracerOf(this.#system)?.isSimulated === true
    return this.#error(isByHand ? `${text}\n${BY_HAND}` : text, this.#failed?.options)
  }

  #error(text: string, options?: { readonly cause?: unknown }): TestKitError {
    const error = new TestKitError('EXPECTATION_FAILED', text, options)
    this.#cluster?.explain(error)
    return error
  }
}

interface Typed {
  readonly type: string
}

// `never[]` accepts every constructor, whatever its parameters.
type ClassOf<C> = abstract new (...args: never[]) => C

/** Asks the probe's actor to watch. */
export class WatchRequest {
  readonly ref: ActorRef<never>
  constructor(ref: ActorRef<never>) {
    this.ref = ref
  }
}

const STAYS_UP = 'create it on a node that stays up, with t.nodes[i].createProbe()'
const BY_HAND = 'A probe from the constructor does not run virtual time; use node.createProbe().'
const WAIT_MS = 3_000
const VIRTUAL_WAIT_MS = 60_000
/** Two hours at one message a second. */
const FISHED_MESSAGES = 7_200
const FISHING_MS = 3_600_000
const NO_MESSAGE_MS = 100
const POLL_MS = 100
