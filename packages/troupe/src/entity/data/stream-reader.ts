/** Reads the committed entries of a stream from the store, without the entity's owner. */
import type { Persistence } from '@troupe/persistence'
import { TroupeError } from '../../errors.ts'
import { decodeRecord, qualified } from '../record.ts'
import { readable } from '../stored-entity.ts'
import { boundsOf, decodeEntry, entryPaths, inEra, seqOf, textOf, windowOf } from './layout.ts'
import { PAGE_BYTES, PAGE_ROWS } from './merged-rows.ts'
import { checkStreamOptions, type StreamPage, type StreamRequest } from './stream-client.ts'

/** The entries of an era never change, so the record and the rows need not come from one snapshot. */
export async function readStreamPage(
  persistence: Persistence,
  { type, id, name, era: knownEra, after, before, last }: StreamRequest,
): Promise<StreamPage> {
  checkStreamOptions({ after, before, last })
  const storeId = qualified(type, id)
  const label = `stream ${name} of ${storeId}`
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const { state } = await persistence.peek(storeId)
    const data = state && readable(storeId, () => decodeRecord(state, storeId).data)
    const era = data?.era
    if (knownEra !== undefined && knownEra !== era) {
      const message = `${label} was deleted while it was being read; read it from its start`
      throw new TroupeError('STREAM_RESET', message)
    }
    const window = windowOf(boundsOf(data, name), { after, before, last }, label)
    if (era === undefined || window.after + 1 === window.before) return { entries: [] }
    const range = {
      ...inEra(era, entryPaths(name, window)),
      limit: PAGE_ROWS,
      bytesMax: PAGE_BYTES,
    }
    const rows = await persistence.rowRange(storeId, range)
    // Rows are missing if a trim or deletion came between the two reads. The record then says which.
    const gap = rows.findIndex(({ key }, i) => seqOf(key) !== window.after + 1 + i)
    const page = gap < 0 ? rows : rows.slice(0, gap)
    if (page.length === 0) continue
    const entries = readable(storeId, () =>
      page.map(({ key, bytes }) => decodeEntry(key, textOf(bytes))),
    )
    const next = { after: window.after + page.length, before: window.before, era }
    return next.after + 1 < next.before ? { entries, next } : { entries }
  }
  const message = `the oldest entries of ${label} were gone in ${ATTEMPTS} reads in a row; read fewer with { last }, or trim later`
  throw new TroupeError('STREAM_TRIMMED', message)
}

const ATTEMPTS = 5
