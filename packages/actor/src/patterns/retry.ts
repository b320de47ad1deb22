import { addAbortListener, removeAbortListener } from '../base/abort-listeners.ts'
import type { Askable } from '../api/actor-context.ts'
import type { ActorRef, AskOptions } from '../refs/actor-ref.ts'
import type { ActorSystem } from '../api/actor-system.ts'
import { ActorError, catchIfPromise } from '../base/errors.ts'
import { backoffMs, checkBackoff } from '../base/backoff.ts'
import { timerTask } from '../platform/platform.ts'
import type { LostReplyError } from '../runtime/ask/ask-errors.ts'
import { PromiseRef } from '../runtime/ask/promise-ref.ts'
import type { SystemCore } from '../runtime/system/system-core.ts'
import { checkKnownOptions } from '../base/unknown-name.ts'
import type { SystemTimer } from '../runtime/timers/system-timer.ts'

/** The attempt limit and backoff of `retry`. */
export interface RetryOptions {
  /** The maximum number of attempts, including the first: an integer >= 1. */
  readonly attempts: number
  /** Pause before the second attempt, in milliseconds, >= 1. Doubles with each further one. */
  readonly minMs: number
  /** The pause stops doubling at this many milliseconds, >= `minMs`. Jitter is added afterwards. */
  readonly maxMs: number
  /** The maximum jitter, as a fraction of the pause, which spreads out callers' retries. Default 0.2. */
  readonly randomFactor?: number
  /** Returns whether to retry after this error. Default: always. */
  readonly shouldRetry?: (error: unknown) => boolean
  /**
   * Aborts the retries, rejecting with the signal's reason. A running attempt is interrupted only if `work` also uses
   * the signal.
   */
  readonly signal?: AbortSignal
}

/**
 * Calls `work`, and calls it again with backoff while it rejects, up to `attempts` times in all. Each attempt may
 * have had an effect, so the work must be idempotent. The pauses use the clock of `system`, so a test does not
 * wait for them.
 *
 * Rejects with the error of the last attempt, also if the system terminates during a pause. In an actor, pass the
 * result to `context.pipeToSelf`.
 *
 * @example
 * ```ts
 * const cents = await retry(system, loadPrice, { attempts: 5, minMs: 100, maxMs: 2_000 })
 * ```
 */
export async function retry<T>(
  system: ActorSystem,
  work: (attempt: number) => Promise<T>,
  options: RetryOptions,
): Promise<T> {
  checkKnownOptions(options, OPTIONS)
  checkBackoff(options)
  const { attempts, shouldRetry = () => true, signal } = options
  const core = system as SystemCore
  signal?.throwIfAborted()
  return retryWhile(attempts, work, async (error, attempt) => {
    signal?.throwIfAborted()
    if (!catchIfPromise(shouldRetry(error), () => {})) return false
    const delayMs = backoffMs(options, attempt - 1, system.platform.random.next())
    await sleep(core, delayMs, signal)
    signal?.throwIfAborted()
    return !core.isTerminated
  })
}

/** Waits until the time is up, `signal` is aborted, or the system ends. */
export async function sleep(
  system: SystemCore,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  if (system.isTerminated || signal?.aborted === true) return
  let end = (): void => {}
  await new Promise<void>((resolve) => {
    end = () => {
      system.platform.timers.cancel(timer)
      resolve()
    }
    const timer: SystemTimer = { ...timerTask(resolve), system, onSystemTerminated: end }
    addAbortListener(signal, end)
    system.platform.timers.start(timer, delayMs)
  })
  removeAbortListener(signal, end)
}

const OPTIONS: Readonly<Record<keyof RetryOptions, true>> = {
  attempts: true,
  minMs: true,
  maxMs: true,
  randomFactor: true,
  shouldRetry: true,
  signal: true,
}

