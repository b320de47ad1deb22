import { join } from 'node:path'
import { root, runNode, tools } from './run.mjs'

/** The workspaces that the `troupe` tarball needs, besides the packages they depend on. */
const SHIPPED = ['packages/troupe', 'apps/ad-server']

/** Brings the `dist` folders up to date. */
export async function build() {
  const steps = [[tools.tsc, '-b', ...SHIPPED], [join(root, 'packages/troupe/browser/build.mjs')]]
  for (const args of steps) {
    const { code, output } = await runNode(args, { cwd: root, capture: true })
    if (code !== 0) throw new Error(`the build failed:\n${output}`)
  }
}
