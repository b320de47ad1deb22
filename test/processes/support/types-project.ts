import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { root } from '../../repo/repository.ts'
import { troupe } from './troupe-command.ts'

export const TSCONFIG = { strict: true, module: 'preserve', target: 'esnext', types: ['node'] }

/** Creates a project for `troupe types`, with links to its packages, as pnpm makes them. */
export function typesProject(packages = ['troupe', 'typescript', 'zod', '@types']) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-types-'))
  const write = (files: Record<string, string>) => {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), text)
    }
  }
  mkdirSync(join(folder, 'node_modules'))
  for (const name of packages)
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name))
  write({ 'tsconfig.json': JSON.stringify({ compilerOptions: TSCONFIG }) })
  return {
    folder,
    write,
    snapshot: () => readFileSync(join(folder, 'troupe.types.json'), 'utf8'),
    run: (args: string[] = [], variables = {}) =>
      troupe(folder, ['types', ...args], { CI: '', ...variables }).ended,
    [Symbol.dispose]: () => rmSync(folder, { recursive: true }),
  }
}