/** Options for `askAgain`. */
export interface AskAgainOptions extends AskOptions {
  /** How long each attempt waits for the reply, in milliseconds, > 0. By default, the next one begins no sooner. */
  readonly timeoutMs: number
  /** The maximum number of attempts, including the first: an integer >= 1. */
  readonly attempts: number
  /**
   * With false, a timeout ends the request, so that retries cannot overload a slow target. A known loss, such as a
   * crashed node, is still retried, with a second between attempts at most. Default true.
   */
  readonly retryTimeouts?: boolean | undefined
}

/**
 * Prefer {@link request} with `attempts`, unless the message is a class instance, or its reply field is not named
 * `replyTo`.
 *
 * Asks `target`, and retries if no reply arrives in time, as when an entity moves or its node crashes. Resolves with
 * the first reply to the latest attempt. Each attempt calls `create`, and several may be handled, so the request must
 * be idempotent, for example through an id that the receiver remembers. If an attempt fails early (a lost node, a
 * router without routees, a full entity or singleton buffer, or an entity that cannot start), the retry waits until it
 * would have timed out.
 *
 * If the messages' other fields are equal primitives, retries that wait in the mailbox get an earlier attempt's reply,
 * and do not run.
 *
 * Declare the reply type in `create`: `askAgain(account, (replyTo: ActorRef<Balance>) => …, …)`.
 *
 * Rejects with ASK_TIMED_OUT, OUTCOME_UNKNOWN, NOT_DELIVERED or NO_ROUTEES after the last attempt, and immediately with
 * any other failure, such as HANDLER_FAILED or MAILBOX_FULL. If the last attempt was dropped and an earlier
 * one may have run, the code is OUTCOME_UNKNOWN.
 */
export function askAgain<const T, Reply = never>(
  target: Askable<T>,
  create: (replyTo: ActorRef<Reply>) => T,
  options: AskAgainOptions,
): Promise<Reply> {
  let last: readonly unknown[] | undefined
  return askInAttempts(target, create, options, (message, replyTo) => {
    const before = last
    last = primitiveFieldsOf(message, replyTo)
    return (
      last?.length === before?.length &&
      last?.every((each, i) => Object.is(each, before?.[i])) === true
    )
  })
}

/**
 * Returns the names and values of the fields other than `replyTo`, or undefined if the message could hold mutable or
 * hidden data.
 */
function primitiveFieldsOf(message: unknown, replyTo: unknown): readonly unknown[] | undefined {
  if (message === replyTo) return []
  if (!(message instanceof Object) || message.constructor !== Object) return undefined
  const fields: unknown[] = []
  for (const name of Reflect.ownKeys(message)) {
    const field = Object.getOwnPropertyDescriptor(message, name) as { readonly value?: unknown }
    if (field.value === replyTo) continue
    if (!('value' in field) || Object(field.value) === field.value) return undefined
    fields.push(name, field.value)
  }
  return fields
}

