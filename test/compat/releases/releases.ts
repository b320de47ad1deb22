import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../repo/repository.ts'

/** The commit of each release that can share a cluster with this checkout, oldest first. */
export const COMMITS: Record<string, string> = { '0.13.1': '57a06af11b56' }

/** The latest release, whose code runs beside this checkout. */
export const RELEASE = Object.keys(COMMITS).at(-1)!

/** Whether the fixtures of every release are tested. */
export const RUNS_ALL_RELEASES = Boolean(process.env['TROUPE_ALL_RELEASES'])

export function isAtLeast(release: string, first: string): boolean {
  return release.localeCompare(first, 'en', { numeric: true }) >= 0
}

/** The folder of a release, installed and built from its commit on first use. */
export function checkoutOf(release: string): string {
  const commit = COMMITS[release]
  if (commit === undefined) throw new Error(`release ${release} is not in COMMITS of releases.ts`)
  const checkout = join(root, '.releases', commit)
  if (existsSync(checkout)) return checkout
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: root }).status !== 0) {
    throw new Error(
      `release ${release} is commit ${commit}, which this clone lacks. In a shallow clone, run ` +
        '`git fetch --unshallow`; in GitHub Actions, give actions/checkout `fetch-depth: 0`. ' +
        'A copy without history cannot run these tests: use `git clone`',
    )
  }
  mkdirSync(join(root, '.releases'), { recursive: true })
  // An interrupted build must not pass for a complete one.
  const unfinished = mkdtempSync(`${checkout}-`)
  try {
    build(commit, unfinished)
    // Another test file may have built it meanwhile.
    if (!existsSync(checkout)) renameSync(unfinished, checkout)
  } finally {
    rmSync(unfinished, { recursive: true, force: true })
  }
  return checkout
}

function build(commit: string, folder: string): void {
  // The settings that `npm run` passes on would point npm at this checkout.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^npm_(?!config_(registry|cache)$)/.test(name)),
  )
  const run = (command: string) =>
    execFileSync('sh', ['-c', command], { cwd: folder, env, stdio: 'inherit', timeout: 600_000 })
  execFileSync('git', ['archive', '--output', join(folder, 'release.tar'), commit], { cwd: root })
  run('tar -xf release.tar && rm release.tar')
  run('npm ci --include=dev --prefer-offline --loglevel=error')
  // Its types were checked when it was released.
  run('node_modules/.bin/tsc -b --noCheck packages/*/ apps/*/')
  run('node packages/troupe/browser/build.mjs')
}

/** Vitest's global set-up, so that parallel test files do not each build the release. */
export function setup(): void {
  checkoutOf(RELEASE)
}
