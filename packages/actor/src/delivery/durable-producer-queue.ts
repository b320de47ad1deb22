import { ActorError, reasonOf } from '../errors.ts'
import { type Platform, timerTask, type TimerTask } from '../platform.ts'
import type { Entry, Restored } from './producer-window.ts'

/**
 * Where a producer's controller keeps what is not confirmed, so that its next life can go on. A port:
 * `DiskProducerQueue` is one over the disk of the platform, others may keep it elsewhere.
 *
 * A promise that resolves means that it is durable. One that rejects, or takes too long, is asked
 * for again with the same values; doing so twice must be as good as once. An `ActorError` is final. A
 * queue belongs to one controller at a time.
 */
export interface DurableProducerQueue<in out A> {
  /** Everything stored before. Called first, once in each life of the controller. */
  load(): Promise<DurableState<A>>
  /** Throws if `message` can never be stored. The controller then refuses that message, and keeps running. */
  check?(message: A): void
  /** Messages with numbers that rise; their parts, when they have some, are stored together. */
  storeSent(messages: readonly Entry<A>[]): Promise<void>
  /** These need not be kept any longer. */
  storeConfirmed(seqNrs: readonly number[]): Promise<void>
}

/** What a queue has kept. */
export type DurableState<A> = Restored<A>

/** How long and how often to try. */
export interface Patience {
  readonly timeoutMs: number
  readonly attempts: number
  /** Asked before each attempt; what is over is not tried again. */
  readonly isOver: () => boolean
}

/**
 * Does `work` again until it succeeds, at most as often as `patience` has it; then rejects with
 * QUEUE_FAILED and the last cause. Never settles once it is over.
 */
export async function withPatience<T>(
  platform: Platform,
  { timeoutMs, attempts, isOver }: Patience,
  work: () => Promise<T>,
): Promise<T> {
  let cause: unknown
  for (let attempt = 1; attempt <= attempts; attempt++) {
    if (isOver()) return NEVER
    const startedAt = platform.clock.monotonicMs()
    try {
      return await within(platform, timeoutMs, work)
    } catch (error) {
      // Of a queue that knows better: to try again would not help.
      if (error instanceof ActorError) throw error
      cause = error
    }
    const restMs = startedAt + timeoutMs - platform.clock.monotonicMs()
    if (restMs > 0 && attempt < attempts) await pause(platform, restMs)
  }
  throw new ActorError(
    'QUEUE_FAILED',
    `the durable queue failed ${attempts} times in a row, the last time with: ${reasonOf(cause)}`,
    { cause },
  )
}

async function within<T>(
  platform: Platform,
  timeoutMs: number,
  work: () => Promise<T>,
): Promise<T> {
  let timer: TimerTask | undefined
  const late = new Promise<never>((_, reject) => {
    timer = timerTask(() => reject(new Error(`no response within ${timeoutMs} ms`)))
    platform.timers.start(timer, timeoutMs)
  })
  try {
    return await Promise.race([work(), late])
  } finally {
    if (timer !== undefined) platform.timers.cancel(timer)
  }
}

function pause(platform: Platform, delayMs: number): Promise<void> {
  return new Promise((resolve) => platform.timers.start(timerTask(resolve), delayMs))
}

const NEVER = new Promise<never>(() => {})
