import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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
