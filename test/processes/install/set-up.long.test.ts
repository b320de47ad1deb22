// Runs the set-up scripts in a miniature checkout, whose install and build need no network and little time.
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { program, succeed } from '../support/troupe-command.ts'

function checkout(files: Record<string, string | object>): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-set-up-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const name of ['scripts/lib', 'scripts/setup.mjs'])
    cpSync(join(root, name), join(folder, name), { recursive: true })
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(
      join(folder, name),
      typeof content === 'string' ? content : JSON.stringify(content),
    )
  }
  return folder
}

describe('the install step of scripts/setup.mjs', () => {
  const setUp = (folder: string) => succeed(folder, [process.execPath, 'scripts/setup.mjs'])

  async function withTool(kind: string, manifest = {}): Promise<string> {
    const folder = checkout({
      '.npmrc': 'offline=true\naudit=false\ninstall-links=true',
      'package.json': { dependencies: { library: 'file:library' }, [kind]: { tool: 'file:tool' } },
      'library/package.json': { name: 'library', version: '1.0.0' },
      'tool/package.json': { name: 'tool', version: '1.0.0', ...manifest },
    })
    await succeed(folder, ['npm', 'install', '--package-lock-only'])
    expect(await setUp(folder)).toContain('installing')
    return folder
  }

  it.each(['npm prune --omit=dev', 'rm -r node_modules/tool'])(
    'reinstalls a dependency that was removed by %s',
    async (command) => {
      const folder = await withTool('devDependencies')
      await succeed(folder, command.split(' '))
      expect(await setUp(folder)).toContain('installing')
      expect(existsSync(join(folder, 'node_modules/tool'))).toBe(true)
      expect(await setUp(folder)).toBe('')
    },
  )

  it('does not rerun the install merely because npm skipped an optional dependency', async () => {
    const folder = await withTool('optionalDependencies', {
      os: [process.platform],
      engines: { node: '1' },
    })
    expect(existsSync(join(folder, 'node_modules/tool'))).toBe(false)
    expect(await setUp(folder)).toBe('')
  })
})

describe('the build step of the setup scripts', () => {
  const BUILD = [process.execPath, 'build.mjs']
  const sources = {
    'build.mjs': "import { build } from './scripts/lib/build.mjs'\nawait build()",
    'packages/troupe/browser/build.mjs': '',
    ...Object.fromEntries(
      ['packages/troupe', 'apps/ad-server', 'apps/ad-counter'].flatMap((name) => [
        [`${name}/src/deep/main.ts`, 'export const one = 1'],
        [`${name}/src/deep/main.test.ts`, ''],
        [`${name}/tsconfig.json`, readFileSync(join(root, 'packages/crdt/tsconfig.json'), 'utf8')],
      ]),
    ),
    'tsconfig.base.json': { compilerOptions: { composite: true, types: [], lib: ['es5'] } },
  }

  it.each(['dist', 'dist/deep/main.js'])(
    'rebuilds after the build output %s was removed',
    async (path) => {
      const folder = checkout(sources)
      symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
      await succeed(folder, BUILD)
      rmSync(join(folder, 'apps/ad-server', path), { recursive: true })
      expect(await succeed(folder, BUILD)).toBe('set-up: building ...')
      expect(existsSync(join(folder, 'apps/ad-server/dist/deep/main.js'))).toBe(true)
      expect(await succeed(folder, BUILD)).toBe('')
    },
  )

  it('removes the output of a deleted source file, keeps bundles, and rebuilds when the source returns', async () => {
    const folder = checkout({
      ...sources,
      'apps/ad-server/src/deep/old.ts': 'export const two = 2',
      'apps/ad-server/dist/deep/bundle.js': '',
    })
    const app = join(folder, 'apps/ad-server')
    const outputs = () => readdirSync(join(app, 'dist/deep')).toSorted()
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    await succeed(folder, BUILD)
    renameSync(join(app, 'src/deep/old.ts'), join(app, 'old.ts'))
    await succeed(folder, BUILD)
    expect(outputs()).toEqual(['bundle.js', 'main.d.ts', 'main.js'])
    renameSync(join(app, 'old.ts'), join(app, 'src/deep/old.ts'))
    await succeed(folder, BUILD)
    expect(outputs()).toEqual(['bundle.js', 'main.d.ts', 'main.js', 'old.d.ts', 'old.js'])
  })

  it.each([
    [
      'the build failed (exit code 2):\nbad syntax\n',
      "console.log('bad syntax'); process.exitCode = 2",
    ],
    [
      'interrupted by SIGINT while building; run the command again',
      `process.on('SIGTERM', () => process.exit(0))
      process.kill(process.ppid, 'SIGINT')
      setTimeout(() => {}, 60_000)`,
    ],
  ])(
    'exits with code 1 and no stack trace when the compiler fails or is interrupted: %j',
    async (message, compiler) => {
      const folder = checkout({ ...sources, 'node_modules/typescript/bin/tsc': compiler })
      expect(await program(folder, BUILD).ended).toEqual({
        code: 1,
        output: `set-up: building ...\nset-up: ${message}`,
      })
    },
  )
})
