import {
  ActorCell,
  type Gate,
  mailboxSize,
  RuntimeEntry,
  stopAfterMailbox,
} from '@troupe/actor/spi'

/**
 * An entity's actor cell. It distinguishes *routed* messages, sent to the entity's id, from *direct* ones, sent to this
 * incarnation's ref. Only routed messages may go to the next incarnation: a direct one could be a stale result, or the
 * tick of a loop that the next incarnation starts again.
 */
export class EntityCell extends ActorCell {
  /** The last handled message that was sent to this incarnation's ref, in case the handler stashes it. */
  lastDirectMessage: unknown = undefined
  intake:
    | { admits(message: unknown): boolean; readonly hasWork?: boolean; isMoving?: boolean }
    | undefined = undefined
  /** How many routed messages the mailbox has accepted. It wraps around, to stay a small integer. */
  routedCount = 0
  /** The entity's id, by which the region finds its record. */
  entityId = ''

  enqueueRouted(message: unknown): void {
    const { tap } = this.dispatcher
    tap?.tracer?.onEntityMessage(this, message)
    // Exempt the message from the dispatcher's load shedding: `intake` does its own, and needs every admitted message
    // delivered.
    if (this.intake !== undefined) this.dispatcher.attempts.forget(message)
    if (this.intake?.admits(message) === false) return
    if (this.dispatcher.current === this) this.recordIfSentInSetup()
    this.routedCount = (this.routedCount + 1) & 0x3fff_ffff
    if (tap === null) this.enqueue(message)
    else tap.tell(this, message)
  }

  private recordIfSentInSetup(): void {
    if (this.system.cellInSetup !== this) return
    sentInSetup.set(this, (sentInSetup.get(this) ?? new Set<number>()).add(this.routedCount))
  }

  /** Whether the entity's own setup has sent the routed message with this index. The next setup sends it again. */
  wasSentInSetup(index: number): boolean {
    return sentInSetup.get(this)?.has(index) === true
  }

  /**
   * Whether the entity has received exactly `count` routed messages, excluding those from its setup, and consumed none.
   */
  hasExactlyUnconsumed(count: number | undefined): boolean {
    const waiting = mailboxSize(this) + (this.extras?.stash?.size ?? 0)
    const { routedCount } = this
    return waiting >= routedCount && routedCount - (sentInSetup.get(this)?.size ?? 0) === count
  }

  override onOverflow(entry: unknown): void {
    if (isRoutedById(entry)) this.routedCount--
  }

  override run(throughput: number): void {
    super.run(throughput)
    // Release the last message, so that an idle entity does not keep it in memory. If the actor is suspended (`suspension`),
    // an async handler may still stash it, and `wrapForStash` must then recognize it.
    if (this.extras?.suspension === undefined) this.lastDirectMessage = undefined
  }

  override tell(sent: unknown): void {
    const message = this.dispatcher.tap?.withOwnRefs(this, sent) ?? sent
    if (message === undefined || this.isTerminated) this.enqueue(message)
    else if (this.dispatcher.tap?.tracer?.intercept(this, message) !== true)
      this.enqueueObserved(this.dispatcher.tap?.contextForMessage(this, message), message, DIRECT)
  }

  override enqueueRuntimeEntry(entry: RuntimeEntry): void {
    if (entry.type === 'Adapted') {
      const adapt = entry.subject as (reply: unknown) => unknown
      entry.subject = (reply: unknown): unknown => (this.lastDirectMessage = adapt(reply))
    }
    super.enqueueRuntimeEntry(entry)
  }

  override wrapForStash(message: unknown): unknown {
    const isDirect = message === this.lastDirectMessage
    this.lastDirectMessage = undefined
    if (!isDirect) return super.wrapForStash(message)
    return new RuntimeEntry(
      'Observed',
      DIRECT,
      message,
      this.dispatcher.tap?.contextForStash(this, message),
    )
  }

  /** Whether routed messages are still unhandled. Queues a marker to find out, so callers must poll. */
  hasUnhandledRouted(): boolean {
    const last = markers.get(this) ?? { routed: 0, isQueued: false }
    if (last.routed === this.routedCount) return last.isQueued
    const marker = { routed: this.routedCount, isQueued: true }
    markers.set(this, marker)
    const withholds = (): boolean => {
      marker.isQueued = false
      // Stashed messages are not handled yet, so the next poll queues another marker.
      if ((this.extras?.stash?.size ?? 0) > 0) marker.routed = -1
      return true
    }
    stopAfterMailbox(this, { withholds })
    return true
  }

  /**
   * Removes and returns all mailbox entries. The caller must restore internal ones, such as signals, with `putBack`.
   */
  takeMailbox(): unknown[] {
    return Array.from({ length: mailboxSize(this) }, () => {
      const entry = this.firstMessage !== undefined ? this.firstMessage : this.queue?.take()
      this.firstMessage = undefined
      if (entry instanceof RuntimeEntry && entry.type === 'Observed') this.runtimeEntryCount--
      return entry
    })
  }
}

/**
 * Whether a mailbox or stash entry was sent to the entity's id. Direct messages, even remote ones, have a `Gate` as
 * `subject`.
 */
export function isRoutedById(entry: unknown): boolean {
  return (
    !(entry instanceof RuntimeEntry) || (entry.type === 'Observed' && entry.subject === undefined)
  )
}

/** The last marker that `hasUnhandledRouted` has queued in a cell, and the count of routed messages ahead of it. */
const markers = new WeakMap<EntityCell, { routed: number; isQueued: boolean }>()

const sentInSetup = new WeakMap<EntityCell, Set<number>>()

const DIRECT: Gate = {
  withholds: ({ value }, cell) => {
    ;(cell as EntityCell).lastDirectMessage = value
    return false
  },
}
