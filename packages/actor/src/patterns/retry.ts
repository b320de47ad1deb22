import type { Askable } from '../actor-context.ts'
import type { ActorRef, AskOptions } from '../actor-ref.ts'
import type { ActorSystem } from '../actor-system.ts'
import { ActorError, onRejection } from '../errors.ts'
import { backoffMs, checkBackoff } from '../fault-tolerance/backoff.ts'
import { timerTask } from '../platform.ts'
import { PromiseRef } from '../refs/promise-ref.ts'
import type { SystemCore } from '../system/system-core.ts'
import { checkNames } from '../system/unknown-name.ts'
import type { SystemTimer } from '../timers/system-timer.ts'

/** How often something is tried, and how long the pauses between are. */
export interface RetryOptions {
  /** Most attempts, the first one included: a whole number >= 1. */
  readonly attempts: number
  /** Pause before the second attempt, in milliseconds, >= 1. Doubles with each further one. */
  readonly minMs: number
  /** Longest pause, in milliseconds, >= `minMs`. */
  readonly maxMs: number
  /** Adds up to this share of the pause at random, so that many callers do not return at once. Default 0.2. */
  readonly randomFactor?: number
  /** Whether it may help to try again after this error. Default: after every one. */
  readonly shouldRetry?: (error: unknown) => boolean
  /** Ends a pause, and the whole with its reason. An attempt ends by it only if `work` listens to it, too. */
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
  checkNames(options, OPTIONS)
  checkBackoff(options)
  const { attempts, shouldRetry = () => true, signal } = options
  const core = system as SystemCore
  signal?.throwIfAborted()
  return repeat(attempts, work, async (error, attempt) => {
    signal?.throwIfAborted()
    if (!onRejection(shouldRetry(error), () => {})) return false
    const delayMs = backoffMs(options, attempt - 1, system.platform.random.next())
    await pause(core, delayMs, signal)
    signal?.throwIfAborted()
    return !core.isTerminated
  })
}

/** Waits until the time is up, `signal` is aborted, or the system ends. */
export async function pause(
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
    const timer: SystemTimer = { ...timerTask(resolve), system, systemEnded: end }
    signal?.addEventListener('abort', end)
    system.platform.timers.start(timer, delayMs)
  })
  signal?.removeEventListener('abort', end)
}

const OPTIONS: Readonly<Record<keyof RetryOptions, true>> = {
  attempts: true,
  minMs: true,
  maxMs: true,
  randomFactor: true,
  shouldRetry: true,
  signal: true,
}

/** How often a question is asked. */
export interface AskAgainOptions extends AskOptions {
  /** How long each attempt waits for the reply, in milliseconds, > 0. By default, the next one begins no sooner. */
  readonly timeoutMs: number
  /** Most attempts, the first one included: a whole number >= 1. */
  readonly attempts: number
  /**
   * With false, a timeout ends the request, so that retries cannot overload a slow target. A known loss, such as a
   * crashed node, is still retried, with a second between attempts at most. Default true.
   */
  readonly retryTimeouts?: boolean | undefined
}

/**
 * Asks `target`, and asks again when no reply came in time: for entities, whose node may just have died
 * or is giving them away. The first reply to the latest attempt counts. Each attempt sends what `create`
 * makes, and any number of them may have been handled, so it has to be a question that can be repeated:
 * give it a name that its receiver remembers. A question that fails sooner, because a node is gone, a router
 * knows nobody yet, too many others wait for an entity or singleton, or an entity cannot start, is asked again
 * when that attempt would have been over.
 *
 * If the other fields of the messages are equal primitives, repeats that wait in the mailbox get the reply to an
 * earlier attempt, and do not run.
 *
 * `create` says what comes back: `askAgain(account, (replyTo: ActorRef<Balance>) => …, …)`.
 *
 * Rejects with ASK_TIMED_OUT, OUTCOME_UNKNOWN, NOT_DELIVERED or NO_ROUTEES after the last attempt, and at once with
 * any other failure, such as MAILBOX_FULL: an overloaded actor is not asked again. If the last attempt was dropped and
 * an earlier one may have run, the code is OUTCOME_UNKNOWN.
 */
