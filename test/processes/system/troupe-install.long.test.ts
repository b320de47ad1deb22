import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../../repo/repository.ts'
import { writeRecipe } from '../install/shared-workers.ts'
import {
  expectBufferutil,
  expectToWork,
  INSTALL,
  installCommand,
  installRuntime,
  project,
  TEST,
} from '../support/installed-project.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { program, succeed } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 })
const scratch = mkdtempSync(join(tmpdir(), 'troupe-install-'))
const shop = join(scratch, 'shop')

let tarball: string

beforeAll(async () => {
  ;({ tarball } = await installCommand(scratch, 'pnpm@10'))
  const tool = join(scratch, 'tool')
  await succeed(tool, ['node_modules/.bin/troupe', 'init', shop])
  await succeed(shop, [...INSTALL, '--save-dev', 'jest@30', '@types/pg@8'])
})
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

it('a project created by troupe init works', () => expectToWork(shop))

it('the API reference documents each entry point of the troupe package and its public value exports', async () => {
  const folder = project(join(scratch, 'reference'))
  const read = (file: string) => JSON.parse(readFileSync(join(folder, file), 'utf8'))
  await succeed(folder, [...INSTALL, tarball, 'vitest@5', '@opentelemetry/api@1'])
  const outputs = ['--json', join(folder, 'api.json'), '--out', join(folder, 'html')]
  await succeed(root, ['npm', 'run', 'docs', '--', ...outputs])
  const modules: { name: string; children: { name: string }[] }[] = read('api.json').children
  const entries = Object.keys(read('node_modules/troupe/package.json').exports)
    .filter((entry) => entry !== './package.json')
    .map((entry) => `troupe${entry.slice(1)}`)

  expect(modules.map(({ name }) => name).sort()).toEqual(entries.sort())
  expect(JSON.stringify(modules).match(/`@troupe\/[^`]*/g)).toBeNull()

  // `troupe/testkit/vitest` loads only under Vitest.
  writeFileSync(
    join(folder, 'exports.test.js'),
    `import { writeFileSync } from 'node:fs'
    const names = []
    for (const entry of ${JSON.stringify(entries)})
      for (const name of Object.keys(await import(entry))) names.push(entry + ' ' + name)
    writeFileSync('exports.json', JSON.stringify(names))`,
  )
  await succeed(folder, ['node_modules/.bin/vitest', 'run', '--passWithNoTests'])
  const exported: string[] = read('exports.json')
  const documented = new Set(
    modules.flatMap((entry) => entry.children.map(({ name }) => `${entry.name} ${name}`)),
  )

  expect(exported).toContain('troupe/edge openEdge')
  // These are marked `@internal`.
  expect(exported.filter((name) => !documented.has(name)).sort()).toEqual([
    'troupe/crdt crdtTypeNamed',
    'troupe/testkit HeapTimers',
  ])
})

it('troupe init --example creates each example as a project that type-checks, and all pass their tests in one worker', async () => {
  const programs = postgresPrograms()
  const server = programs === undefined ? undefined : await startPostgres(programs)
  onTestFinished(() => server?.stop())
  const names = readdirSync(join(root, 'examples')).filter((name) => !name.includes('.'))
  expect(names).toEqual(expect.arrayContaining(['back-office', 'checkout']))
  for (const name of names) {
    const folder = join(scratch, name)
    // Packing and installing again would take most of the time.
    cpSync(join(shop, 'vendor'), join(folder, 'vendor'), { recursive: true })
    await succeed(scratch, ['tool/node_modules/.bin/troupe', 'init', name, '--example', name])
    symlinkSync(join(shop, 'node_modules'), join(folder, 'node_modules'))
    await succeed(folder, ['npm', 'run', 'types'])
  }
  const all = project(join(scratch, 'examples'))
  symlinkSync(join(shop, 'node_modules'), join(all, 'node_modules'))
  for (const name of names)
    cpSync(join(root, 'examples', name), join(all, name), { recursive: true })
  writeRecipe(all)
  const command = ['node_modules/.bin/vitest', 'run', '--maxWorkers=1', '--testTimeout=120000']
  const output = await succeed(all, command, { NO_COLOR: '1', TEST_DATABASE_URL: server?.url })
  expect(output).toMatch(new RegExp(`Test Files +${names.length} passed`))
  if (server !== undefined) expect(output).not.toContain('skipped')
  expect(JSON.parse(readFileSync(join(scratch, 'back-office/package.json'), 'utf8'))).toMatchObject(
    {
      dependencies: { pg: expect.any(String), troupe: expect.any(String) },
      devDependencies: { '@types/pg': expect.any(String), vitest: expect.any(String) },
    },
  )
})

