import { timerTask } from '@troupe/actor/spi'
import type { TimedWriteConsistency, UntimedMajority } from '../consistency.ts'
import { type Round, WaitingWrites } from '../quorum/waiting-writes.ts'
import { NO_QUORUM, type WriteResult } from '../replies.ts'
import type { Entry } from '../table/replica-table.ts'
import type { Parts } from './parts.ts'

type Done = (result: WriteResult) => void
/** Requests the confirmation of all of a key's changes after `from`. */
type Confirm = (entry: Entry, from: number, level: TimedWriteConsistency, done: Done) => void

/**
 * Drives `WaitingWrites`, until each write is confirmed or refused, or this node leaves. It repeats the request for a
 * confirmation, never the update. Each round counts the members again, so an eviction lets the rest form a majority.
 */
export class UntimedWrites {
  readonly #parts: Parts
  readonly #confirm: Confirm
  readonly #waiting = new WaitingWrites<Entry, Done>()
  /** Runs while any write waits. With `isAwaited`, the test kit reports a test that awaits one without advancing time. */
  readonly #timer = { ...timerTask(() => this.#tick()), isAwaited: true }

  constructor(parts: Parts, confirm: Confirm) {
    this.#parts = parts
    this.#confirm = confirm
    parts.env.waitingBytes?.buffers.add(() =>
      this.#waiting.hasRetries ? this.size * WRITE_BYTES : 0,
    )
  }

  get size(): number {
    return this.#waiting.size
  }

  /** Returns whether another write may wait. The heap counts only while rounds fail, since a burst passes by itself. */
  admitsWrite(): boolean {
    if (this.#waiting.isFull) return false
    return !this.#waiting.hasRetries || this.#parts.env.waitingBytes?.admits(WRITE_BYTES) !== false
  }

  /** Calls `done` once, with a success or a shortfall. */
  add(entry: Entry, from: number, level: UntimedMajority, done: Done): void {
    if (this.size === 0) this.#parts.env.timers.start(this.#timer, TICK_MS)
    this.#startRound(this.#waiting.add(entry, level, from, done))
  }

  failAll(): void {
    this.#reply(this.#waiting.removeAll(), NO_QUORUM)
  }

  #tick(): void {
    const { env } = this.#parts
    if (env.hasLeft()) return this.failAll()
    env.timers.start(this.#timer, TICK_MS)
    for (let due = this.#waiting.dueRetries; due > 0; due--) this.#retry()
  }

  #retry(): void {
    const round = this.#waiting.nextRetry()
    if (round === undefined) return
    const { env, table, dissemination } = this.#parts
    const { key: entry, from } = round
    // The peers' acknowledgements mean nothing for an entry that this node has dropped, as after an expiry.
    if (env.hasLeft() || table.find(entry.name) !== entry)
      return this.#reply(this.#waiting.settle(round), NO_QUORUM)
    // A peer without a backlog would count as having the write, even if it refused it, or joined later.
    dissemination.queueUnsentChanges(entry, from)
    env.requestFlush()
    this.#startRound(round)
  }

  #startRound(round: Round<Entry>): void {
    const { members } = this.#parts
    const { key: entry, from, level, timeoutMs } = round
    const voters = members.hasJoined ? members.otherVoters : undefined
    this.#confirm(entry, from, { ...level, timeoutMs }, (result) =>
      this.#roundEnded(round, result, voters),
    )
  }

  /** `voters` are the peers that the round began with, or undefined if this node had not joined. */
  #roundEnded(
    round: Round<Entry>,
    result: WriteResult,
    voters: readonly string[] | undefined,
  ): void {
    const { env, members } = this.#parts
    if (result.type === 'Success') {
      this.#reply(this.#waiting.settle(round), result)
      // A majority is back, so the other retries need not wait for a tick.
      if (round.isRetry) env.runAsMicrotask(() => this.#retry())
      return
    }
    const reason = result.type === 'Shortfall' ? result.reason : result.type
    // Waiting cannot help if the same members have refused the write, or all are exiting.
    const isRefused =
      reason === 'NotEnoughReplicas' && voters?.join() === members.otherVoters.join()
    if (isRefused || env.hasLeft()) return this.#reply(this.#waiting.settle(round), NO_QUORUM)
    this.#waiting.postpone(round, reason === 'Timeout')
    if (!round.isRetry && this.size > 0)
      env.limitedLog.warn({ key: round.key.name, reason, waiting: this.size }, WAITING)
  }

  #reply(callers: readonly Done[], result: WriteResult): void {
    if (this.size === 0) this.#parts.env.timers.cancel(this.#timer)
    for (const done of callers) done(result)
  }
}

/** The estimated memory of a waiting write, with its promises and a small caller. */
const WRITE_BYTES = 2_500
const TICK_MS = 250
const WAITING =
  'replicated write is waiting for a majority. It is applied on this node. Check that the members are reachable, and the store of a durable key'
