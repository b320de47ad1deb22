import type { ActorContext } from '../api/actor-context.ts'
import { ActorError, reasonOf } from '../base/errors.ts'
import { type Platform, timerTask, type TimerTask } from '../platform/platform.ts'
import type { DurableProducerQueue } from './durable-producer-queue.ts'
import type { Entry, Restored } from './producer-window.ts'
import type { ProducerControllerSettings } from './settings.ts'

type QueueSettings = Pick<ProducerControllerSettings, 'queueTimeoutMs' | 'queueAttempts'>

/** The outcomes of durable queue calls, as messages to the controller. */
export type QueueEvent<A> =
  | { readonly type: 'Loaded'; readonly state: Restored<A> }
  | { readonly type: 'Stored'; readonly entries: readonly Entry<A>[] }
  /** The controller must call `onConfirmationsStored`. */
  | { readonly type: 'ConfirmationsStored' }
  /** The controller must throw `cause`. */
  | { readonly type: 'QueueFailed'; readonly cause: unknown }

/** Calls a controller's durable queue with timeouts and retries, and stores confirmations in order. */
export class QueueClient<A> {
  readonly #context: ActorContext<QueueEvent<A>>
  readonly #queue: DurableProducerQueue<A>
  readonly #settings: QueueSettings
  #unstoredConfirmations: number[] = []
  #isStoring = false
  #isStopped = false

  constructor(
    context: ActorContext<QueueEvent<A>>,
    queue: DurableProducerQueue<A>,
    settings: QueueSettings,
  ) {
    this.#context = context
    this.#queue = queue
    this.#settings = settings
  }

  load(): void {
    this.#callAndPipe(
      () => this.#queue.load(),
      (state) => ({ type: 'Loaded', state }),
    )
  }

  storeSent(entries: readonly Entry<A>[]): void {
    this.#callAndPipe(
      () => this.#queue.storeSent(entries),
      () => ({ type: 'Stored', entries }),
    )
  }

  /** Stores confirmations one batch at a time, so that a failure cannot leave gaps. */
  storeConfirmed(seqNrs: readonly number[]): void {
    for (const seqNr of seqNrs) this.#unstoredConfirmations.push(seqNr)
    if (this.#isStoring || this.#unstoredConfirmations.length === 0) return
    this.#isStoring = true
    const now = this.#unstoredConfirmations
    this.#unstoredConfirmations = []
    this.#callAndPipe(
      () => this.#queue.storeConfirmed(now),
      () => ({ type: 'ConfirmationsStored' }),
    )
  }

  onConfirmationsStored(): void {
    this.#isStoring = false
    this.storeConfirmed([])
  }

  /** Ends retries when the controller stops, because its successor may take over the queue. */
  stopRetrying(): void {
    this.#isStopped = true
  }

  #callAndPipe<T>(work: () => Promise<T>, onDone: (value: T) => QueueEvent<A>): void {
    this.#context.pipeToSelf(this.#retry(work), onDone, (cause) => ({ type: 'QueueFailed', cause }))
  }

  /**
   * Does `work` again until it succeeds, at most `queueAttempts` times; then rejects with
   * QUEUE_FAILED and the last cause. Never settles after `stopRetrying`.
   */
  async #retry<T>(work: () => Promise<T>): Promise<T> {
    const { platform } = this.#context.system
    const { queueTimeoutMs: timeoutMs, queueAttempts: attempts } = this.#settings
    let cause: unknown
    for (let attempt = 1; attempt <= attempts; attempt++) {
      if (this.#isStopped) return NEVER
      const startedAt = platform.clock.monotonicMs()
      try {
        return await withTimeout(platform, timeoutMs, work)
      } catch (error) {
        // An `ActorError` marks a permanent failure, which a retry cannot fix.
        if (error instanceof ActorError) throw error
        cause = error
      }
      const restMs = startedAt + timeoutMs - platform.clock.monotonicMs()
      if (restMs > 0 && attempt < attempts) await sleep(platform, restMs)
    }
    throw new ActorError(
      'QUEUE_FAILED',
      `the durable queue failed ${attempts} times in a row, the last time with: ${reasonOf(cause)}`,
      { cause },
    )
  }
}

async function withTimeout<T>(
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

function sleep(platform: Platform, delayMs: number): Promise<void> {
  return new Promise((resolve) => platform.timers.start(timerTask(resolve), delayMs))
}

const NEVER = new Promise<never>(() => {})