export function askAgain<const T, Reply = never>(
  target: Askable<T>,
  create: (replyTo: ActorRef<Reply>) => T,
  options: AskAgainOptions,
): Promise<Reply> {
  let last: readonly unknown[] | undefined
  return askInAttempts(target, create, options, (message, replyTo) => {
    const before = last
    last = primitivesOf(message, replyTo)
    return (
      last?.length === before?.length &&
      last?.every((each, i) => Object.is(each, before?.[i])) === true
    )
  })
}

/** The names and values of the fields besides `replyTo`. Undefined if one could change after it is sent, or be hidden. */
function primitivesOf(message: unknown, replyTo: unknown): readonly unknown[] | undefined {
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

/** Does the work of `askAgain`. `isRepeat` is called with each message, and says whether it equals the previous one. */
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
      if (number === 1) request = `${system.uid}${++system.requests}`
      replyTo.belongsTo(request, number, retryTimeouts)
      return message
    }, options)
  }
  const goesOn = async (error: unknown): Promise<boolean> => {
    if (!isPassing(error) || (!retryTimeouts && error.code === 'ASK_TIMED_OUT')) return false
    mayHaveRun ||= isUncertain(error)
    if (system === undefined) return true
    const ageMs = system.platform.clock.monotonicMs() - beganMs
    const leftMs = Math.max(intervalMs - ageMs, retryTimeouts ? 0 : REROUTE_MS)
    if (leftMs <= 0) return true
    const paused = pause(system, leftMs, signal)
    await ((target as RunsTime)[RUN_TIME]?.(paused) ?? paused)
    return true
  }
  return repeat(attempts, ask, goesOn).catch((error: unknown) => {
    if (mayHaveRun && error instanceof ActorError && DROPPED.has(error.code)) {
      const text = `asked ${attempted} times, and an earlier attempt may have been handled. The last one: ${error.message}`
      throw new ActorError('OUTCOME_UNKNOWN', text, { cause: error })
    }
    if (attempted === 1 || !isPassing(error)) throw error
    throw new ActorError(error.code, `asked ${attempted} times: ${error.message}`, { cause: error })
  })
}

/** The `ask` of a test's ref runs virtual time. Its method of this name does so between attempts. */
export const RUN_TIME: unique symbol = Symbol('runTime')

interface RunsTime {
  [RUN_TIME]?(until: Promise<void>): Promise<void>
}

/** It may be over by the next attempt. */
function isPassing(error: unknown): error is ActorError {
  return error instanceof ActorError && PASSING.has(error.code)
}

function isUncertain({ code }: ActorError): boolean {
  return code === 'ASK_TIMED_OUT' || code === 'OUTCOME_UNKNOWN'
}

const LOSS_INTERVAL_MS = 1_000
/** The least pause after a loss. Asks to a removed node fail just before sharding stops routing to it. */
const REROUTE_MS = 100
/** The codes from which a caller may conclude that its request has had no effect. */
const DROPPED: ReadonlySet<string> = new Set([
  'MAILBOX_FULL',
  'NOT_DELIVERED',
  'NO_ROUTEES',
  'TARGET_TERMINATED',
])
const PASSING: ReadonlySet<string> = new Set([
  'ASK_TIMED_OUT',
  'NOT_DELIVERED',
  'NO_ROUTEES',
  'OUTCOME_UNKNOWN',
])

/**
 * Does `work` until it succeeds, at most `attempts` times; `goesOn` decides after each failure but the
 * last, and may take its time. Rejects with what the latest attempt threw.
 */
export async function repeat<T>(
  attempts: number,
  work: (attempt: number) => Promise<T>,
  goesOn: (error: unknown, attempt: number) => boolean | Promise<boolean>,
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
      if (attempt === attempts || !(await goesOn(error, attempt))) throw error
    }
  }
}
