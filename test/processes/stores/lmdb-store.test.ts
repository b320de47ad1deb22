import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lmdbStore } from '@troupe/replicator/lmdb'
import { afterAll, expect, it } from 'vitest'
import { aDurableStore } from '../../replicator/store-conformance.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-lmdb-'))
let files = 0
afterAll(() => rmSync(folder, { recursive: true }))

aDurableStore('the LMDB store of durable keys', () => {
  const path = join(folder, `${++files}.mdb`)
  return () => lmdbStore({ path })
})

it("lmdbStore's load rejects with an error that names the path if the file cannot be opened", async () => {
  await expect(lmdbStore({ path: folder }).load()).rejects.toThrow(folder)
})

it('lmdbStore throws for an empty path', () => {
  expect(() => lmdbStore({ path: '' })).toThrow('path must name a file, got ""')
})
