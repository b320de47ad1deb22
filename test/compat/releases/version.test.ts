import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { COMMITS } from './releases.ts'

const { version, files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  version: string
  files: string[]
}

/** What the tarballs hold or are built from, as git pathspecs. */
const PACKED = ['package.json', 'README.md', 'packages', 'apps', 'scripts/pack.mjs', ...files].map(
  (path) => (path.startsWith('!') ? `:(exclude,glob)${path.slice(1)}` : `:(glob)${path}`),
)

function packedChanges(...commits: string[]): string[] {
  const args = ['diff', '--name-only', ...commits, '--', ...PACKED]
  return execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\n').filter(Boolean)
}

it('a checkout with the version of a release packs the files of that release', () => {
  const commit = COMMITS[version]

  expect(
    commit === undefined ? [] : packedChanges(commit),
    `${version} is released; set a new version, as "Releases" in CONTRIBUTING.md describes`,
  ).toEqual([])
})

it('the comparison sees sources and the manual, and no tests', () => {
  const changes = packedChanges(COMMITS['0.4.0']!, COMMITS['0.5.0']!)

  expect(changes).toContain('packages/troupe/src/api/entity.ts')
  expect(changes).toContain('docs/upgrading.md')
  expect(changes.filter((file) => /^packages\/.*\.test\.ts$|^test\/compat/.test(file))).toEqual([])
})
