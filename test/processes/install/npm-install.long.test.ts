import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { isBroken, linksOf } from '../../repo/links.ts'
import {
  adServerPackagesIn,
  expectReadmeSize,
  HAS_README_PLATFORM,
  megabytesIn,
} from '../../repo/readme-sizes.ts'
import { root } from '../../repo/repository.ts'
import {
  expectBufferutil,
  expectToWork,
  INSTALL,
  installCommand,
  project,
} from '../support/installed-project.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { freePorts } from '../support/real-nodes.ts'
import { program, succeed } from '../support/troupe-command.ts'
import { UNTIDY_FILES, writeRecipe } from './shared-workers.ts'

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 })
const scratch = mkdtempSync(join(tmpdir(), 'troupe-install-'))
const shop = join(scratch, 'shop')

const PROJECTS = ['tool', 'shop']

const QUERY_BUILDERS = [
  '@electric-sql/pglite@0.6.4',
  'drizzle-orm@0.45.4',
  '@types/pg@8',
  'knex@3.3.0',
  'knex-pglite@0.14.0',
  'kysely@0.29.10',
]

async function installedCommand(): Promise<string> {
  const { tool } = await installCommand(scratch)
  // An editor's lock file can be a dangling link. init must skip it when it packs this installation.
  symlinkSync('missing', join(tool, 'node_modules/troupe/examples/chat/.#app.ts'))
  return join(tool, 'node_modules/.bin/troupe')
}

beforeAll(async () => {
  const command = await installedCommand()
  await succeed(scratch, [process.execPath, command, 'init', shop])
  await succeed(shop, INSTALL)
})
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

it('troupe init creates a project whose tests and type check pass', async () => {
  expect(await succeed(shop, ['npm', 'test'])).toContain('1 passed | 1 skipped')
  expect(readFileSync(join(shop, 'troupe.types.json'), 'utf8')).toContain(
    'order/collections/notes.text',
  )
  expect(await succeed(shop, ['npm', 'run', 'test:steady'])).toContain('2 passed')
  const cache = join(shop, 'node_modules/.cache/node')
  expect(readdirSync(cache, { recursive: true }).length).toBeGreaterThan(500)
  await succeed(shop, ['npm', 'run', 'types'])
  writeFileSync(join(shop, '.gitignore'), 'mine')
  expect(await succeed(shop, ['node_modules/.bin/troupe', 'init'])).not.toContain('created')
  expect(readFileSync(join(shop, '.gitignore'), 'utf8')).toBe('mine')
  await expectToWork(shop)
})

it('the README gives the installed sizes of troupe and of its ad server within 5 percent', () => {
  const modules = join(scratch, 'tool/node_modules')
  const folders = ['troupe/apps', 'troupe/lib/apps', ...adServerPackagesIn(modules)].map((folder) =>
    join(modules, folder),
  )
  expectReadmeSize('Two apps', 'MB', megabytesIn(...folders))
  if (HAS_README_PLATFORM)
    expectReadmeSize('The app layer', 'MB', megabytesIn(modules) - megabytesIn(...folders))
})

it('a new project and the checkout deny each install script, so that npm warns of none', () => {
  for (const folder of [shop, root]) {
    const read = (file: string) => JSON.parse(readFileSync(join(folder, file), 'utf8'))
    const names = Object.entries<{ hasInstallScript?: true }>(read('package-lock.json').packages)
      .filter(([path, each]) => path !== '' && each.hasInstallScript)
      .map(([path]) => path.split('node_modules/').at(-1)!)

    expect(names).toContain('esbuild')
    expect(names.filter((name) => read('package.json').allowScripts[name] !== false)).toEqual([])
  }
  // npm also warns of a tarball's `prepare`, which the lock file does not list.
  const { scripts } = JSON.parse(
    readFileSync(join(shop, 'node_modules/troupe/package.json'), 'utf8'),
  )
  expect(scripts).toEqual({})
})

