import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { expectReadmeSize, HAS_README_PLATFORM, megabytesIn } from '../../repo/readme-sizes.ts'
import { root } from '../../repo/repository.ts'
import { installRuntime } from '../support/installed-project.ts'
import {
  expectFormed,
  POLL,
  type RuntimeNode,
  startRuntimeNode,
} from '../support/runtime-process.ts'
import { program } from '../support/troupe-command.ts'

const scratch = mkdtempSync(join(tmpdir(), 'troupe-runtime-'))
// The printed command has to quote this name.
const project = join(scratch, "Zoë's app")

beforeAll(async () => {
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{"private":true,"type":"module"}')
  await installRuntime(project)
}, 400_000)
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

it('the runtime-only install totals at most 25 packages and 13 MB, and has the size that the README gives', () => {
  const modules = join(project, 'node_modules')
  const { packages } = JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8'))

  expect(readdirSync(join(modules, '@troupe')).toSorted()).toEqual([
    'actor',
    'cluster',
    'crdt',
    'replicator',
    'sharding',
    'storage',
    'testkit',
  ])
  expect(Object.keys(packages).length, Object.keys(packages).join('\n')).toBeLessThanOrEqual(25)
  expect(megabytesIn(modules)).toBeLessThanOrEqual(13)
  if (HAS_README_PLATFORM) expectReadmeSize('The runtime', 'MB', megabytesIn(modules))
})

it('the runtime-only install runs sharded actors and a majority write on three processes', async () => {
  const nodes: RuntimeNode[] = []
  for (const name of ['a', 'b', 'c']) {
    const seeds = nodes.map(({ address }) => address)
    nodes.push(await startRuntimeNode(project, { name, seeds, preset: 'default' }))
  }
  const [a, b, c] = nodes as [RuntimeNode, RuntimeNode, RuntimeNode]
  await expectFormed(nodes)

  await expect
    .poll(async () => new Set(await a.run('hosts')), POLL)
    .toEqual(new Set(['a', 'b', 'c']))
  const written = await b.run('write', 0)
  expect(written['PNCounter']).toBe(10)
  expect([await a.run('read'), await c.run('read')]).toContainEqual(written)
  expect(nodes.map((node) => node.output()).join()).not.toContain('TROUPE_MIXED_INSTALLS')
})

it.each([
  [[], 'name one folder for the tarballs'],
  [['--help'], 'name one folder for the tarballs'],
  [['package.json/vendor'], 'cannot create'],
])('npm run pack:runtime exits with code 2 for the invalid arguments %j', async (args, advice) => {
  const { ended } = program(root, ['npm', 'run', '--silent', 'pack:runtime', '--', ...args])
  expect(await ended).toEqual({ code: 2, output: expect.stringContaining(advice) })
})
