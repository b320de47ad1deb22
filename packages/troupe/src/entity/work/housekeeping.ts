/** Erases receipts (stored call results) that no retry needs. Runs between the entity's calls. */
import { runOutsideAsyncContext } from '@troupe/actor/spi'
import { EXPIRIES } from '../../record/history/receipt-rows.ts'
import type { Receipt } from '../../record/history/receipt.ts'
import { unqualified } from '../../record/record.ts'
import type { StoredEntity } from '../stored-entity.ts'

/** Releases the receipts of call ids under which no further attempt will be made. */
export async function releaseReceipts(entity: StoredEntity, ids: readonly string[]): Promise<void> {
  const { history } = entity.record
  for (let i = 0; i < ids.length && entity.failure === undefined; i += LOOKUP_MAX) {
    const some = ids.slice(i, i + LOOKUP_MAX)
    if (history.hasRows) await entity.lookUp(some)
    for (const id of some) {
      if (history.release(id, entity.now())) entity.record.isUntidy = true
      history.rows.forget(id)
    }
    // Skip the write if the entity has state and no receipts in separate rows. Its next write stores the removal, or
    // else `sweepReceipts` erases the receipts later.
    if (entity.record.isUntidy && (history.hasRows || entity.record.state === undefined))
      entity.changed()
  }
}

/**
 * Erases a page of expired receipts. Some receipts are kept for a reminder, send or task of another entity, the holder.
 * Asks each holder which work has finished, and passes that work's receipt ids to `release`. `asking` resolves after
 * the last request.
 */
export async function sweepReceipts(
  entity: StoredEntity,
  release: (ids: readonly string[]) => void,
): Promise<{ readonly asking?: Promise<void> }> {
  const { history } = entity.record
  let heldRows: string[] = []
  if (history.hasRows) {
    await entity.durable()
    const page = await entity.firstRows(EXPIRIES, PAGE)
    heldRows = history.rows.sweep(page, page.length < PAGE, entity.now())
    await entity.lookUp(heldRows)
  }
  if (entity.failure !== undefined) return {}
  const held = history.sweep(heldRows, entity.now())
  for (const id of heldRows) history.rows.forget(id)
  entity.changed()
  const byHolder = new Map<string, Map<string, string[]>>()
  for (const { id, holder, work = id } of held as Required<Receipt>[]) {
    const works = byHolder.get(holder as string) ?? new Map<string, string[]>()
    byHolder.set(holder as string, works.set(work, [...(works.get(work) ?? []), id]))
  }
  return byHolder.size > 0
    ? { asking: runOutsideAsyncContext(() => askHolders(entity, byHolder, release)) }
    : {}
}

async function askHolders(
  entity: StoredEntity,
  byHolder: ReadonlyMap<string, ReadonlyMap<string, readonly string[]>>,
  release: (ids: readonly string[]) => void,
): Promise<void> {
  for (const [holder, works] of byHolder) {
    const all = [...works.keys()]
    for (let i = 0; i < all.length && entity.failure === undefined; i += PAGE) {
      const { caller } = entity.owner.environment
      const finished = await caller.finishedWork(unqualified(holder), all.slice(i, i + PAGE))
      if (finished.length > 0) release(finished.flatMap((work) => works.get(work) ?? []))
    }
  }
}

const PAGE = 1_000
/** The most receipts per lookup in `releaseReceipts`. It is low because each receipt may hold a 1 MiB result. */
const LOOKUP_MAX = 64
