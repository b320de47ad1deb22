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
import { delimiter, join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../../repo/repository.ts'
import { expectToWork, INSTALL, project, TEST } from '../support/installed-project.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { program, succeed } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 })
const scratch = mkdtempSync(join(tmpdir(), 'troupe-install-'))
const shop = join(scratch, 'shop')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const tarball = join(scratch, `troupe-${version}.tgz`)
/** TROUPE_TEST_NODES lists folders with other versions of Node.js. */
const otherNodes = process.env['TROUPE_TEST_NODES']?.split(delimiter) ?? []

beforeAll(async () => {
  await succeed(root, ['npm', 'pack', '--silent', '--pack-destination', scratch])
  const tool = project(join(scratch, 'tool'))
  await succeed(tool, [...INSTALL, tarball, 'pnpm@10'])
  await succeed(tool, ['node_modules/.bin/troupe', 'init', shop])
  await succeed(shop, [...INSTALL, '--save-dev', 'jest@30', '@types/pg@8'])
})
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

it('creates a project whose test and type check pass, and overwrites nothing', async () => {
  expect(await succeed(shop, ['npm', 'test'])).toContain('1 passed')
  await succeed(shop, ['npm', 'run', 'types'])
  writeFileSync(join(shop, '.gitignore'), 'mine')
  expect(await succeed(shop, ['node_modules/.bin/troupe', 'init'])).not.toContain('created')
  expect(readFileSync(join(shop, '.gitignore'), 'utf8')).toBe('mine')
  await expectToWork(shop, otherNodes)
})

it('installs the changelog and the security page, also from the copy that init makes', () => {
  for (const name of ['CHANGELOG.md', 'SECURITY.md']) {
    expect(readFileSync(join(shop, 'node_modules/troupe', name), 'utf8')).toBe(
      readFileSync(join(root, name), 'utf8'),
    )
  }
})

it('creates each example with its packages, and its type check and SQL test pass', async () => {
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
    // The long suite runs the other tests of the examples from their sources.
    if (name === 'back-office' && server !== undefined) {
      const variables = { TEST_DATABASE_URL: server.url }
      expect(await succeed(folder, ['npm', 'test', '--', '-t', 'in SQL'], variables)).toContain(
        '1 passed',
      )
    }
  }
  expect(JSON.parse(readFileSync(join(scratch, 'back-office/package.json'), 'utf8'))).toMatchObject(
    {
      dependencies: { pg: expect.any(String), troupe: expect.any(String) },
      devDependencies: { '@types/pg': expect.any(String), vitest: expect.any(String) },
    },
  )
})

it('creates nothing for an unknown example, or beside another app', async () => {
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

it('runs testApp under Jest', async () => {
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

it('installs with pnpm', async () => {
  const folder = project(join(scratch, 'pnpm'))
  const template = project(join(scratch, 'pnpm-template'))
  writeFileSync(join(template, 'pnpm-lock.yaml'), '')
  await succeed(join(scratch, 'tool'), ['node_modules/.bin/troupe', 'init', template])
  cpSync(join(template, 'pnpm-workspace.yaml'), join(folder, 'pnpm-workspace.yaml'))
  // Later versions fail by default if an install script is neither allowed nor denied.
  await succeed(folder, [
    join(scratch, 'tool/node_modules/.bin/pnpm'),
    'add',
    '--config.strict-dep-builds=true',
    tarball,
  ])
  await expectToWork(folder)
})
