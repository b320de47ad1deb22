import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { root } from '../../repo/repository.ts'
import { postOfferingH2c } from './h2c.ts'
import { program, succeed } from './troupe-command.ts'

export const INSTALL = ['npm', 'install', '--prefer-offline', '--no-audit', '--no-fund']
const { exports, version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))

/** Creates a project that has only an app. */
export function project(folder: string) {
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), '{"private":true,"type":"module"}')
  cpSync(join(root, 'packages/troupe/template/app.ts'), join(folder, 'app.ts'))
  return folder
}

/** Packs `troupe` into `scratch`, and installs it with `others` in the project `tool` there. */
export async function installCommand(scratch: string, ...others: string[]) {
  await succeed(root, ['npm', 'pack', '--silent', '--pack-destination', scratch])
  const tarball = join(scratch, `troupe-${version}.tgz`)
  const tool = project(join(scratch, 'tool'))
  await succeed(tool, [...INSTALL, tarball, ...others])
  return { tool, tarball }
}

/** Packs the runtime packages into the project's `vendor` folder, and runs the command that is printed. */
export async function installRuntime(folder: string) {
  const output = await succeed(folder, [
    'npm',
    '--prefix',
    root,
    'run',
    'pack:runtime',
    '--',
    'vendor',
  ])
  const command = /^npm install .*/m.exec(output)?.[0]
  await succeed(folder, ['sh', '-c', `${command} ${INSTALL.slice(2).join(' ')}`])
}

/** Whether the `ws` of the installed `troupe` can load the native addon of `bufferutil`. It does not where Node.js masks frames itself. */
export async function expectBufferutil(folder: string, isLoaded: boolean) {
  const script = `import { createRequire } from 'node:module'
    try {
      createRequire(createRequire(import.meta.resolve('troupe/cluster')).resolve('ws'))('bufferutil')
    } catch {}
    console.log(Object.keys(createRequire(import.meta.url).cache).some((file) => /bufferutil.*\\.node$/.test(file)))`
  writeFileSync(join(folder, 'addon.mjs'), script)
  expect(await succeed(folder, ['node', 'addon.mjs'])).toBe(String(isLoaded))
}

/** Every entry loads, testApp runs under node:test, and troupe dev serves. */
export async function expectToWork(folder: string) {
  const entries = Object.keys(exports).filter(
    (entry) => !/json|vitest|simulation|opentelemetry/.test(entry),
  )
  const imports = entries.map((entry) => `import 'troupe${entry.slice(1)}'\n`).join('')
  writeFileSync(join(folder, 'check.js'), `import { test } from 'node:test'\n${imports}${TEST}`)
  expect(await succeed(folder, ['node', '--test', 'check.js'])).toContain('pass 1')
  const troupe = 'node_modules/.bin/troupe'
  await using dev = program(folder, [troupe, 'dev', '--json', '--port', '0', '--nodes', '2'])
  const { url } = JSON.parse(await dev.line('"ready"'))
  expect(await succeed(folder, [troupe, 'call', 'order', '0', 'place', '5', '--url', url])).toBe(
    'null',
  )
  const place = `${url}/_troupe/entities/order/java/place`
  expect(await postOfferingH2c(place, '[5]')).toMatch(/^\{("result":null)?\}$/)
  expect((await fetch(`${url}/_troupe/dashboard.js`)).status).toBe(200)
}

export const TEST = `
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { defineApp, entity } from 'troupe'
import { Cluster } from 'troupe/cluster'
import { testApp } from 'troupe/test'

const clock = entity('clock', {
  state: [],
  methods: { set: (self) => self.remind('ring', '1d'), get: (self) => self.state },
  reminders: { ring: (self) => self.state.push(new Date(), Math.random(), crypto.randomUUID(), randomUUID()) },
})

test('the same seed gives the same run', async () => {
  const runs = []
  for (const _ of [1, 2]) {
    const app = await testApp(defineApp({ name: 'clocks', entities: { clock } }))
    assert.ok(app.nodes[0].cluster instanceof Cluster)
    await app.client.clock('1').set()
    await app.restart()
    await app.clock.advance('2d')
    runs.push(await app.client.clock('1').get())
    await app.stop()
  }
  assert.equal(runs[0].length, 4)
  assert.deepEqual(runs[0], runs[1])
}, 60_000)
`
