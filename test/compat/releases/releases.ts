import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../repo/repository.ts'

/** Oldest first. */
export const COMMITS: Record<string, string> = {
  '0.1.0': '81dea011aaee',
  '0.2.0': 'fb5a1f37c0c4',
  '0.3.0': '26f12dedd542',
  '0.4.0': 'a116679668f8',
  '0.5.0': '40573c6677e6',
  '0.6.0': '241d7c46f1fe',
  '0.6.1': '8ab378f8b64e',
  '0.7.0': 'db6696541f3f',
  '0.8.0': '5f9e0498097f',
  '0.9.0': 'f0f0d8826c09',
  '0.10.0': '795661dfd56c',
  '0.11.0': '1d58935629af',
  '0.12.0': '7721719903c3',
}

const EXTENT = process.env['TROUPE_ALL_RELEASES']

/** Whether the fixtures of every release are tested. */
export const RUNS_ALL_RELEASES = Boolean(EXTENT)

/** The latest of `releases`. `TROUPE_ALL_RELEASES=fixtures` adds the first, and any other value adds all. */
function comparedOf(releases: string[]): string[] {
  if (EXTENT === 'fixtures') return [releases[0]!, releases.at(-1)!]
  return releases.slice(EXTENT ? 0 : -1)
}

/** The releases whose code runs beside this checkout. */
export const COMPARED = comparedOf(Object.keys(COMMITS))

export function isAtLeast(release: string, first: string): boolean {
  return release.localeCompare(first, 'en', { numeric: true }) >= 0
}

/** The compared releases that have the `troupe` package and the ad server's command. */
export const COMPARED_APPS = comparedOf(
  Object.keys(COMMITS).filter((release) => isAtLeast(release, '0.2.0')),
)

/** The folder of a release, installed and built from its commit on first use. */
export function checkoutOf(release: string): string {
  const commit = COMMITS[release]!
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
  const dashboard = 'packages/troupe/browser/build.mjs'
  if (existsSync(join(folder, dashboard))) run(`node ${dashboard}`)
}

/** Vitest's global set-up, so that parallel test files do not each build a release. */
export function setup(): void {
  // Some files, such as `since-07-commands.test.ts`, always compare with one of these five releases.
  for (const release of [
    ...COMPARED,
    ...COMPARED_APPS,
    '0.7.0',
    '0.8.0',
    '0.9.0',
    '0.10.0',
    '0.11.0',
  ])
    checkoutOf(release)
}