it("troupe init adds no Vitest configuration to a project that has Vite's", async () => {
  const folder = project(join(scratch, 'with-vite'))
  symlinkSync(join(shop, 'node_modules'), join(folder, 'node_modules'))
  writeFileSync(join(folder, 'vite.config.js'), 'export default {}')

  await succeed(folder, ['node_modules/.bin/troupe', 'init'])

  expect(readdirSync(folder).filter((name) => /^(vite|app)/.test(name))).toEqual([
    'app.test.ts',
    'app.ts',
    'vite.config.js',
  ])
})

it("with the manual's recipe for large suites, test files share no mock, stub or module, and no clock after a timeout", async () => {
  const folder = project(join(scratch, 'large-suite'))
  symlinkSync(join(shop, 'node_modules'), join(folder, 'node_modules'))
  writeRecipe(folder)
  for (const [name, text] of Object.entries(UNTIDY_FILES)) writeFileSync(join(folder, name), text)
  const command = [
    'node_modules/.bin/vitest',
    'run',
    '--maxWorkers=1',
    '--no-cache',
    '--testTimeout=60000',
  ]

  const { output } = await program(folder, command, { NO_COLOR: '1' }).ended

  expect(output).toMatch(/Tests +1 failed \| 6 passed/)
  expect(output).toMatch(/FAIL +busy.*\n.*Test timed out/)
})

it('the lockfile of a new project marks vitest and typescript as development-only dependencies', () => {
  const { packages } = JSON.parse(readFileSync(join(shop, 'package-lock.json'), 'utf8'))
  // `npm ci --omit=dev` keeps a tool that is also an optional peer, which is marked `devOptional`.
  for (const name of ['vitest', 'typescript'])
    expect(packages[`node_modules/${name}`], name).toMatchObject({ dev: true })
})

it("the troupe package in a new project contains the repository's CHANGELOG.md and SECURITY.md", () => {
  for (const name of ['CHANGELOG.md', 'SECURITY.md']) {
    expect(readFileSync(join(shop, 'node_modules/troupe', name), 'utf8')).toBe(
      readFileSync(join(root, name), 'utf8'),
    )
  }
})

// `tool` has the tarball of the checkout, and `shop` the one that init packs from that installation.
it.each(PROJECTS)(
  'the installed troupe package contains the files that its manual pages and source maps refer to (test project: %s)',
  (name) => {
    const troupe = join(scratch, name, 'node_modules/troupe')
    const files = readdirSync(troupe, { recursive: true, encoding: 'utf8' }).filter(
      (file) => !file.includes('node_modules'),
    )
    // The pages in lib/ are copied into new projects.
    const pages = files.filter((file) => file.endsWith('.md') && !file.startsWith('lib'))
    const maps = files.filter((file) => file.endsWith('.map'))
    expect(pages).toContain('docs/three-actors.md')
    expect(maps).toContain('lib/packages/actor/dist/index.d.ts.map')

    for (const page of pages) {
      expect
        .soft(
          linksOf(page, troupe).filter((link) => isBroken(link, page, troupe)),
          page,
        )
        .toEqual([])
    }
    const sources = maps.flatMap((map) =>
      JSON.parse(readFileSync(join(troupe, map), 'utf8')).sources.map((source: string) =>
        join(dirname(map), source),
      ),
    )
    expect(sources.filter((source) => !existsSync(join(troupe, source)))).toEqual([])
    expect(files.filter((file) => /^(packages|apps).*\.test[.-]/.test(file))).toEqual([])
  },
)

it('a project from troupe init depends on bufferutil, but the troupe package alone does not', async () => {
  for (const name of PROJECTS) await expectBufferutil(join(scratch, name), name === 'shop')
})

