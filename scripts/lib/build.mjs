import { join } from 'node:path'
import { root, runNode, tools } from './run.mjs'

/** The workspaces that run from their builds. The compiler adds the packages they depend on. */
const BUILT = ['packages/troupe', 'apps/ad-server', 'apps/ad-counter']

/** Brings the `dist` folders up to date. The types are checked by `npm run check`, which takes several times as long. */
export async function build() {
  const steps = [
    [tools.tsc, '-b', '--noCheck', ...BUILT],
    [join(root, 'packages/troupe/browser/build.mjs')],
  ]
  for (const args of steps) {
    const { code, output } = await runNode(args, { cwd: root, capture: true })
    if (code !== 0) throw new Error(`the build failed:\n${output}`)
  }
}
