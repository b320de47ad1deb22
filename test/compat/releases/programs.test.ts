import { cpSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { succeed } from '../../processes/support/troupe-command.ts'
import { writeExamples } from '../../repo/examples.ts'
import { COMPARED } from './releases.ts'
import { sidesOf } from './sides.ts'

describe.each(COMPARED)('the manual examples and project template of release %s', (release) => {
  const { released, current } = sidesOf(release)

  // `api.txt` has no parameter or return types, so only the compiler finds a change of those.
  it('compile against the current packages', async () => {
    const examples = writeExamples(released.checkout, join(current.project, 'manual'))
    const template = join(released.checkout, 'packages/troupe/template')
    if (existsSync(template))
      cpSync(template, join(current.project, 'template'), { recursive: true })
    const compilerOptions = {
      target: 'es2023',
      lib: ['es2023', 'esnext.disposable'],
      module: 'nodenext',
      types: ['node'],
      strict: true,
      skipLibCheck: true,
      noEmit: true,
      allowImportingTsExtensions: true,
    }
    writeFileSync(
      join(current.project, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, include: ['manual', 'template'] }),
    )

    expect(examples.length).toBeGreaterThan(10)
    expect(
      await succeed(current.project, [process.execPath, 'node_modules/typescript/bin/tsc']),
    ).toBe('')
  })
})
