import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
// @ts-expect-error the scripts have no types
import { copyTree } from '../../../scripts/lib/copy-tree.mjs'
import { succeed } from '../support/troupe-command.ts'

it("troupe init packs the checkout's current code without its scripts, even if npm's ignore-scripts is set", async () => {
  const folder: string = copyTree()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const variables = { npm_config_ignore_scripts: 'true' }
  expect(await succeed(folder, ['npm', 'run', 'prepare'], variables)).not.toContain('installing')
  appendFileSync(join(folder, 'packages/troupe/src/index.ts'), 'export const isEdited = true\n')
  await succeed(folder, ['node', 'packages/troupe/bin/troupe.js', 'init', 'shop'], variables)
  const unpack = 'tar -xzOf shop/vendor/*.tgz package/lib/packages/troupe/dist/index.js'
  expect(await succeed(folder, ['sh', '-c', unpack])).toContain('isEdited')
  // npm would warn of the clone's script `prepare` at each install.
  const manifest = 'tar -xzOf shop/vendor/*.tgz package/package.json'
  expect(JSON.parse(await succeed(folder, ['sh', '-c', manifest])).scripts).toEqual({})
}, 400_000)
