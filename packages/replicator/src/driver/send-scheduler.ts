import { timerTask } from '@troupe/actor/spi'
import type { Environment } from '../environment.ts'
import type { Dissemination } from '../exchange/dissemination.ts'
import { REST_MS } from '../exchange/peer.ts'
import { WriteBatching } from '../exchange/write-batching.ts'
import type { PendingWrites } from '../quorum/pending-writes.ts'

/** Decides when queued deltas and acknowledgements are sent: at the end of the turn, sooner, later, or again. */
export class SendScheduler {
  readonly #env: Environment
  readonly #dissemination: Dissemination
  readonly #pendingWrites: PendingWrites
  readonly #batching = new WriteBatching()
  readonly #resendTimer = timerTask(() => {
    this.#isResendScheduled = false
    this.#dissemination.requeueOverdue(this.#env.now())
    this.#env.requestFlush()
  })
  /** Flushes again for sends delayed by batching or a full link. */
  readonly #flushTimer = timerTask(() => {
    this.#isFlushScheduled = false
    this.#env.requestFlush()
  })
  #isResendScheduled = false
  #isFlushScheduled = false
  #isSendQueued = false

  constructor(env: Environment, dissemination: Dissemination, pendingWrites: PendingWrites) {
    this.#env = env
    this.#dissemination = dissemination
    this.#pendingWrites = pendingWrites
  }

  countLocalWrite(): void {
    this.#batching.countWrite()
  }

  /** Sends at the end of a turn, and schedules a resend of what stays unacknowledged. */
  flush(): void {
    this.#send()
    if (!this.#isResendScheduled && this.#dissemination.hasPendingMessages) {
      this.#isResendScheduled = true
      this.#env.timers.start(this.#resendTimer, this.#env.settings.resendMs / 2)
    }
  }

  flushLater(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#env.timers.start(this.#flushTimer, REST_MS)
  }

  /** Sends before the end of the turn, which may be a whole event loop iteration away: a caller is waiting. */
  sendInMicrotask(): void {
    if (this.#isSendQueued) return
    this.#isSendQueued = true
    this.#env.runAsMicrotask(() => {
      this.#isSendQueued = false
      this.#send()
    })
  }

  #send(): void {
    const now = this.#env.now()
    const isMerging = this.#pendingWrites.isEmpty && this.#batching.shouldDelay(now)
    if (this.#dissemination.flush(now, isMerging)) this.flushLater()
    this.#pendingWrites.sendUnsentWrites(now)
    this.#dissemination.flushAcks()
  }

  /** Cancels the send timers permanently. */
  stop(): void {
    this.#isResendScheduled = true
    this.#isFlushScheduled = true
    this.#env.timers.cancel(this.#resendTimer)
    this.#env.timers.cancel(this.#flushTimer)
  }
}
