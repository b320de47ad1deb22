import type { Row } from '@troupe/persistence'
import type { KeyRange } from '../../record/record.ts'
import type { WorkLimit } from '../work/work-limit.ts'
import type { EntityData } from '../../record/data/entity-data.ts'
import { isLastPage, PAGE_BYTES, PAGE_ROWS } from '../../record/data/merged-rows.ts'

interface Erasing {
  readonly failure: unknown
  durable(): Promise<unknown>
  firstRows(range: KeyRange, limit: number, bytesMax: number): Promise<readonly Row[]>
  changed(): void
}

/**
 * Erases an entity's deleted or trimmed rows, one page per write, until done or the entity is discarded. Transactions
 * can run meanwhile, because these rows are invisible to them.
 */
export async function eraseGarbage(
  entity: Erasing,
  data: EntityData,
  limit: WorkLimit,
  type: string,
): Promise<void> {
  while (data.garbage !== undefined && entity.failure === undefined) {
    if (!limit.tryAcquire(type)) await new Promise<void>((resolve) => limit.wait(type, resolve))
    try {
      const { garbage } = data
      // Wait for pending writes, which may contain rows to erase.
      if (garbage === undefined || (await entity.durable()) !== undefined) return
      const range = { from: garbage.from, to: garbage.to, limit: PAGE_ROWS, bytesMax: PAGE_BYTES }
      const page = await entity.firstRows(range, range.limit, range.bytesMax)
      if (entity.failure !== undefined) return
      data.erase(
        garbage,
        page.map(({ key }) => key),
        isLastPage(page, range),
      )
      entity.changed()
      await entity.durable()
    } finally {
      limit.release(type)
    }
  }
}
