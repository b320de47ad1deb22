import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { FolderRecords } from './folder-store.ts'

async function emptyRecords(): Promise<FolderRecords> {
  const records = new FolderRecords(mkdtempSync(join(tmpdir(), 'troupe-records-')))
  onTestFinished(() => rmSync(records.place, { recursive: true }))
  await records.open()
  return records
}

it('FolderRecords lets exactly one of several concurrent swaps succeed', async () => {
  const records = await emptyRecords()
  const values = ['a', 'b', 'c', 'd']
  for (let version = 0; version < 20; version++) {
    const won = await Promise.all(values.map((value) => records.swap('roster', version, value)))
    expect(values.filter((_, i) => won[i])).toEqual([(await records.read('roster'))?.value])
  }
})

it.runIf(process.platform === 'win32')(
  'FolderRecords.swap on Windows fails with EBUSY while the lock file is open, and succeeds after it is closed',
  async () => {
    const records = await emptyRecords()
    await records.swap('roster', 0, 'a')
    const lock = openSync(join(records.place, 'coordination/roster/lock'), 'w')
    const blocked = records.swap('roster', 1, 'b').finally(() => closeSync(lock))
    await expect(blocked).rejects.toMatchObject({ code: 'EBUSY' })
    expect(await records.swap('roster', 1, 'c')).toBe(true)
  },
)
