import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { succeed } from '../../processes/support/troupe-command.ts'
import { writeExamples } from '../../repo/examples.ts'
import { filesIn } from '../../repo/repository.ts'
import { RELEASE } from './releases.ts'
import { bothSides } from './sides.ts'
import { afterUpgrade } from './upgrade-steps.ts'

describe(`the manual examples and project template of release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it('compile against the current packages after the upgrade steps', async () => {
    const examples = writeExamples(released.checkout, join(current.project, 'manual'))
    const template = join(current.project, 'template')
    cpSync(join(released.checkout, 'packages/troupe/template'), template, { recursive: true })
    for (const file of [...examples.map((each) => each.file), ...filesIn(template)])
      if (file.endsWith('.ts')) writeFileSync(file, afterUpgrade(readFileSync(file, 'utf8')))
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
