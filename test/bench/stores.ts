import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { encodeRecord } from '../../packages/troupe/src/record/record.ts'
import { Encoder } from '../../packages/troupe/src/store/transfer/format.ts'
import { importStore } from '../../packages/troupe/src/store/transfer/transfer.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'

export type Kind = 'postgres' | 'lmdb'

/** Those that this machine has. */
export function storeKinds(): Kind[] {
  return postgresPrograms() === undefined ? ['lmdb'] : ['postgres', 'lmdb']
}

/** An empty store that syncs to disk. */
export async function newStore(kind: Kind) {
  if (kind === 'postgres') {
    const server = await startPostgres(postgresPrograms() as string, 'on')
    return { store: server.url, remove: () => server.stop() }
  }
  const store = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  return { store, remove: async () => rmSync(store, { recursive: true }) }
}

type Item = Parameters<Encoder['add']>[0]

/** An entity with the encoded `state`, for `importItems`. */
export function entityItem(type: string, id: string, state: string) {
  const bytes = encodeRecord({ state }, 1).bytes as Buffer
  const head = { kind: 'entity' as const, id: `${type}|${id}`, revision: 1, tags: [type] }
  return { ...head, version: 1, stateRevision: 1, bytes }
}

/** An import stores what calls would have stored, in a fraction of the time. */
export async function importItems(store: string, items: Iterable<Item>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
  const path = join(folder, 'items.jsonl')
  const file = openSync(path, 'w')
  const encoder = new Encoder((bytes) => void writeSync(file, bytes), '')
  for (const item of items) encoder.add(item)
  encoder.finish()
  closeSync(file)
  await importStore(store, path, () => {}).finally(() => rmSync(folder, { recursive: true }))
}
