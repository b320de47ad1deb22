import { execFile, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rolldown } from 'rolldown'
import { beforeAll, describe, expect, it } from 'vitest'
import { examplesFolder, writeExamples } from './examples.ts'
import { root } from './repository.ts'

const examples = writeExamples()

describe('the code examples in the README and docs', () => {
  it('pass the type check', () => {
    const config = {
      extends: '../tsconfig.json',
      compilerOptions: { rootDir: '../..', incremental: false, tsBuildInfoFile: null },
      include: ['*/*.ts'],
      references: [],
    }
    writeFileSync(join(examplesFolder, 'tsconfig.json'), JSON.stringify(config))

    const { stdout } = spawnSync(
      process.execPath,
      [join(root, 'node_modules/typescript/bin/tsc'), '-p', examplesFolder],
      { encoding: 'utf8' },
    )

    expect(stdout).toBe('')
  }, 120_000)

  const programs = examples.filter(({ kind }) => kind === 'program')
  const tests = examples.filter(({ kind }) => kind === 'test')

  it('include at least two programs and one test', () => {
    expect(programs.length).toBeGreaterThanOrEqual(2)
    expect(tests.length).toBeGreaterThanOrEqual(1)
  })

  // Translated once for all: each program would need longer for that than for everything it does.
  beforeAll(async () => {
    const bundle = await rolldown({
      input: Object.fromEntries(programs.map(({ name, file }) => [name, file])),
      platform: 'node',
      external: /^(?!@?troupe(\/|$)|[./])/,
      resolve: { conditionNames: ['@troupe/source', 'node', 'import'] },
    })
    await bundle.write({ dir: builtFolder })
  }, 60_000)

  it.concurrent.each(programs)(
    'print their documented output (program: $name)',
    async ({ name, prints }) => {
      const { stdout, stderr, status } = await run(join(builtFolder, `${name}.js`), prints)

      const printed = stdout
        .split('\n')
        .filter((line) => line !== '' && !line.startsWith('{"level"'))
      expect({ printed, stderr, status }).toEqual({ printed: prints, stderr: '', status: 0 })
      expect(prints.length, 'an example shows what it does').toBeGreaterThan(0)
    },
    120_000,
  )

  for (const { name, file } of tests) {
    describe(name, async () => {
      await import(file)
    })
  }
})

const builtFolder = join(examplesFolder, 'built')

function run(
  file: string,
  prints: readonly string[],
): Promise<{ stdout: string; stderr: string; status: unknown }> {
  return new Promise((resolve) => {
    const program = execFile(process.execPath, [file], { timeout: 60_000 }, (...results) => {
      const [error, stdout, stderr] = results
      resolve({ stdout, stderr, status: error === null ? 0 : (error.code ?? error.signal) })
    })
    let said = ''
    program.stdout?.on('data', (text: string) => {
      said += text
      // Whoever listens to what people type hears that they are done.
      if (prints.every((line) => said.includes(line))) program.stdin?.end()
    })
  })
}
