import { existsSync, readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { root, runNode, tools } from './run.mjs'

/** The workspaces that run from their builds. The compiler adds the packages they depend on. */
const BUILT = ['packages/troupe', 'apps/ad-server', 'apps/ad-counter']
const BUILD_INFO = '.tsbuild/tsconfig.tsbuildinfo'

/**
 * Brings the `dist` folders up to date, or prints why it could not and ends the process.
 * The types are checked by `npm run check`, which takes several times as long.
 */
export async function build() {
  workspaces().forEach(removeStaleOutputs)
  resetIncompleteBuilds()
  if (workspaces().some(isOutdated)) console.error('set-up: building ...')
  const steps = [
    [tools.tsc, '-b', '--noCheck', ...BUILT],
    [join(root, 'packages/troupe/browser/build.mjs')],
  ]
  for (const args of steps) {
    const { code, output, interruptedBy } = await runNode(args, { cwd: root, capture: true })
    // The compiler handles signals itself, so its exit code does not show an interruption.
    if (interruptedBy) fail(`interrupted by ${interruptedBy} while building; run the command again`)
    if (code !== 0) fail(`the build failed (exit code ${code}):\n${output}`)
  }
}

/** Removes the build info of each workspace that lacks an output file. The compiler would trust it, and emit nothing. */
export function resetIncompleteBuilds() {
  for (const folder of workspaces()) {
    const outputs = modulesOf(folder).flatMap((name) => [`${name}.js`, `${name}.d.ts`])
    if (!outputs.every((file) => existsSync(join(folder, 'dist', file))))
      rmSync(join(folder, BUILD_INFO), { force: true })
  }
}

/**
 * The compiler does not remove the output of a deleted source file, so a tarball would include it.
 * @param {string} folder
 */
function removeStaleOutputs(folder) {
  const dist = join(folder, 'dist')
  if (!existsSync(dist)) return
  for (const file of readdirSync(dist, { recursive: true })) {
    // Only the compiler's output has declarations. A bundle has none, and stays.
    const name = /^(.+)\.d\.ts$/.exec(file)?.[1]
    if (name === undefined || existsSync(join(folder, 'src', `${name}.ts`))) continue
    for (const extension of ['js', 'js.map', 'd.ts.map', 'd.ts'])
      rmSync(join(dist, `${name}.${extension}`), { force: true })
  }
}

/** @param {string} folder */
function isOutdated(folder) {
  const changedAt = (file) => statSync(join(folder, file), { throwIfNoEntry: false })?.mtimeMs ?? 0
  const builtAt = changedAt(BUILD_INFO)
  return modulesOf(folder).some((name) => changedAt(`src/${name}.ts`) > builtAt)
}

function workspaces() {
  return ['packages', 'apps']
    .flatMap((parent) => readdirSync(join(root, parent)).map((name) => join(root, parent, name)))
    .filter((folder) => existsSync(join(folder, 'src')))
}

/**
 * Lists the compiled files of a workspace's `src`, without their extension. Tests, declarations and editors' files
 * have a second dot.
 * @param {string} folder
 */
function modulesOf(folder) {
  return readdirSync(join(folder, 'src'), { recursive: true }).flatMap(
    (file) => /^([^.]+)\.ts$/.exec(file)?.[1] ?? [],
  )
}

/** @param {string} problem */
function fail(problem) {
  console.error(`set-up: ${problem}`)
  process.exit(1)
}
