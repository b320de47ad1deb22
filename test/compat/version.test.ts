import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../repo/repository.ts'
import { packedChanges } from './packed-changes.ts'
import { COMMITS, isAtLeast } from './releases/releases.ts'

const manifest = readFileSync(join(root, 'package.json'), 'utf8')

// Otherwise two different tarballs would have the release's version.
it('package.json has a later version than the latest release if a packed file has changed since that release', () => {
  const { version } = JSON.parse(manifest)
  const [release, commit] = Object.entries(COMMITS).at(-1)!
  const cure = 'run: npm run set-version -- X.Y.0-dev'

  if (version === release)
    expect(packedChanges(root, commit), `these changed after ${release}; ${cure}`).toEqual([])
  else expect(isAtLeast(release, version.replace(/-dev$/, '')), cure).toBe(false)
})

it('packedChanges lists changed documentation and template files, but not tests or scripts', () => {
  const checkout = mkdtempSync(join(tmpdir(), 'troupe-version-'))
  onTestFinished(() => rmSync(checkout, { recursive: true }))
  const git = (command: string) =>
    execFileSync('git', command.split(' '), { cwd: checkout, encoding: 'utf8' }).trim()
  const packed = ['README.md', 'docs/actors.md', 'packages/troupe/template/app.ts']
  const change = () => {
    for (const file of [...packed, 'packages/actor/src/a.test.ts', 'scripts/a.mjs', 'test/a.ts']) {
      mkdirSync(dirname(join(checkout, file)), { recursive: true })
      appendFileSync(join(checkout, file), 'a line\n')
    }
  }
  appendFileSync(join(checkout, 'package.json'), manifest)
  change()
  git('init --quiet')
  git('add .')
  const tree = git('write-tree')
  expect(packedChanges(checkout, tree)).toEqual([])

  change()
  expect(packedChanges(checkout, tree)).toEqual(packed)
})
