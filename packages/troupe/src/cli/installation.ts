import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'

/** The copy of Troupe that runs this command. */
export function installation(): { readonly folder: string; readonly version: string } {
  const manifest = createRequire(import.meta.url).resolve('troupe/package.json')
  const { version } = JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }
  return { folder: dirname(manifest), version }
}
