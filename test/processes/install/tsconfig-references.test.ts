import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { compile } from '../../../packages/troupe/src/loader/compile.ts'
import { root } from '../../repo/repository.ts'
import { succeed } from '../support/troupe-command.ts'

function folderWith(files: Record<string, string | object>): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-references-')))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(
      join(folder, name),
      typeof content === 'string' ? content : JSON.stringify(content),
    )
  }
  return folder
}

/** Compiles and loads `src/app.ts` in a process of its own, and returns what it prints. */
function run(folder: string): Promise<string> {
  const loader = join(root, 'packages/troupe/dist/loader')
  const source = `const { compile } = await import('${loader}/compile.js')
    const { installLoader } = await import('${loader}/install-loader.js')
    process.setSourceMapsEnabled(true)
    await import(installLoader(await compile('src/app.ts')))
    process.exit()`
  return succeed(folder, [process.execPath, '--input-type=module', '-e', source])
}

const solution = (...paths: string[]) => ({
  files: [],
  references: paths.map((path) => ({ path })),
})
/** Exports the number of fields that a bare declaration defines: 0 for a target below ES2022. */
const FIELDS = 'class Row { id!: number }\nexport const fields = Object.keys(new Row()).length'
const project = {
  include: ['src'],
  compilerOptions: {
    target: 'es2021',
    jsx: 'react',
    jsxFactory: 'Array.of',
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
    paths: { '@/*': ['./src/*'] },
  },
}

describe('a file of a referenced project', () => {
  it.each([
    ['as a module', ''],
    ['in a bundle', "export * from './legacy.cjs'"],
  ])('gets its fields, aliases, JSX, decorators and source positions %s', async (_, extra) => {
    const folder = folderWith({
      'tsconfig.json': solution('./tsconfig.spec.json', './configs'),
      'configs/tsconfig.json': solution('..', '../tsconfig.app.json'),
      'tsconfig.app.json': project,
      'src/legacy.cjs': 'exports.vat = 19',
      'src/row.ts': FIELDS,
      'src/plugins/late.ts': `import '@/row'\n${FIELDS}`,
      'src/view.tsx': `const types: string[] = []
        Object.assign(Reflect, { metadata: (_: string, type: Function) => () => void types.push(type.name) })
        class Form { @((): void => {}) age: number = 1 }
        export const view = [(<b />)[0], ...types, Form.name]`,
      'src/app.ts': `import { fields } from '@/row'
        import { view } from '@/view'
        interface Erased {}
        const place = /src.app\\.ts:\\d+/.exec(new Error().stack!)![0]
        const name = ['la', 'te'].join('')
        console.log(fields, (await import(\`./plugins/\${name}.ts\`)).fields, view.join(), place)
        ${extra}`,
    })

    expect(await run(folder)).toBe('0 0 b,Number,Form src/app.ts:4')
  })

  it.each([
    ['as a module', ''],
    ['in a bundle', "export * from './legacy.cjs'"],
  ])('may re-export a type, and alias a package to its declarations %s', async (_, extra) => {
    const compilerOptions = { target: 'esnext', paths: { vat: ['./src/vat.d.ts'] } }
    const folder = folderWith({
      'tsconfig.json': {
        ...solution('./tsconfig.app.json'),
        compilerOptions: { target: 'es2021' },
      },
      'tsconfig.app.json': { include: ['src'], compilerOptions },
      'node_modules/vat/index.js': 'exports.rate = 19',
      'src/vat.d.ts': 'export const rate: number',
      'src/legacy.cjs': 'exports.old = 1',
      'src/types.ts': `export interface User {}\n${FIELDS}`,
      'src/index.ts': "export { User, fields } from './types'",
      'src/app.ts': `import { rate } from 'vat'\nimport { fields } from './index'\nconsole.log(fields, rate)\n${extra}`,
    })

    expect(await run(folder)).toBe('1 19')
  })

  it('is compiled again when that config changes, or a missing one appears', async () => {
    const folder = folderWith({
      'tsconfig.json': solution('./tsconfig.spec.json', './tsconfig.app.json'),
      'tsconfig.app.json': { extends: './base.json' },
      'base.json': project,
      'src/app.ts': FIELDS,
    })
    const stamps = {}

    await compile(join(folder, 'src/app.ts'), [], stamps)

    for (const name of ['tsconfig.spec.json', 'tsconfig.app.json', 'base.json'])
      expect(Object.keys(stamps)).toContain(join(folder, name))
  })

  it('is named with its line in a syntax error', async () => {
    const folder = folderWith({
      'tsconfig.json': solution('./tsconfig.app.json'),
      'tsconfig.app.json': project,
      'src/app.ts': '\nconst = 1',
    })

    await expect(compile(join(folder, 'src/app.ts'))).rejects.toThrow(/src.app\.ts:2:7: Expected/)
  })
})

it('a file that the nearest tsconfig includes keeps that config', async () => {
  const folder = folderWith({
    'tsconfig.json': {
      include: ['src'],
      compilerOptions: { target: 'esnext' },
      references: [{ path: './library' }, { path: './tsconfig.old.json' }],
    },
    'tsconfig.old.json': project,
    'library/tsconfig.json': { compilerOptions: { target: 'es2021' } },
    'library/index.ts': FIELDS,
    'src/app.ts': `import * as library from '../library/index.ts'\n${FIELDS}\nconsole.log(fields, library.fields)`,
  })

  expect(await run(folder)).toBe('1 0')
})
