import type { Write } from '@troupe/persistence'
import { isLastPage } from '../../record/data/merged-rows.ts'
import { encodeRecord, qualified, rowsOf } from '../../record/record.ts'
import type { Owner } from '../stored-entity.ts'

/**
 * Erases an entity's collections and streams in pages, so that no write is too large. The first write marks the entity
 * as deleted. If the purge is then interrupted, the entity erases the remaining rows itself. Returns the revision for
 * the caller's final write, which removes the record and the last page.
 */
export async function purgeRows(
  { environment, definition, id: name, epoch }: Owner,
  { after, fence }: Pick<Write, 'after' | 'fence'>,
  onPurge: () => void,
): Promise<number> {
  const { persistence, timers } = environment
  const id = qualified(definition.name, name)
  const all = rowsOf('d')
  for (let [from, revision] = [all.from, after]; ; revision++) {
    const range = { from, to: all.to, limit: PAGE_ROWS, bytesMax: PAGE_BYTES }
    const page = await persistence.rowRange(id, range)
    if (isLastPage(page, range)) return revision
    const to = `${page.at(-1)?.key}\0`
    const others = [
      { from: '', to: all.from },
      { from: all.to, to: '\u{10FFFF}' },
    ]
    const ranges = [{ from, to }, ...(revision === after ? others : [])]
    onPurge()
    const outcome = await persistence.write({
      id,
      epoch,
      after: revision,
      fence,
      events: [],
      forgetUpTo: revision,
      state: encodeRecord({ data: { erasing: to } }, 1),
      tags: [],
      expiresAt: Math.floor(timers.now()),
      rows: ranges.map((each) => ({ type: 'DeleteRange', ...each })),
    })
    // The caller's final write will detect and report why this write failed.
    if (outcome.type !== 'Written') return revision
    from = to
  }
}

const PAGE_ROWS = 5_000
const PAGE_BYTES = 4 * 1024 * 1024