/** Implements `askAgain`. `isRepeat` is called with each message, and returns whether it equals the previous one. */
export function askInAttempts<T, Reply>(
  target: Askable<T>,
  create: (replyTo: ActorRef<Reply>) => T,
  options: AskAgainOptions,
  isRepeat: (message: T, replyTo: ActorRef<Reply>) => boolean,
): Promise<Reply> {
  const { attempts, timeoutMs, signal, retryTimeouts = true } = options
  if (typeof retryTimeouts !== 'boolean') {
    const text = `retryTimeouts must be true or false, got the ${typeof retryTimeouts} ${String(retryTimeouts)}`
    return Promise.reject(new ActorError('INVALID_SETTING', text))
  }
  const intervalMs = retryTimeouts ? timeoutMs : Math.min(timeoutMs, LOSS_INTERVAL_MS)
  let attempted = 0
  let messages = 0
  let last: ActorRef<never> | undefined
  let request = ''
  let number = 0
  let mayHaveRun = false
  let system: SystemCore | undefined
  let beganMs = 0
  const ask = (): Promise<Reply> => {
    attempted++
    return target.ask<Reply>((replyTo) => {
      system = (replyTo as unknown as PromiseRef).system
      beganMs = system.platform.clock.monotonicMs()
      const message = create(replyTo)
      if (attempts === 1 || !(replyTo instanceof PromiseRef)) return message
      // An `Askable` of the app may send several messages in one attempt, or choose another target for each.
      const isSameAsk = ++messages <= attempted && last?.equals(replyTo.target) === true
      last = replyTo.target
      number = isRepeat(message, replyTo) && isSameAsk ? number + 1 : 1
      if (number === 1) request = `${system.uid}${++system.requestCounter}`
      replyTo.markAsAttempt(request, number, retryTimeouts)
      return message
    }, options)
  }
  const shouldContinue = async (error: unknown): Promise<boolean> => {
    if (!isTransient(error)) return false
    const { code, isOverload }: LostReplyError = error
    if (!retryTimeouts && (code === 'ASK_TIMED_OUT' || isOverload === true)) return false
    mayHaveRun ||= mayHaveBeenHandled(error)
    if (system === undefined) return true
    const ageMs = system.platform.clock.monotonicMs() - beganMs
    const leftMs = Math.max(intervalMs - ageMs, retryTimeouts ? 0 : REROUTE_MS)
    if (leftMs <= 0) return true
    const paused = sleep(system, leftMs, signal)
    await ((target as RunsTime)[RUN_TIME]?.(paused) ?? paused)
    return true
  }
  return retryWhile(attempts, ask, shouldContinue).catch((error: unknown) => {
    if (mayHaveRun && error instanceof ActorError && DROPPED.has(error.code)) {
      const text = `asked ${attempted} times, and an earlier attempt may have been handled. The last one: ${error.message}`
      throw new ActorError('OUTCOME_UNKNOWN', text, { cause: error })
    }
    if (attempted === 1 || !isTransient(error)) throw error
    throw new ActorError(error.code, `asked ${attempted} times: ${error.message}`, { cause: error })
  })
}

/** Names the method by which a test's ref advances virtual time between attempts, as its `ask` does during them. */
export const RUN_TIME: unique symbol = Symbol('runTime')

interface RunsTime {
  [RUN_TIME]?(until: Promise<void>): Promise<void>
}

/** Returns whether the error is transient, so that another attempt may succeed. */
function isTransient(error: unknown): error is ActorError {
  return error instanceof ActorError && TRANSIENT.has(error.code)
}

function mayHaveBeenHandled({ code }: ActorError): boolean {
  return code === 'ASK_TIMED_OUT' || code === 'OUTCOME_UNKNOWN'
}

const LOSS_INTERVAL_MS = 1_000
/** The minimum pause after a lost message. Asks to a removed node fail just before sharding stops routing to it. */
const REROUTE_MS = 100
/** The codes from which a caller may conclude that its request has had no effect. */
const DROPPED: ReadonlySet<string> = new Set([
  'MAILBOX_FULL',
  'NOT_DELIVERED',
  'NO_ROUTEES',
  'TARGET_TERMINATED',
])
const TRANSIENT: ReadonlySet<string> = new Set([
  'ASK_TIMED_OUT',
  'NOT_DELIVERED',
  'NO_ROUTEES',
  'OUTCOME_UNKNOWN',
])

/**
 * Calls `work` until it succeeds, at most `attempts` times. Before each retry, awaits `shouldContinue`, and stops if it is
 * false. Rejects with the last attempt's error.
 */
export async function retryWhile<T>(
  attempts: number,
  work: (attempt: number) => Promise<T>,
  shouldContinue: (error: unknown, attempt: number) => boolean | Promise<boolean>,
): Promise<T> {
  if (!Number.isSafeInteger(attempts) || attempts < 1) {
    throw new ActorError(
      'INVALID_SETTING',
      `attempts must be a whole number >= 1, got ${String(attempts)}`,
    )
  }
  for (let attempt = 1; ; attempt++) {
    try {
      return await work(attempt)
    } catch (error) {
      if (attempt === attempts || !(await shouldContinue(error, attempt))) throw error
    }
  }
}
