import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { lockFolder } from './lock-file.ts'

it("lockFolder follows the file system's case sensitivity when two paths differ only in letter case", async () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-lock-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  onTestFinished(await lockFolder(join(root, 'data'), 'launcher'))
  const other = join(root, 'DATA')
  const expected = existsSync(other) ? 'is in use by another local cluster' : 'locked'
  const outcome = await lockFolder(other, 'nodes').then((release) => {
    release()
    return 'locked'
  }, String)
  expect(outcome).toContain(expected)
})
