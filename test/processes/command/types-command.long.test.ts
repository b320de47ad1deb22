import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { succeed } from '../support/troupe-command.ts'
import { TSCONFIG, typesProject } from '../support/types-project.ts'

const app = (parts: string) => ({
  'app.ts': `import { defineApp, entity } from 'troupe'
export default defineApp({ name: 'shop', entities: { customer: entity('customer', { methods: {}, ${parts} }) } })`,
})
const FIRST = app("state: { promo: '', lines: [] as { cents: number }[] }")
const failure = (text: string) => ({ code: 1, output: expect.stringContaining(text) })

describe('troupe types', { timeout: 120_000 }, () => {
  it('writes one line for each path, with the stored names', async () => {
    using project = typesProject()
    project.write(
      app("state: { balance: 0, lines: [] as ('a' | null)[] }, storedAs: { balance: 'cents' }"),
    )
    await project.run()
    expect(project.snapshot()).toBe(`{
  "format": 1,
  "types": {
    "customer/state": ["object"],
    "customer/state.cents": ["number", "(sampled)"],
    "customer/state.lines": ["Array", "(sampled)"],
    "customer/state.lines.*": ["'a'", "null"],
    "customer/version": ["1"]
  }
}
`)
  })

  it('fails despite a raised version until each path is accepted, and then needs no flag', async () => {
    using project = typesProject()
    project.write(FIRST)
    await project.run()
    const first = project.snapshot()
    project.write(
      app(
        "state: { promo: { code: '' }, lines: [] as { amount: number }[] }, version: 2, migrate: (old) => old",
      ),
    )
    const partly = await project.run(['--accept', 'customer.promo'])
    expect(partly).toMatchObject(failure('--accept "customer.lines.*.cents" customer.promo'))
    expect(partly.output).not.toContain('customer.promo may')
    expect(project.snapshot()).toBe(first)
    expect((await project.run(['--accept', 'customer.promo', 'customer.lines.*.cents'])).code).toBe(
      0,
    )
    expect(await project.run()).toMatchObject({
      code: 0,
      output: 'The types fit troupe.types.json.',
    })
  })

  it('leaves a file with a byte order mark and CRLF as it is, and refuses a damaged one', async () => {
    using project = typesProject()
    project.write(FIRST)
    await project.run()
    const saved = `\uFEFF${project.snapshot().replaceAll('\n', '\r\n')}`
    project.write({ 'troupe.types.json': saved })
    expect((await project.run()).code).toBe(0)
    expect(project.snapshot()).toBe(saved)
    project.write({ 'troupe.types.json': '' })
    expect(await project.run()).toMatchObject(failure('is not JSON'))
    expect(project.snapshot()).toBe('')
  })

  it.each([
    [
      'a type error',
      "import type { Line } from './missing.ts'",
      "Cannot find module './missing.ts'",
    ],
    ['an exit while it loads', 'type Line = 1; process.exit(0)', ''],
  ])('fails and writes nothing for an app with %s', async (_, start, text) => {
    using project = typesProject()
    project.write({ 'app.ts': `${start}\n${app('state: [] as Line[]')['app.ts']}` })
    expect(await project.run()).toMatchObject(failure(text))
    expect(existsSync(join(project.folder, 'troupe.types.json'))).toBe(false)
  })

  it('sees the globals of files that the app does not import, and ignores their errors', async () => {
    using project = typesProject()
    const other = 'declare global { type Line = { cents: 1 } }\nexport const wrong: 1 = 2'
    project.write({ ...app('state: [] as Line[]'), 'other.ts': other })
    expect((await project.run()).code).toBe(0)
    expect(project.snapshot()).toContain('customer/state.*.cents')
  })

  it.each([
    ['no tsconfig.json', undefined],
    ['strict turned off', { ...TSCONFIG, strict: false }],
  ])('sees what is optional in a project with %s', async (_, compilerOptions) => {
    using project = typesProject()
    project.write({
      ...app('state: {} as { pid?: typeof process.pid }'),
      'tsconfig.json': JSON.stringify({ compilerOptions }),
    })
    if (compilerOptions === undefined) rmSync(join(project.folder, 'tsconfig.json'))
    await project.run()
    expect(project.snapshot()).toContain('"customer/state.pid": ["number", "undefined"]')
  })

  it('follows references and path aliases, and writes the file beside the app', async () => {
    using project = typesProject()
    const compilerOptions = { ...TSCONFIG, composite: true, paths: { '@/*': ['./src/*'] } }
    project.write({
      'tsconfig.json': JSON.stringify({ files: [], references: [{ path: './tsconfig.app.json' }] }),
      'tsconfig.app.json': JSON.stringify({ compilerOptions, include: ['src'] }),
      'src/shop.ts': FIRST['app.ts'],
      'src/main.ts': "export { default } from '@/shop'",
    })
    expect(await project.run(['src/main.ts'])).toMatchObject({
      code: 0,
      output: expect.stringContaining('Created src/troupe.types.json'),
    })
  })

  it('fails if an annotation hides the types, until that is accepted', async () => {
    using project = typesProject()
    project.write({ 'app.ts': `${FIRST['app.ts']} as import('troupe').App` })
    expect(await project.run()).toMatchObject(failure('customer.state has no type'))
    expect((await project.run(['--accept', 'customer'])).code).toBe(0)
    expect((await project.run()).code).toBe(0)
  })

  it('names the package to install if the project has no compiler', async () => {
    using project = typesProject(['troupe'])
    project.write(FIRST)
    expect(await project.run([], { NODE_PATH: '' })).toMatchObject(
      failure('npm install -D typescript@7'),
    )
  })

  it('fails in CI until the repository has the file, and then passes a harmless change', async () => {
    using project = typesProject()
    project.write(FIRST)
    await succeed(project.folder, ['git', 'init', '--quiet'])
    expect(await project.run([], { CI: 'true' })).toMatchObject(failure('is not committed'))
    await project.run()
    expect(await project.run([], { CI: 'true' })).toMatchObject(failure('is not committed'))
    await succeed(project.folder, ['git', 'add', 'troupe.types.json'])
    project.write(app("state: { promo: '', lines: [] as { cents: number; note?: string }[] }"))
    expect((await project.run([], { CI: 'true' })).code).toBe(0)
  })
})
