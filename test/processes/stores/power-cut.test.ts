/** The files that a power cut leaves in a folder store. */
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { LmdbPages } from '@troupe/storage'
import { lmdbStore as stateStore } from '@troupe/persistence/lmdb'
import { lmdbStore as keyStore } from '@troupe/replicator/lmdb'
import { DamagedCopy } from '@troupe/replicator/spi'
import { open } from 'lmdb'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { folderSlots } from '../../../packages/troupe/src/store/transfer/key-files.ts'

let folder: string
let path: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-power-'))
  path = join(folder, 'keys-a.mdb')
  return () => rmSync(folder, { recursive: true })
})

/** Opens the slot's file as its owner, writes the records, and returns the numbers that it held before. */
async function openAndWrite(...numbers: number[]): Promise<number[]> {
  const store = keyStore({ path })
  const before = await store.load()
  for (const number of numbers) await store.write(new Map([[number, Uint8Array.of(number)]]))
  await store.close()
  return [...before.keys()]
}

const readAsOtherSlot = async () => [...(await folderSlots(folder, 'b').load('a')).keys()]
const zero = (file: string) => writeFileSync(file, Buffer.alloc(statSync(file).size))

/** Adds a commit of which only the header has reached the disk before the machine restarted. */
async function cutPowerDuringCommit(): Promise<void> {
  const store = keyStore({ path })
  await store.load()
  const before = readFileSync(path)
  await store.write(new Map([[99, new Uint8Array(100)]]))
  await store.close()
  const after = readFileSync(path)
  const pageBytes = after.readUInt32LE(PAGE_BYTES_AT)
  const image = Buffer.concat([before], after.length)
  for (const at of [0, pageBytes]) after.copy(image, at, at, at + BOOT_ID_AT)
  for (const at of [0, pageBytes / 2, pageBytes]) image.writeBigInt64LE(1n, at + BOOT_ID_AT)
  writeFileSync(path, image)
}

const [PAGE_BYTES_AT, BOOT_ID_AT] = [48, 160]

// On Windows, LMDB flushes a commit's pages before it writes the header.
describe.skipIf(process.platform === 'win32')(
  'a file of durable keys whose last commit has only its header',
  () => {
    it.each([[[]], [[0]], [[0, 1]], [[0, 1, 2]]])(
      'has the confirmed records %j for another slot and for its owner',
      async (confirmed) => {
        await openAndWrite(...confirmed)
        await cutPowerDuringCommit()

        expect(await readAsOtherSlot()).toEqual(confirmed)
        expect(await openAndWrite()).toEqual(confirmed)
        expect(await readAsOtherSlot()).toEqual(confirmed)
        await openAndWrite(7)
        expect(await readAsOtherSlot()).toEqual([...confirmed, 7])
        expect(await openAndWrite()).toEqual([...confirmed, 7])
      },
    )
  },
)

it.skipIf(process.platform === 'win32')(
  'a file that LMDB has opened after a power cut in its first commit stores writes again',
  async () => {
    await openAndWrite()
    await cutPowerDuringCommit()
    await open({ path, noSubdir: true }).close()

    await openAndWrite(0, 1)

    expect(await openAndWrite()).toEqual([0, 1])
  },
)

describe('a zeroed file', () => {
  it('is new if it never had a commit', async () => {
    await openAndWrite()
    zero(path)

    expect(await folderSlots(folder, 'b').headers()).toEqual(new Map())
    expect(await openAndWrite(0)).toEqual([])
    expect(await openAndWrite()).toEqual([0])
  })

  it('is refused and left unchanged if it had a commit', async () => {
    await openAndWrite(0)
    zero(path)
    const { size } = statSync(path)

    await expect(openAndWrite()).rejects.toThrow('restore a backup')
    await expect(readAsOtherSlot()).rejects.toBeInstanceOf(DamagedCopy)
    expect(statSync(path).size).toBe(size)
  })

  it('that is only the lock of durable keys is replaced, and still keeps a second node out', async () => {
    await openAndWrite(0)
    zero(`${path}-owner`)
    const owner = keyStore({ path })

    expect((await owner.load()).size).toBe(1)
    await expect(openAndWrite()).rejects.toThrow('another node is using it')
    await owner.close()
  })

  it('does not keep the store of entities from opening, if it is the lock or the new file itself', async () => {
    const file = join(folder, 'state.mdb')
    await openAndWrite()
    for (const each of [file, `${file}-gate`])
      writeFileSync(each, Buffer.alloc(statSync(path).size))
    const store = stateStore({ path: file })

    await store.open()

    expect(await store.load('a', 0)).toMatchObject({ revision: 0 })
    await store.close()
  })
})

it.each(['EIO', 'EACCES', 'EMFILE'])(
  'a copy whose read fails with %s may be whole, so the read is repeated',
  async (code) => {
    await openAndWrite(0)
    const error = Object.assign(new Error(code), { code, syscall: 'read' })
    using _ = vi.spyOn(LmdbPages.prototype, 'readLatest').mockImplementation(() => {
      throw error
    })

    await expect(readAsOtherSlot()).rejects.toBe(error)
    await expect(folderSlots(folder, 'b').headers()).rejects.toBe(error)
  },
)
