import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { lmdbStore } from 'troupe/replicator/lmdb'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { program, sampleFolder, troupe, troupeStart } from '../support/troupe-command.ts'

const sizeOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.size ?? 0

function scratch() {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

it("a node under traffic keeps its store's size through ten interrupted exports", async () => {
  const folder = scratch()
  const store = join(folder, 'store')
  await using node = await troupeStart(folder, {
    TROUPE_STORE: store,
    TROUPE_TOKEN: 'the-token-of-the-tests',
  })
  // Large states make an export last long enough to be interrupted.
  for (let id = 0; id < 40; id++) await node.client.counter(`${id}`).note('x'.repeat(500_000))
  let count = 0
  const write = async (times: number) => {
    for (let i = 0; i < times; i++) expect(await node.client.counter('hot').add(1)).toBe(++count)
  }
  await write(50)
  const before = sizeOf(join(store, 'state.mdb'))

  for (let interrupted = 0, round = 0; interrupted < 10; round++) {
    expect(round).toBeLessThan(30)
    const name = `backup-${round}.jsonl`
    const command = troupe(folder, ['export', '--store', store, '--out', name])
    let hasEnded = false
    void command.ended.then(() => (hasEnded = true))
    const hasBegun = () =>
      hasEnded ||
      readdirSync(folder).some((file) => file.includes(name) && sizeOf(join(folder, file)) > 0)
    while (!hasBegun()) await sleep(2)
    await write(1)
    if ((await command.stop(round % 2 === 0 ? 'SIGINT' : 'SIGKILL')).code !== 0) interrupted++
    await write(100)
  }

  // With a dead reader, each commit adds about 20 kB, so each round would add 2 MB.
  expect(sizeOf(join(store, 'state.mdb')) - before).toBeLessThan(500_000)
})

it('the store of durable keys keeps its size after a reader was killed', async () => {
  const path = join(scratch(), 'keys.mdb')
  const store = lmdbStore({ path, fsync: false })
  onTestFinished(() => store.close())
  await store.load()
  const write = async (times: number) => {
    for (let i = 0; i < times; i++) await store.write(new Map([[1, new Uint8Array(100).fill(i)]]))
  }
  await write(20)
  const script = `const file = require('lmdb').open({ path: process.argv[1], noSubdir: true, readOnly: true })
    file.useReadTransaction(); console.log('reading'); setInterval(() => {}, 1000)`
  const reader = program(root, [process.execPath, '-e', script, path])
  await reader.line('reading')
  await reader.stop('SIGKILL')
  const before = sizeOf(path)
  await write(300)

  expect(sizeOf(path) - before).toBeLessThan(200_000)
})