it('troupe init --example creates nothing for an unknown example, or in a folder that holds another app', async () => {
  const init = (folder: string, example: string) =>
    program(scratch, ['tool/node_modules/.bin/troupe', 'init', folder, '--example', example]).ended

  expect(await init('unknown', '../packages')).toMatchObject({
    code: 1,
    output: expect.stringMatching(/INVALID_SETTING.*back-office, .*checkout/),
  })
  expect(await init(shop, 'checkout')).toMatchObject({
    code: 1,
    output: expect.stringContaining('holds another app'),
  })
  expect([join(scratch, 'unknown'), join(shop, 'webhook.ts')].filter(existsSync)).toEqual([])
})

it('testApp works under Jest in an installed project', async () => {
  // Jest copies the named exports of built-in modules, so only the default export can follow the seed.
  writeFileSync(
    join(shop, 'jest.spec.js'),
    TEST.replace('{ randomUUID }', 'nodeCrypto').replace(
      ' randomUUID()',
      ' nodeCrypto.randomUUID()',
    ),
  )
  expect(
    await succeed(shop, [
      'node',
      '--experimental-vm-modules',
      'node_modules/jest/bin/jest.js',
      'jest.spec.js',
    ]),
  ).toContain('1 passed')
})

/** Later versions of pnpm fail by default if an install script is neither allowed nor denied. */
const PNPM = [join(scratch, 'tool/node_modules/.bin/pnpm'), '--config.strict-dep-builds=true']

it('troupe init creates a project that installs with pnpm and includes bufferutil', async () => {
  const folder = join(scratch, 'pnpm')
  cpSync(join(shop, 'vendor'), join(folder, 'vendor'), { recursive: true })
  writeFileSync(join(folder, 'pnpm-lock.yaml'), '')
  await succeed(join(scratch, 'tool'), ['node_modules/.bin/troupe', 'init', folder])
  await succeed(folder, [...PNPM, 'install', '--prod', '--no-frozen-lockfile'])
  await expectToWork(folder)
  await expectBufferutil(folder, true)
})

it('troupe installs with the pnpm settings that release 0.4.0 of troupe init wrote', async () => {
  const folder = project(join(scratch, 'pnpm-released'))
  const denied = ['esbuild', 'lmdb', 'msgpackr-extract'].map((name) => `  ${name}: false\n`)
  writeFileSync(
    join(folder, 'pnpm-workspace.yaml'),
    `packages: ['.']\nallowBuilds:\n${denied.join('')}`,
  )
  await succeed(folder, [...PNPM, 'add', tarball])
  await expectToWork(folder)
})

it('a program that loads both troupe and the @troupe runtime packages gets one TROUPE_MIXED_INSTALLS warning', async () => {
  await installRuntime(shop)
  async function warningsOf(...entries: string[]) {
    const imports = entries.map((entry) => `import '${entry}'`).join('\n')
    const output = await succeed(shop, ['node', '--input-type=module', '--eval', imports])
    return output.match(/TROUPE_MIXED_INSTALLS.*/g) ?? []
  }
  const warning = expect.stringContaining("Import 'troupe/actor'")

  expect(await warningsOf('troupe', '@troupe/sharding', '@troupe/actor')).toEqual([warning])
  expect(await warningsOf('@troupe/testkit', 'troupe/test')).toEqual([warning])
  expect(await warningsOf('troupe', 'troupe/sharding')).toEqual([])
  expect(await warningsOf('@troupe/sharding', '@troupe/testkit')).toEqual([])
})
