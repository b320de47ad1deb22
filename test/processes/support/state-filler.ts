/**
 * `state-filler.ts FOLDER ROUNDS`: again and again fills the disk under a store of states and makes room
 * again. Prints how many writes were confirmed and how many failed, and which confirmed ones are not
 * there when the store is opened again.
 */
import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { lmdbStore } from '@troupe/persistence/lmdb'

const [folder = '', rounds = ''] = process.argv.slice(2)
const path = join(folder, 'states.mdb')
const ballast = join(folder, 'ballast')
const revisions = new Map<string, number>()
const count = { confirmed: 0, failed: 0 }
let store = lmdbStore({ path })
await store.open()

async function write(id: string, size: number): Promise<boolean> {
  const after = revisions.get(id) ?? 0
  const state = { bytes: new Uint8Array(size).fill(after + 1), version: 1 }
  const change = { id, epoch: 0, after, events: [], state, forgetUpTo: 0, tags: [] }
  try {
    const { type } = await store.write(change)
    if (type !== 'Written') throw new Error(`${id} after ${after}: ${type}`)
    revisions.set(id, after + 1)
    count.confirmed++
    return true
  } catch (error) {
    // A page that fits in part is an input/output error to LMDB.
    if (!/No space|Input\/output/.test(String(error))) throw error
    count.failed++
    return false
  }
}

for (let round = 0; round < Number(rounds); round++) {
  fillDisk()
  // The file has room of its own for some more.
  for (let i = 0; await write(`state-${i % 50}`, 5_000); i++) {
    if (i === 5_000) throw new Error('a full disk takes everything')
  }
  await Promise.all([1, 2, 3].map((i) => write(`together-${i}`, 50_000)))
  rmSync(ballast)
  for (let i = 0; i < 10; i++) if (!(await write(`roomy-${i}`, 100))) throw new Error('no room')
}
await store.close()
store = lmdbStore({ path })
await store.open()
const lost: string[] = []
for (const [id, revision] of revisions) {
  const loaded = await store.load(id, 0)
  const isThere = loaded.type === 'Loaded' && loaded.revision === revision
  if (!isThere || loaded.state?.bytes[0] !== revision % 256) lost.push(id)
}
console.log(JSON.stringify({ ...count, lost }))
await store.close()

function fillDisk(): void {
  for (const size of [65_536, 4_096, 1]) {
    try {
      for (;;) appendFileSync(ballast, new Uint8Array(size))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    }
  }
}
