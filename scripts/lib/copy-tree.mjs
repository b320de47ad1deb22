import { cpSync, mkdirSync, mkdtempSync, readdirSync, readlinkSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { root } from './run.mjs'

/**
 * Copies the work tree into a folder of its own and returns where. What is installed is linked, except
 * for our own packages, so that tests there see what is changed there.
 */
export function copyTree() {
  const copy = mkdtempSync(join(tmpdir(), 'troupe-copy-'))
  const isSource = (path, target) => {
    // Without a workspace's own packages, set-up would install everything again in the copy.
    if (basename(path) === 'node_modules') symlinkSync(path, target)
    return !['node_modules', 'dist', '.tsbuild', '.turbo', '.examples'].includes(basename(path))
  }
  for (const each of ['packages', 'apps', 'examples', 'test', 'scripts', 'docs']) {
    cpSync(join(root, each), join(copy, each), { recursive: true, filter: isSource })
  }
  for (const each of readdirSync(root)) {
    if (/\.(json|ts|md)$/.test(each)) cpSync(join(root, each), join(copy, each))
  }
  const installed = join(root, 'node_modules')
  mkdirSync(join(copy, 'node_modules/@troupe'), { recursive: true })
  for (const each of readdirSync(installed)) {
    if (each === '@troupe' || each === '.vite') continue
    symlinkSync(
      each === 'troupe' ? '../packages/troupe' : join(installed, each),
      join(copy, 'node_modules', each),
    )
  }
  for (const each of readdirSync(join(installed, '@troupe'))) {
    const target = readlinkSync(join(installed, '@troupe', each))
    symlinkSync(target, join(copy, 'node_modules/@troupe', each))
  }
  return copy
}
