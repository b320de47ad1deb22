import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lists the tracked files that differ from `commit`, and that the tarball holds or is built from. The list is empty in a
 * copy whose history lacks that commit.
 */
export function packedChanges(checkout: string, commit: string): string[] {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: checkout, encoding: 'utf8' })
  if (git('cat-file', '-e', commit).status !== 0) return []
  const { files } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  const paths = ['package.json', 'README.md', 'LICENSE', 'packages', 'apps', ...files].map(
    (path: string) => (path.startsWith('!') ? `:(exclude,glob)${path.slice(1)}` : `:(glob)${path}`),
  )
  const { status, stdout, stderr } = git('diff', '--name-only', commit, '--', ...paths)
  if (status !== 0) throw new Error(stderr)
  return stdout.split('\n').filter(Boolean)
}
