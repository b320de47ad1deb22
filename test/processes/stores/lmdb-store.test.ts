import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lmdbStore } from '@troupe/replicator/lmdb'
import { afterAll, expect, it } from 'vitest'
import { aDurableStore } from '../../replicator/store-conformance.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-lmdb-'))
let files = 0
afterAll(() => rmSync(folder, { recursive: true }))

aDurableStore('a store in an LMDB file', () => {
  const path = join(folder, `${++files}.mdb`)
  return () => lmdbStore({ path })
})

it('that cannot be opened is not loaded, and named', async () => {
  await expect(lmdbStore({ path: folder }).load()).rejects.toThrow(folder)
})

it('a store without a file is refused: it would be gone with its process', () => {
  expect(() => lmdbStore({ path: '' })).toThrow('path must name a file, got ""')
})
