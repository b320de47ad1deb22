import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { setUp } from '../setup.mjs'
import { build } from './build.mjs'
import { fromSources, root, runNode } from './run.mjs'

/** Runs an application of apps/ with this process's arguments, and exits with its code. */
export async function runApp(name, { isBuilt = false } = {}) {
  await setUp()
  if (isBuilt) await build()
  const stopWithParent = pathToFileURL(join(root, 'scripts/lib/stop-with-parent.mjs')).href
  const main = join(root, 'apps', name, isBuilt ? 'dist/main.js' : 'src/main.ts')
  const args = [
    ...(isBuilt ? [] : fromSources),
    '--import',
    stopWithParent,
    main,
    ...process.argv.slice(2),
  ]
  const env = { ...process.env, TROUPE_PARENT_PID: String(process.pid) }
  const { code } = await runNode(args, { env })
  process.exit(code)
}
