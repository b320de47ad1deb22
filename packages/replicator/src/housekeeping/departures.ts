import type { TimerService, TimerTask } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import type { Dissemination } from '../exchange/dissemination.ts'
import { REST_MS } from '../exchange/peer.ts'
import type { PendingWrites } from '../quorum/pending-writes.ts'

export interface DeparturesHost {
  readonly timers: TimerService
  now(): number
  /** Asks for one `flush` at the end of the turn. */
  soon(): void
  /** Calls `act` right after what is running now, before the host looks at sockets and timers again. */
  next(act: () => void): void
}

/**
 * When what has to be sent leaves: at the end of the turn, so that many changes make one message; at once
 * when somebody waits for it; and again when it was not acknowledged in time.
 */
export class Departures {
  readonly #dissemination: Dissemination
  readonly #writes: PendingWrites
  readonly #host: DeparturesHost
  readonly #resendMs: number
  readonly #resend: TimerTask
  readonly #goOn: TimerTask
  #isResendRunning = false
  #isGoingOn = false
  #isSoon = false
  #isHurrying = false

  constructor(
    dissemination: Dissemination,
    writes: PendingWrites,
    host: DeparturesHost,
    resendMs: number,
  ) {
    this.#dissemination = dissemination
    this.#writes = writes
    this.#host = host
    this.#resendMs = resendMs
    this.#resend = timerTask(() => {
      this.#isResendRunning = false
      dissemination.giveUpOverdue(host.now())
      this.soon()
    })
    this.#goOn = timerTask(() => {
      this.#isGoingOn = false
      this.soon()
    })
  }

  soon(): void {
    if (this.#isSoon) return
    this.#isSoon = true
    this.#host.soon()
  }

  /**
   * Somebody waits for an answer. What is sent at the end of a turn often leaves only after the host has
   * looked at its sockets once more, and that can take longer than all the rest.
   */
  hurry(): void {
    if (this.#isHurrying) return
    this.#isHurrying = true
    this.#host.next(() => {
      this.#isHurrying = false
      this.#send()
    })
  }

  /** The end of a turn. */
  flush(): void {
    this.#isSoon = false
    this.#send()
    if (this.#isResendRunning || !this.#dissemination.isWaiting) return
    this.#isResendRunning = true
    this.#host.timers.start(this.#resend, this.#resendMs / 2)
  }

  /** Nothing is sent again any more. */
  stop(): void {
    this.#isResendRunning = true
    this.#isGoingOn = true
    this.#host.timers.cancel(this.#resend)
    this.#host.timers.cancel(this.#goOn)
  }

  #send(): void {
    const now = this.#host.now()
    const isAnyResting = this.#dissemination.flush(now)
    if (isAnyResting && !this.#isGoingOn) {
      this.#isGoingOn = true
      this.#host.timers.start(this.#goOn, REST_MS)
    }
    this.#writes.hurryFresh(now)
    this.#dissemination.flushAcknowledgements()
  }
}
