import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { init } from './init.ts'
import { installation } from './installation.ts'

function initAmong(files: Record<string, string>, { project = '.', agent = '' } = {}) {
  const root = mkdtempSync(join(tmpdir(), 'troupe-init-'))
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  vi.stubEnv('npm_config_user_agent', agent)
  onTestFinished(() => {
    log.mockRestore()
    vi.unstubAllEnvs()
    rmSync(root, { recursive: true })
  })
  const tarball = `${project}/vendor/troupe-${installation().version}.tgz`
  for (const [name, text] of Object.entries({ ...files, [tarball]: '' })) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  init(join(root, project))
  const settings = ['pnpm-workspace.yaml', '.yarnrc.yml'].filter((name) =>
    existsSync(join(root, project, name)),
  )
  return { root, settings, output: log.mock.calls.join('\n') }
}

it.each<[Record<string, string>, string, string[]]>([
  [{}, 'npm install', []],
  [{ 'package-lock.json': '' }, 'npm install', []],
  [{ 'pnpm-lock.yaml': '' }, 'pnpm add', ['pnpm-workspace.yaml']],
  [{ 'package.json': '{ "packageManager": "pnpm@9.1.0" }' }, 'pnpm add', []],
  [{ 'package.json': '{ "packageManager": "yarn@4.1.0" }' }, 'yarn add', ['.yarnrc.yml']],
  [{ 'yarn.lock': '# yarn lockfile v1' }, 'yarn add', []],
])(
  'init detects the package manager of a project (project files: %j, suggested command: %s, settings files created: %j)',
  (files, add, expected) => {
    const { output, settings } = initAmong({ 'package.json': '{}', ...files })
    expect(output).toContain(`  ${add} -D vitest`)
    expect(output).toContain(`  ${add} -O "bufferutil@`)
    expect(output).not.toContain('Set this')
    expect(settings).toEqual(expected)
  },
)

it('init makes npm test run troupe types, which writes the first troupe.types.json', () => {
  const { root } = initAmong({})
  const read = (file: string) => readFileSync(join(root, file), 'utf8')
  expect(JSON.parse(read('package.json')).scripts.test).toMatch(/^troupe types && vitest run/)
  expect(existsSync(join(root, 'troupe.types.json'))).toBe(false)
  for (const guide of ['README.md', 'AGENTS.md']) expect(read(guide)).toContain('troupe.types.json')
})

it('init lists troupe types among the next steps of an existing project', () => {
  expect(initAmong({ 'package.json': '{}' }).output).toContain(
    '  npx troupe types\n  npx vitest run',
  )
})

it('init sets up a new project for pnpm when it is run through pnpm', () => {
  const { output, settings } = initAmong({}, { agent: 'pnpm/12.0.0 npm/?' })
  expect(output).toContain('  pnpm install')
  expect(settings).toEqual(['pnpm-workspace.yaml'])
})

it.each(['.', 'apps/shop'])(
  'init prints the pnpm settings to add instead of editing an existing pnpm-workspace.yaml (project folder: %s)',
  (project) => {
    const text = 'packages: [apps/*]'
    const { root, output, settings } = initAmong({ 'pnpm-workspace.yaml': text }, { project })
    const path = join(root, 'pnpm-workspace.yaml')
    expect(output).toContain(`Set this in ${path}`)
    expect(output.includes('The Dockerfile needs')).toBe(project !== '.')
    expect(settings).toHaveLength(project === '.' ? 1 : 0)
    expect(readFileSync(path, 'utf8')).toBe(text)
  },
)

it('init prints the pnpm settings instead of creating a settings file if package.json has a pnpm field', () => {
  expect(initAmong({ 'package.json': '{ "pnpm": {} }', 'pnpm-lock.yaml': '' })).toMatchObject({
    settings: [],
    output: expect.stringContaining('lmdb: false'),
  })
})

it('init asks the user to add the bufferutil build setting to an existing pnpm-workspace.yaml that lacks it', () => {
  const text = 'packages: [apps/*]\nallowBuilds:\n  esbuild: false\n  lmdb: false\n'
  const { output } = initAmong({ 'pnpm-workspace.yaml': text }, { project: 'apps/shop' })
  expect(output).toMatch(/Set this in [^]*bufferutil: false/)
})

it('init gives a new project the same optional bufferutil dependency as the cluster package', () => {
  const optionalIn = (file: string | URL) =>
    JSON.parse(readFileSync(file, 'utf8')).optionalDependencies
  const { bufferutil } = optionalIn(new URL('../../../cluster/package.json', import.meta.url))
  expect(optionalIn(join(initAmong({}).root, 'package.json'))).toEqual({ bufferutil })
})

it.each([
  ['My Billing', 'my-billing'],
  ['2048', 'app-2048'],
  ['null', 'null'],
  [`${'a'.repeat(62)}-b`, 'a'.repeat(62)],
])('init derives the deployment name from the folder name: %s becomes %s', (project, name) => {
  const { root } = initAmong({}, { project })
  const read = (file: string) => readFileSync(join(root, project, `deploy/${file}.yaml`), 'utf8')
  expect(read('compose')).toContain(`\nname: '${name}'\n`)
  expect(read('kubernetes')).toContain(`image: '${name}:1'`)
  for (const text of [read('kubernetes'), read('kubernetes-secret')]) {
    expect(text).toContain(`name: '${name}'`)
    expect(text).toContain(`: '${name}-database'`)
    expect(text).not.toContain('shop')
  }
})

it.each([
  ['.gitignore', '*.key'],
  ['.dockerignore', '**/*.key'],
])('init excludes *.key files at any depth in %s', (file, pattern) => {
  expect(readFileSync(join(initAmong({}).root, file), 'utf8').split(/\r?\n/)).toContain(pattern)
})