it('troupe warns once when a second copy of the package is loaded, and names both folders', async () => {
  const [own, other] = ['shop', 'tool'].map((name) =>
    realpathSync(join(scratch, name, 'node_modules/troupe')),
  )
  async function outputOf(code: string) {
    const script = `import 'troupe'; import { createRequire } from 'node:module'
      const inTool = createRequire(${JSON.stringify(join(scratch, 'tool/app.ts'))})
      ${code}`
    return succeed(shop, ['node', '--input-type=module', '--eval', script])
  }

  for (const entries of [['troupe/actor'], ['troupe/sharding'], ['troupe', 'troupe/test']]) {
    const output = await outputOf(`for (const entry of ${JSON.stringify(entries)}) inTool(entry)`)
    expect(output.match(/TROUPE_SECOND_COPY/g), output).toHaveLength(1)
    expect(output).toContain(`\n  ${own}\n  ${other}\n`)
  }
  // A test runner's module reset evaluates the same file again.
  const reset = `await import(new URL('node/second-copy.js?again', import.meta.resolve('troupe')))`
  expect(await outputOf(`await import('troupe/test'); ${reset}`)).toBe('')
})

const MATCHERS = `
import type { TestProbe } from 'troupe/testkit'
import { expect } from 'vitest'

declare const probe: TestProbe<number>
await expect(probe).toReceive(1)
// @ts-expect-error The probe takes only numbers.
expect(probe).not.toHaveReceived('1')
`

it.each([
  ['shop', 'vitest@5'],
  ['tool', 'vitest@4'],
])(
  'every entry point of troupe type-checks without skipLibCheck (test project: %s, installed: %s)',
  async (name, vitest) => {
    const folder = join(scratch, name)
    if (name === 'tool') await succeed(folder, [...INSTALL, vitest, '@types/node@26'])
    const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    const imports = Object.keys(exports)
      .filter((entry) => !entry.endsWith('.json'))
      .map((entry, i) => `export * as entry${i} from 'troupe${entry.slice(1)}'\n`)
    writeFileSync(join(folder, 'entries.ts'), imports.join('') + MATCHERS)
    onTestFinished(() => rmSync(join(folder, 'entries.ts')))
    const tsc = [process.execPath, join(root, 'node_modules/typescript/bin/tsc'), '--ignoreConfig']
    const flags = ['--strict', '--noEmit', '--module', 'nodenext', '--types', 'node']

    expect(await succeed(folder, [...tsc, ...flags, 'entries.ts'])).toBe('')
  },
)

it('the installed troupe package passes the race detection tests for Drizzle, Kysely and Knex queries', async () => {
  const manual = readFileSync(join(root, 'docs/testing/exploring.md'), 'utf8')
  writeFileSync(join(shop, 'manual.spec.ts'), /^```ts drizzle\n(.*?)^```$/ms.exec(manual)![1]!)
  cpSync(join(import.meta.dirname, 'query-builders.spec.js'), join(shop, 'query-builders.spec.js'))
  await succeed(shop, [...INSTALL, ...QUERY_BUILDERS])

  await succeed(shop, ['npm', 'run', 'types'])
  expect(await succeed(shop, ['npm', 'test', '--', '.spec.'], { NO_COLOR: '1' })).toMatch(
    /Test Files +2 passed/,
  )
})

it.skipIf(!postgresPrograms())(
  'the installed troupe package passes the race detection tests against a real PostgreSQL server',
  async () => {
    const [port] = await freePorts(1)
    const server = await startPostgres(postgresPrograms()!, 'off', '127.0.0.1', port)
    onTestFinished(() => server.stop())
    const manual = readFileSync(join(root, 'docs/testing/real-io.md'), 'utf8')
    writeFileSync(join(shop, 'manual-app.ts'), /^```ts postgres\n(.*?)^```$/ms.exec(manual)![1]!)
    cpSync(join(import.meta.dirname, 'real-database.spec.js'), join(shop, 'real-database.spec.js'))
    await succeed(shop, [...INSTALL, ...QUERY_BUILDERS])

    await succeed(shop, ['npm', 'run', 'types'])
    const env = {
      NO_COLOR: '1',
      DATABASE_URL: `postgres://postgres:hunter2@127.0.0.1:${port}/postgres`,
    }
    expect(await succeed(shop, ['npm', 'test', '--', 'real-database'], env)).toMatch(
      /Tests +13 passed/,
    )
  },
)
