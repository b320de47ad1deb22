import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { writeRecipe } from '../processes/install/shared-workers.ts'
import { INSTALL } from '../processes/support/installed-project.ts'
import { freePorts } from '../processes/support/real-nodes.ts'
import { succeed } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { verify } from './harness/measure.ts'

/**
 * The CPU time of what a user waits for each day, in a project from `troupe init`. It includes all child processes, and
 * needs Linux and npm's registry.
 */
export const suite: Suite = ({ quick }) => {
  let project: string
  const path = (...parts: string[]) => join(project, ...parts)
  const [few, many] = quick ? [2, 2] : [10, 50]
  const shared = {
    unit: 'CPU ms',
    rounds: quick ? { rounds: 1, warmUps: 0 } : { rounds: 3, warmUps: 1 },
    rawName: 'Fastify with pg',
    async open() {
      project = mkdtempSync(join(tmpdir(), 'troupe-bench-'))
      await succeed(project, [
        process.execPath,
        join(root, 'packages/troupe/bin/troupe.js'),
        'init',
      ])
      await succeed(project, [...INSTALL, 'fastify@5', 'pg@8'])
    },
    close: () => rmSync(project, { recursive: true, force: true }),
  }

  function imports(...names: string[]): number {
    const code = `${names.map((name) => `import '${name}';`).join('')} console.log('loaded')`
    return cpuMs(project, ['--input-type=module', '--eval', code], /^loaded/)
  }

  /** The folder keeps its compile cache from the warm-up round. */
  function tests(
    side: keyof typeof SIDES,
    count: number,
    ...flags: ('recipe' | '--maxWorkers=1')[]
  ): number {
    const folder = path([side, ...flags].join(''))
    mkdirSync(folder, { recursive: true })
    if (flags.includes('recipe')) writeRecipe(folder)
    else if (side === 'troupe') cpSync(path('vitest.config.ts'), join(folder, 'vitest.config.ts'))
    else writeFileSync(join(folder, 'vitest.config.ts'), 'export default {}')
    writeFileSync(join(folder, 'app.ts'), SIDES[side].app)
    for (let i = 0; i < count; i++) writeFileSync(join(folder, `${i}.test.ts`), SIDES[side].test)
    const args = [path('node_modules/vitest/vitest.mjs'), 'run', '--testTimeout=30000']
    const own = flags.filter((flag) => flag !== 'recipe')
    return cpuMs(folder, [...args, ...own], new RegExp(`Tests +${count} passed`))
  }

  /** Until the first reply. The peer has a database client, but opens no connection. */
  async function start(side: keyof typeof SIDES): Promise<number> {
    const [port] = await freePorts(1)
    const cwd = mkdtempSync(path('start-'))
    writeFileSync(join(cwd, 'app.mjs'), SIDES[side].app)
    const troupe = [
      path('node_modules/.bin/troupe'),
      'start',
      'app.mjs',
      '--store',
      'data',
      '--token',
      TOKEN,
    ]
    const hosts = ['--host', '127.0.0.1', '--advertised-host', '127.0.0.1', '--port', `${port}`]
    const listen = `import app from './app.mjs'; await app().listen({ host: '127.0.0.1', port: ${port} })`
    const args =
      side === 'troupe' ? [...troupe, ...hosts] : ['--input-type=module', '--eval', listen]
    const server = spawn(process.execPath, args, { cwd, env: ENV, stdio: 'ignore' })
    const exited = once(server, 'exit')
    try {
      const url = `http://127.0.0.1:${port}/_troupe/entities/counter/c/add`
      const request = { method: 'POST', headers: { authorization: `Bearer ${TOKEN}` } }
      let reply: Response | undefined
      for (let tries = 0; reply?.ok !== true && tries < 600; tries++)
        reply = await sleep(50).then(() => fetch(url, request).catch(() => undefined))
      verify('the first reply', await reply?.text(), '{"result":1}')
      // Fields 14 and 15 are the user and system time, in hundredths of a second.
      const fields = readFileSync(`/proc/${server.pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
      return 10 * (Number(fields[11]) + Number(fields[12]))
    } finally {
      server.kill('SIGKILL')
      await exited
    }
  }

  const cases: Omit<BenchCase, 'unit'>[] = [
    { name: 'import', ours: () => imports('troupe'), raw: () => imports('fastify', 'pg') },
    { name: 'start', ours: () => start('troupe'), raw: () => start('fastify') },
    { name: 'one-file', ours: () => tests('troupe', 1), raw: () => tests('fastify', 1) },
    { name: 'ten-files', ours: () => tests('troupe', few), raw: () => tests('fastify', few) },
    {
      name: 'shared-worker',
      ours: () => tests('troupe', many, 'recipe', '--maxWorkers=1'),
      rawName: 'isolated files',
      raw: () => tests('troupe', many, '--maxWorkers=1'),
      rounds: { rounds: 1, warmUps: 0 },
    },
  ]
  return cases.map((each) => ({ ...shared, ...each }))
}

const TOKEN = 'the-token-of-the-benchmark'
/** Parsing the host's certificates would triple the start of Node.js. */
const ENV = {
  ...process.env,
  NODE_EXTRA_CA_CERTS: undefined,
  NODE_OPTIONS: undefined,
  NO_COLOR: '1',
}

const SIDES = {
  troupe: {
    app: `import { defineApp, entity } from 'troupe'
const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
export default defineApp({ name: 'counters', entities: { counter } })`,
    test: `import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import app from './app.ts'
it('counts', async () => {
  await using t = await testApp(app)
  expect(await t.client.counter('c').add()).toBe(1)
})`,
  },
  fastify: {
    app: `import Fastify from 'fastify'
import pg from 'pg'
export default function app() {
  let count = 0
  return Fastify().decorate('database', new pg.Client()).post('/*', async () => ({ result: ++count }))
}`,
    test: `import { expect, it } from 'vitest'
import app from './app.ts'
it('counts', async () => {
  expect((await app().inject({ method: 'POST', url: '/add' })).json()).toEqual({ result: 1 })
})`,
  },
}

/** Runs Node.js in a shell, whose `times` prints the user and system time of its children last. */
function cpuMs(cwd: string, args: string[], expected: RegExp): number {
  const command = ['-c', '"$@" && times', 'sh', process.execPath, ...args]
  const output = execFileSync('bash', command, {
    cwd,
    env: ENV,
    encoding: 'utf8',
    timeout: 600_000,
  })
  verify(`the output matches ${expected}`, expected.test(output), true)
  const times = [...output.matchAll(/(\d+)m([\d.]+)s/g)].slice(-2)
  return times.reduce(
    (sum, [, minutes, seconds]) => sum + 60_000 * +minutes! + 1_000 * +seconds!,
    0,
  )
}
