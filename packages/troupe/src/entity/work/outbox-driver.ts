import { runOutsideAsyncContext } from '@troupe/actor/spi'
import { qualified } from '../../record/record.ts'
import type { Batch } from '../../record/work/outbox.ts'
import type { StoredEntity } from '../stored-entity.ts'

/** Delivers one entity's sends, outside its mailbox. `Outbox` decides which batches start, and when. */
export class OutboxDriver {
  /** The batches in flight, each with the loaded entity that sent it. */
  readonly #deliveries = new Map<AbortController, StoredEntity>()

  plan(entity: StoredEntity): void {
    if (entity.failure !== undefined) return this.#abort(entity)
    if (entity.record.sendAt > entity.now()) return
    const { outbox } = entity.record
    // Run detached, so that a batch continues the traces of its sends instead of the current call's trace.
    runOutsideAsyncContext(() => {
      if (outbox.unreadRows !== undefined) void entity.readOutbox()
      for (const batch of outbox.start(entity.now())) this.#start(entity, batch)
    })
  }

  /**
   * Starts a batch, or postpones it if memory is short. The new due time is stored, so that the sending entity need not
   * stay loaded.
   */
  #start(entity: StoredEntity, batch: Batch): void {
    const { budget, system, timers } = entity.owner.environment
    const pauseMs = budget.deliveries.acquire(batch, timers.elapsed())
    if (pauseMs === 0) return void this.#deliver(entity, batch)
    const jitter = 0.5 + system.platform.random.next() / 2
    entity.record.outbox.postpone(batch, Math.ceil(entity.now() + pauseMs * jitter))
    entity.changed()
  }

  /**
   * Aborts a discarded entity's deliveries. A late retry could otherwise apply a send twice, if the entity's next owner
   * has already released the send's receipt.
   */
  #abort(entity: StoredEntity): void {
    for (const [delivery, sender] of this.#deliveries) if (sender === entity) delivery.abort()
  }

  async #deliver(entity: StoredEntity, batch: Batch): Promise<void> {
    const { budget, caller, metrics, system, timers } = entity.owner.environment
    const { outbox } = entity.record
    const cancel = timers.after(SLOW_BATCH_MS, () => {
      outbox.markSlow(batch)
      this.plan(entity)
    })
    const delivery = new AbortController()
    this.#deliveries.set(delivery, entity)
    const { delivered, reason } = await caller.deliver(batch, entity.storeId, delivery.signal)
    cancel()
    budget.deliveries.release(batch)
    this.#deliveries.delete(delivery)
    if (entity.failure !== undefined) return
    const failed = reason === undefined ? reason : { reason, jitter: system.platform.random.next() }
    const { failures, lastError } = outbox.finished(batch, delivered, failed, entity.now())
    if (failed !== undefined) {
      const [target, method] = [qualified(batch.type, batch.id), batch.sends[delivered]?.method]
      metrics.sendFailures++
      entity.log.warn(
        { target, method, failures, reason: lastError },
        'send failed; it will be retried, and later sends to this target wait',
      )
    }
    entity.proceed()
    if (failed !== undefined || outbox.needsWrite) entity.changed()
  }
}

const SLOW_BATCH_MS = 2_000
