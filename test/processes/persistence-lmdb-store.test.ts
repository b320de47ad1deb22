import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { lmdbStore } from '@troupe/persistence/lmdb'
import { open } from 'lmdb'
import { afterAll, expect, it } from 'vitest'
import { aPersistenceStore } from '../persistence/store-conformance.ts'
import { root } from '../repo/repository.ts'

const folder = mkdtempSync(join(tmpdir(), 'troupe-states-'))
afterAll(() => rmSync(folder, { recursive: true }))

aPersistenceStore('a store of states in an LMDB file', () =>
  lmdbStore({ path: join(folder, 'states.mdb') }),
)

it('that cannot be opened says so', async () => {
  const path = join(folder, 'a-folder')
  mkdirSync(path)

  await expect(lmdbStore({ path }).open()).rejects.toThrow(`cannot open ${path}: it is a directory`)
})

it('needs a path: without one LMDB would keep everything in a file that it removes', () => {
  const path = process.env['NOT_SET'] as string

  expect(() => lmdbStore({ path })).toThrow('path must name a file, got undefined')
})

it('keeps every write while other processes open the file', async () => {
  // Memory, where there is some: the more writes a second, the sooner one is lost.
  const memory = '/dev/shm'
  const place = mkdtempSync(join(existsSync(memory) ? memory : tmpdir(), 'troupe-shared-'))
  const path = join(place, 'shared.mdb')
  const store = lmdbStore({ path })
  await store.open()
  const openers: ChildProcess[] = [1, 2, 3].map(() =>
    fork('test/processes/file-opener.ts', [path], {
      cwd: root,
      execArgv: ['--import', './scripts/ts-hook.mjs', '--conditions=@troupe/source'],
    }),
  )
  try {
    await Promise.all(openers.map((opener) => once(opener, 'message')))
    const state = { bytes: new Uint8Array(100), version: 1 }
    for (let after = 0; after < WRITES; after++) {
      const write = { id: 'one', epoch: 0, after, events: [], state, forgetUpTo: 0, tags: [] }
      expect(await store.write(write)).toEqual({ type: 'Written' })
    }
    expect(openers.map(({ exitCode }) => exitCode)).toEqual([null, null, null])
  } finally {
    for (const opener of openers) opener.kill('SIGKILL')
    await store.close()
    rmSync(place, { recursive: true })
  }
})

it('commits nothing while an opener holds the gate', async () => {
  const path = join(folder, 'gated.mdb')
  const store = lmdbStore({ path })
  await store.open()
  const state = { bytes: new Uint8Array(1), version: 1 }
  const write = (id: string) =>
    store.write({ id, epoch: 0, after: 0, events: [], state, forgetUpTo: 0, tags: [] })
  await write('first')
  const gate = open({ path: `${path}-gate`, noSubdir: true, overlappingSync: false })
  const { writes, seen } = gate.transactionSync(() => {
    // A full batch goes to the writer thread at once.
    const pending = Array.from({ length: 256 }, (_, i) => write(`e${i}`))
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
    return { writes: pending, seen: store.ids({ limit: 999 }) }
  })
  await Promise.all(writes)

  expect(await seen).toEqual(['first'])
  expect(await store.ids({ limit: 999 })).toHaveLength(257)
  await Promise.all([store.close(), gate.close()])
})

const WRITES = 500
