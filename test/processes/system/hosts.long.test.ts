/** Runs the manual's examples for NestJS, PM2 and Sentry, whose packages are too large for every install of a clone. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../../repo/repository.ts'
import { manualBlock, openWatch, writeApp } from '../support/hosts.ts'
import { INSTALL } from '../support/installed-project.ts'
import { freePort } from '../support/loopback.ts'
import { POLL } from '../support/runtime-process.ts'
import { program, succeed, troupeStart } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 400_000 })
const project = mkdtempSync(join(tmpdir(), 'troupe-hosts-'))

const PACKAGES = [
  '@nestjs/common@12.9.0',
  '@nestjs/core@12.9.0',
  '@nestjs/platform-express@12.9.0',
  '@sentry/node@11.31.0',
  'fastify@5.12.10',
  'pm2@7.0.4',
]

beforeAll(async () => {
  writeFileSync(join(project, 'package.json'), '{"private":true,"type":"module"}')
  await succeed(project, [...INSTALL, '--ignore-scripts', ...PACKAGES])
  symlinkSync(join(root, 'packages/troupe'), join(project, 'node_modules/troupe'))
})
afterAll(() => rmSync(project, { recursive: true, force: true }))

/** Bundles a block of docs/operating/hosts.md and its app into `server.js`, without the packages. */
async function bundle(tag: string): Promise<void> {
  writeApp(project)
  writeFileSync(join(project, 'server.ts'), manualBlock('operating/hosts.md', tag))
  writeFileSync(
    join(project, 'tsconfig.json'),
    '{"compilerOptions":{"experimentalDecorators":true}}',
  )
  const flags = ['--bundle', '--format=esm', '--packages=external', '--outfile=server.js']
  await succeed(project, [join(root, 'node_modules/.bin/esbuild'), 'server.ts', ...flags])
}

it("the manual's NestJS server stops at SIGTERM while a watch is open", async () => {
  await bundle('ts nestjs')
  await using host = program(project, [process.execPath, 'server.js'], {
    PORT: '0',
    TROUPE_STORE: 'nest',
  })
  expect(await openWatch(await host.line('http://'))).toBe(0)

  const { output } = await host.stop()

  expect(output).not.toMatch(/HTTP server is closing|"level":50|Error/)
})

it("the manual's PM2 files run two workers in one cluster, which reload without a failed request while a watch is open", async () => {
  await bundle('ts pm2')
  writeFileSync(join(project, 'ecosystem.config.cjs'), manualBlock('operating/hosts.md', 'js pm2'))
  const port = await freePort()
  const url = `http://127.0.0.1:${port}`
  const variables = {
    PORT: `${port}`,
    TROUPE_STORE: 'workers',
    PM2_HOME: join(project, '.pm2'),
    PM2_DISABLE_VERSION_CHECK: 'true',
    PM2_DISCRETE_MODE: 'true',
  }
  // `pm2-runtime` stays in the foreground, so no daemon outlives the test.
  const command = [process.execPath, 'node_modules/pm2/bin/pm2-runtime', 'ecosystem.config.cjs']
  await using pm2 = program(project, command, variables)
  const run = (...args: string[]) =>
    succeed(project, [process.execPath, 'node_modules/pm2/bin/pm2', ...args], variables)
  const visit = (headers = {}) =>
    fetch(url, { method: 'POST', headers }).then(
      async (response) => (response.ok ? Number(await response.text()) : `${response.status}`),
      (error: Error) => String(error.cause),
    )
  await pm2.line('"members":2')
  await expect.poll(visit, POLL).toBe(1)
  expect(await openWatch(url)).toBe(0)
  const before = (await run('pid', 'server')).split('\n')
  let isReloading = true
  const replies: (number | string)[] = []
  const clients = [{}, {}, {}, { connection: 'close' }].map(async (headers, pauseMs) => {
    for (; isReloading; await sleep(5 * pauseMs)) replies.push(await visit(headers))
  })

  await run('reload', 'ecosystem.config.cjs').finally(() => (isReloading = false))

  await Promise.all(clients)
  expect(replies.filter((reply) => typeof reply === 'string')).toEqual([])
  expect(replies.length).toBeGreaterThan(100)
  expect(await visit()).toBe(replies.length + 2)
  const after = (await run('pid', 'server')).split('\n')
  expect(new Set([...before, ...after]).size).toBe(4)
  const { output } = await pm2.stop('SIGINT')
  expect(output).not.toMatch(/SIGKILL|HTTP server is closing/)
})

it("the manual's Sentry file reports the exceptions of a method, an actor and a task, but no UserError", async () => {
  const reported = new Set<string>()
  async function reply(request: IncomingMessage, response: ServerResponse): Promise<void> {
    for (const line of (await text(request)).split('\n')) {
      const { level, exception } = JSON.parse(line || '{}')
      const message: string = exception?.values[0].value ?? ''
      if (message.startsWith('from ')) reported.add(`${level} ${message}`)
    }
    response.end('{}')
  }
  const sentry = createServer((request, response) => void reply(request, response))
  await once(sentry.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => sentry.close().closeAllConnections())
  writeFileSync(join(project, 'sentry.mjs'), manualBlock('operating/monitoring.md', 'js sentry'))
  const app = `
    import { actor, Behaviors, defineApp, entity, refOf, UserError } from 'troupe'
    const fail = (where: string): never => { throw new Error('from ' + where) }
    const Worker = actor('worker', () => Behaviors.receive(() => fail('an actor')))
    const job = entity('job', {
      state: {},
      methods: {
        refuse() { throw new UserError('NO', 'from a refusal') },
        fail: () => fail('a method'),
        begin: (self) => self.start('work'),
      },
      tasks: { work: { run: () => fail('a task') } },
    })
    export default defineApp({
      name: 'shop', entities: { job }, actors: [Worker],
      http: (node) => async (_request, response) => {
        for (const method of ['refuse', 'fail', 'begin']) await node.client.job('a')[method]().catch(() => {})
        refOf(node, Worker).tell({ type: 'Go' })
        response.end()
      },
    })`
  writeFileSync(join(project, 'app.ts'), app)
  await using node = await troupeStart(project, {
    NODE_OPTIONS: '--import ./sentry.mjs',
    SENTRY_DSN: `http://key@127.0.0.1:${(sentry.address() as AddressInfo).port}/1`,
  })

  await fetch(node.url)

  await expect
    .poll(() => [...reported].sort(), POLL)
    .toEqual(['error from a method', 'error from an actor', 'warning from a task'])
})
