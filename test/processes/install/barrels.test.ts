import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

const built = (file: string) => pathToFileURL(join(root, 'packages/troupe/dist', file)).href

// Node.js omits a name that two `export *` lines bind differently, even to the same object. Vitest's loader does not.
it.each(['actor', 'cluster', 'crdt', 'persistence', 'replicator', 'sharding'])(
  'a module with export * from both troupe and troupe/%s has all exports of the latter',
  (name) => {
    const layer = built(`layers/${name}.js`)
    const barrel = `export * from '${built('index.js')}'; export * from '${layer}'`
    const program = `
      const barrel = await import(${JSON.stringify(`data:text/javascript,${encodeURIComponent(barrel)}`)})
      const names = Object.keys(await import('${layer}'))
      console.log(JSON.stringify({ names, missing: names.filter((name) => !(name in barrel)) }))`
    const output = execFileSync(process.execPath, ['--input-type=module', '--eval', program], {
      encoding: 'utf8',
      timeout: 30_000,
    })
    const { names, missing } = JSON.parse(output)
    expect(names).not.toEqual([])
    expect(missing).toEqual([])
  },
)
