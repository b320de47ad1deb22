import type { StoredEntity } from '../stored-entity.ts'
import type { EntityData } from './entity-data.ts'
import { isLastPage, PAGE_BYTES, PAGE_ROWS } from './merged-rows.ts'

/**
 * Erases the hidden rows of an entity, a page in each write, until none is left or the entity is discarded.
 * No transaction can see these rows, so it needs no turn.
 */
export async function eraseGarbage(entity: StoredEntity, data: EntityData): Promise<void> {
  const { environment, definition } = entity.owner
  const { eraseLimit } = environment
  while (data.garbage !== undefined && entity.failure === undefined) {
    if (!eraseLimit.tryAcquire(definition.name))
      await new Promise<void>((resolve) => eraseLimit.wait(definition.name, resolve))
    try {
      const { garbage } = data
      // The hidden rows may themselves be waiting for a write.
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
      eraseLimit.release(definition.name)
    }
  }
}
