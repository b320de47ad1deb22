import { reasonOf } from '@troupe/actor/spi'
import { isPostgres } from '../store-setting.ts'
import { TroupeError } from '../../errors.ts'
import { DraftFile, type InputFile, isStoreFile, openInput } from './export-file.ts'
import { Decoder, Encoder, LineError } from './format.ts'
import { OWN_PREFIX } from '../own-record.ts'
import { type Counts, describe, type Item, type Source, type Target } from './items.ts'
import { rosterOf } from './settings.ts'

/** Receives frequent progress updates. `share` is from 0 to 1, or undefined if unknown. */
export type Progress = (
  phase: 'Exporting' | 'Checking' | 'Importing' | 'Finishing',
  counts: Counts,
  share: number | undefined,
) => void

export interface Summary {
  readonly place: string
  readonly counts: Counts
}

export async function sourceOf(store: string): Promise<Source> {
  return isPostgres(store)
    ? new (await import('./postgres-source.ts')).PostgresSource(store)
    : new (await import('./lmdb-source.ts')).FolderSource(store)
}

/**
 * Exports the store to `out`, or rejects with EXPORT_FAILED. When `signal` aborts, the incomplete file is removed
 * synchronously.
 */
export async function exportStore(
  store: string,
  out: string,
  { createdAt, progress, signal }: { createdAt: string; progress: Progress; signal?: AbortSignal },
): Promise<Summary> {
  checkIsPath(out, 'EXPORT_FAILED')
  const source = await sourceOf(store)
  let file: DraftFile | undefined
  try {
    if (!isPostgres(store) && isStoreFile(store, out))
      throw new Error('that name is reserved for a file of the store; choose another')
    const draft = (file = new DraftFile(out))
    signal?.addEventListener('abort', () => draft.discard())
    let [done, total, own] = [0, 0, 0]
    const encoder: Encoder = new Encoder((bytes) => {
      draft.write(bytes)
      progress('Exporting', encoder.counts, total > 0 ? Math.min(done / total, 1) : undefined)
    }, createdAt)
    const add = (item: Item): void => {
      done++
      if (isOwnRecord(item)) own++
      encoder.add(item)
    }
    await source.read(add, (items) => (total = items))
    encoder.finish()
    draft.publish()
    return {
      place: source.place,
      counts: { ...encoder.counts, entity: encoder.counts.entity - own },
    }
  } catch (cause) {
    const message = `cannot export the store (${source.place}) to ${out}: ${reasonOf(cause)}`
    throw new TroupeError('EXPORT_FAILED', message, { cause })
  } finally {
    file?.discard()
    await source.close()
  }
}

/** A summary does not count these among the entities. */
function isOwnRecord(item: Item): boolean {
  return item.kind === 'entity' && item.id.startsWith(OWN_PREFIX)
}

/** Imports a file, checking all of it before changing the store. Rejects with IMPORT_FAILED. */
export async function importStore(
  store: string,
  path: string,
  progress: Progress,
): Promise<Summary & { readonly slots: readonly string[] }> {
  checkIsPath(path, 'IMPORT_FAILED')
  const target: Target = isPostgres(store)
    ? new (await import('./postgres-target.ts')).PostgresTarget(store)
    : new (await import('./lmdb-target.ts')).FolderTarget(store)
  let file: InputFile | undefined
  let outcome = 'Nothing was imported'
  try {
    file = await openInput(path)
    await target.check()
    await read(file, target, (_, counts, share) => progress('Checking', counts, share))
    await target.begin()
    outcome = 'No node starts on the store until troupe import is run again and succeeds'
    const records = new Map<string, string>()
    const slots: string[] = []
    let own = 0
    const counts = await read(file, target, (items, soFar, share) => {
      progress('Importing', soFar, share)
      for (const item of items) {
        if (isOwnRecord(item)) own++
        if (item.kind === 'slot') slots.push(item.slot)
        if (item.kind === 'setting') records.set(item.name, item.value)
      }
      return target.write(items.filter((item) => item.kind !== 'slot' && item.kind !== 'setting'))
    })
    if (slots.length > 0) records.set(...rosterOf(slots))
    progress('Finishing', counts, undefined)
    await target.finish(records)
    return { place: target.place, counts: { ...counts, entity: counts.entity - own }, slots }
  } catch (cause) {
    const message = `cannot import ${path} into the store (${target.place}): ${reasonOf(cause)}. ${outcome}`
    throw new TroupeError('IMPORT_FAILED', message, { cause })
  } finally {
    await Promise.allSettled([file?.close(), target.close()])
  }
}

/** The error omits the URL, which may hold a password. */
function checkIsPath(path: string, code: 'EXPORT_FAILED' | 'IMPORT_FAILED'): void {
  if (!path.includes('://')) return
  const message = 'the export file must be a local path, not a URL; pass the database in --store'
  throw new TroupeError(code, message)
}

async function read(
  file: InputFile,
  target: Target,
  take: (items: readonly Item[], counts: Counts, share: number) => Promise<void> | void,
): Promise<Counts> {
  const items: Item[] = []
  const decoder = new Decoder((item, line) => {
    const refusal = target.refusalOf(item)
    if (refusal !== undefined) {
      const remedy = 'import into another store, or change it in its source and export again'
      throw new LineError(line, `${describe(item)} does not fit: ${refusal}; ${remedy}`)
    }
    items.push(item)
  })
  let position = 0
  for await (const chunk of file.chunks()) {
    decoder.push(chunk)
    position += chunk.length
    await take(items.splice(0), decoder.counts, position / file.size)
  }
  decoder.finish()
  return decoder.counts
}
