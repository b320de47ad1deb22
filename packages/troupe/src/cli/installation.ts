import { createRequire } from 'node:module'
import { dirname } from 'node:path'

export function installation(): { readonly folder: string; readonly version: string } {
  const require = createRequire(import.meta.url)
  const manifest = require.resolve('troupe/package.json')
  const { version } = require(manifest) as { version: string }
  return { folder: dirname(manifest), version }
}
