import type { BigIntStats } from 'node:fs'
import { type FileHandle, mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { folderStorage } from './folder-store.ts'

it.each([
  [
    'the same NTFS file id means the original file',
    0x1_0000_0000_0007n,
    0x1_0000_0000_0007n,
    false,
  ],
  [
    'a different NTFS sequence number means a copied file',
    0x1_0000_0000_0007n,
    0x2_0000_0000_0007n,
    true,
  ],
  ['a file id without a sequence number means a copied file', 7n, 7n, true],
])(
  'folderStorage on Windows decides by the file id whether a file with a changed creation time was copied: %s',
  async (_, written, read, isCopy) => {
    const folder = await mkdtemp(join(tmpdir(), 'troupe-edge-'))
    const storage = await folderStorage(folder)
    onTestFinished(async () => {
      vi.restoreAllMocks()
      await storage.close?.()
      await rm(folder, { recursive: true })
    })
    const handle = await open(import.meta.filename)
    await handle.close()
    vi.spyOn(process, 'platform', 'get').mockReturnValue('win32')
    vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'stat')
      .mockResolvedValueOnce({ ino: written, birthtimeNs: 2n } as BigIntStats)
      .mockResolvedValueOnce({ ino: read, birthtimeNs: 1n } as BigIntStats)

    await storage.update('counts', () => Uint8Array.of(5))
    const change = vi.fn<() => undefined>()
    await storage.update('counts', change)
    expect(change).toHaveBeenCalledWith(Buffer.of(5), isCopy)
  },
)

it('folderStorage on NTFS does not mistake a file in the format of release 0.7.0 for a copied file', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'troupe-edge-'))
  const storage = await folderStorage(folder)
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await storage.close?.()
    await rm(folder, { recursive: true })
  })
  const stats = { ino: 0x1_0000_0000_0007n, birthtimeNs: 2n } as BigIntStats
  const identity = new Uint8Array(BigUint64Array.of(stats.ino, stats.birthtimeNs).buffer)
  const handle = await open(join(folder, 'counts'), 'w')
  await handle.writeFile(Buffer.of(5, ...identity))
  await handle.close()
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32')
  vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'stat').mockResolvedValue(stats)

  const change = vi.fn<() => Uint8Array>(() => Uint8Array.of(6))
  await storage.update('counts', change)
  expect(change).toHaveBeenCalledWith(Buffer.of(5), false)
  expect(await readFile(join(folder, 'counts'))).toEqual(Buffer.of(6, ...identity))
})
