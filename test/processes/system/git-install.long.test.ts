import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { expectToWork, INSTALL, project } from '../support/installed-project.ts'
import { succeed } from '../support/troupe-command.ts'

it('troupe works in a project that installs it from a git URL', { timeout: 400_000 }, async () => {
  const scratch = mkdtempSync(join(tmpdir(), 'troupe-install-'))
  onTestFinished(() => rmSync(scratch, { recursive: true, force: true }))
  const source = join(scratch, 'source')
  cpSync(root, source, {
    recursive: true,
    filter: (path) =>
      !/[\\/](node_modules|dist|\.git|\.turbo|\.tsbuild|\.examples|\.releases)$/.test(path),
  })
  for (const args of [
    ['init', '-q'],
    ['add', '.'],
    ['commit', '-qm', 'Test'],
  ]) {
    await succeed(source, [
      'git',
      '-c',
      'user.name=test',
      '-c',
      'user.email=test@localhost',
      ...args,
    ])
  }
  const folder = project(join(scratch, 'git'))
  await succeed(folder, [...INSTALL, `git+file://${source}`])
  await expectToWork(folder)
})
