import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { root } from '../../repo/repository.ts'
import { buildImage } from '../support/dockerfile.ts'

function template(name: string): string {
  return readFileSync(join(root, 'packages/troupe/template', name), 'utf8')
}

function folderWith(files: Record<string, string>, mode: number): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-deploy-files-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true, mode: 0o700 })
    writeFileSync(join(folder, name), text, { mode })
  }
  return folder
}

const PROJECT = { 'package.json': '{}', 'app.ts': '', 'src/order.ts': '', 'vendor/troupe.tgz': '' }

/** Builds a project whose files only their owner can read. The shell script `install` replaces each package manager. */
async function build(files: Record<string, string>, install = 'find . -type f') {
  const script = `#!/bin/sh\n${install}`
  const programs = folderWith({ npm: script, npx: script }, 0o700)
  const project = folderWith({ ...PROJECT, Dockerfile: template('Dockerfile'), ...files }, 0o600)
  const image = await buildImage(project, { PATH: programs + delimiter + process.env['PATH'] })
  onTestFinished(image[Symbol.dispose])
  return {
    ...image,
    lines: image.output.split('\n').map((line) => line.replace('./', '')),
    paths: readdirSync(image.app, { recursive: true, encoding: 'utf8' }),
  }
}

function empty(...names: string[]): Record<string, string> {
  return Object.fromEntries(names.map((name) => [name, '']))
}

describe("the project template's Dockerfile", () => {
  it.each([
    ['package-lock.json', '', 'npm ci'],
    ['pnpm-lock.yaml', '', 'pnpm install'],
    ['yarn.lock', '# yarn lockfile v1', 'yarn install'],
    ['yarn.lock', '__metadata:', 'yarn workspaces focus'],
  ])(
    'chooses the install command from the lockfile (file: %s, content: %j, command: %s)',
    async (lock, text, command) => {
      expect((await build({ [lock]: text }, 'echo "$0" "$@"')).output).toContain(command)
    },
  )

  it('fails the build if the dependency install fails', async () => {
    await expect(build({}, 'exit 7')).rejects.toThrow('exited with 7')
  })

  it("copies the package manager's settings, patches and tarballs, but no source file, before the install step", async () => {
    const needed = [
      'package.json',
      'package-lock.json',
      'pnpm-workspace.yaml',
      '.pnpmfile.cjs',
      '.npmrc',
      '.yarnrc',
      '.yarnrc.yml',
      '.yarn/patches/a.patch',
      'patches/b.patch',
      'registry-ca.pem',
      'vendor/troupe.tgz',
      'vendor/local/package.json',
    ]
    const { lines } = await build(empty(...needed))
    expect(lines.toSorted()).toEqual(needed.toSorted())
  })

  it.each([
    ['a postinstall script', { 'package.json': '{ "scripts": { "postinstall": "generate" } }' }],
    ['a prepare script', { 'package.json': '{ "scripts": { "prepare": "generate" } }' }],
    ['a workspace', empty('packages/shared/package.json')],
    ['a tarball outside vendor/', empty('libs/local.tgz')],
    ['a patch outside patches/', empty('fixes/a.patch')],
  ])('copies all project files before the install step if the project has %s', async (_, files) => {
    const { lines } = await build(files)
    expect(lines.toSorted()).toEqual(
      Object.keys({ ...PROJECT, ...files, Dockerfile: '' }).toSorted(),
    )
  })

  it('does not overwrite a file that an install script has modified', async () => {
    const files = { 'package.json': '{ "scripts": { "install": "generate" } }', 'client.ts': 'old' }
    const { app } = await build(files, 'printf new >client.ts')
    expect(readFileSync(join(app, 'client.ts'), 'utf8')).toBe('new')
  })

  it.each([
    ['a single package', {}],
    ['a workspace', empty('shared/package.json')],
  ])(
    'leaves .npmrc and .yarnrc files out of the image when the project is %s',
    async (_, files) => {
      const settings = empty('.npmrc', '.yarnrc', '.yarnrc.yml', 'shared/.npmrc')
      const { paths } = await build({ ...settings, ...files }, 'mkdir node_modules')
      expect(paths).toEqual(expect.arrayContaining([...Object.keys(PROJECT), 'node_modules']))
      expect(paths.filter((path) => /npmrc|yarnrc/.test(path))).toEqual([])
    },
  )

  it("makes the app's files readable by all users and writable only by their owner", async () => {
    const { app } = await build({})
    const modeOf = (path: string) => (statSync(join(app, path)).mode & 0o777).toString(8)
    const paths = ['app.ts', 'package.json', 'src', 'src/order.ts']
    expect(paths.map(modeOf)).toEqual(['644', '644', '755', '644'])
  })
})

it("the project template's Compose file uses one database role, which is not named after Troupe's schema", () => {
  const { app, postgres } = parseAllDocuments(template('deploy/compose.yaml'))[0]!.toJS().services
  const role = postgres.environment.POSTGRES_USER

  expect(role).not.toBe('troupe')
  // The image names the database after the role.
  expect(app.environment.TROUPE_STORE).toBe(
    `postgres://${role}:\${POSTGRES_PASSWORD:?}@postgres/${role}`,
  )
  expect(postgres.healthcheck.test.at(-1)).toBe(role)
})

describe("the project template's Kubernetes manifest", () => {
  const specOf = (kind: string) =>
    parseAllDocuments(template('deploy/kubernetes.yaml'))
      .map((document) => document.toJS())
      .find((object) => object.kind === kind).spec

  it('spreads the pods of each Deployment revision across hosts', () => {
    expect(specOf('Deployment').template.spec.topologySpreadConstraints).toMatchObject([
      { topologyKey: 'kubernetes.io/hostname', matchLabelKeys: ['pod-template-hash'] },
    ])
  })

  it('has a PodDisruptionBudget with maxUnavailable: 1 and unhealthyPodEvictionPolicy: AlwaysAllow', () => {
    expect(specOf('PodDisruptionBudget')).toMatchObject({
      maxUnavailable: 1,
      unhealthyPodEvictionPolicy: 'AlwaysAllow',
    })
  })
})
