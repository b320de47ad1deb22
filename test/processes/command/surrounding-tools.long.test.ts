// Troupe beside the tools of a project: preloaded agents, coverage, a log reader and a bundler.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { freePorts } from '../support/real-nodes.ts'
import { succeed, troupe } from '../support/troupe-command.ts'

const APP = `
import { defineApp, entity } from 'troupe'
const shop = entity('shop', { state: 0, methods: { variable: (self, name) => process.env[name] } })
export default defineApp({ name: 'shop', entities: { shop } })
`

const SERVER = `
import { once } from 'node:events'
import { createServer } from 'node:http'
import { serveGateway, start } from 'troupe'
import app from './app.ts'
start(app, { store: 'data' }).then(async (node) => {
  const server = createServer()
  serveGateway(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const reply = await fetch('http://127.0.0.1:' + server.address().port + '/_troupe/metrics')
  console.log('metrics:', reply.status)
  await node.stop()
  process.exit()
})
`

let folder = ''
const write = (name: string, content: string) => writeFileSync(join(folder, name), content)
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-host-'))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  write('package.json', '{"type":"module"}')
  write('app.ts', APP)
  return () => rmSync(folder, { recursive: true, force: true })
})

it('with launch(), an env file loaded by the app overrides the envFile option', async () => {
  const [port] = await freePorts(1)
  write('.env', 'MAIL=live')
  write('.env.local', 'MAIL=sandbox')
  write('app.ts', `process.loadEnvFile('.env.local')\n${APP}`)
  write(
    'agent.cjs',
    `if (process.send && require('node:worker_threads').isMainThread) {
        require('node:fs').appendFileSync('seen', process.env.MAIL + ';')
        require('node:net').createServer().listen(${port}, '127.0.0.1')
      }`,
  )
  write(
    'main.mjs',
    `import { connect } from 'troupe/client'
      import { launch } from 'troupe/launcher'
      const cluster = await launch('app.ts', { nodes: 1, port: 0, envFile: '.env' })
      console.log(await connect(cluster.url).shop('a').variable('MAIL'))
      await cluster.stop()`,
  )
  const variables = { NODE_OPTIONS: '-r ./agent.cjs' }
  expect(await succeed(folder, [process.execPath, 'main.mjs'], variables)).toBe('sandbox')
  expect(readFileSync(join(folder, 'seen'), 'utf8')).toBe('undefined;')
})

it('troupe dev writes no compile cache when it runs with NODE_V8_COVERAGE and an inspector port', async () => {
  const [port] = await freePorts(1)
  const TMPDIR = join(folder, 'tmp')
  mkdirSync(TMPDIR)
  const flags = ['--nodes', '1', '--inspect-port', `${port}`]
  // It writes its coverage at its exit, so it must end before the folder is removed.
  await using dev = troupe(folder, ['dev', '--json', '--port', '0', ...flags], {
    NODE_V8_COVERAGE: 'coverage',
    TMPDIR,
  })
  await dev.line('"event":"ready"')
  expect(await (await fetch(`http://127.0.0.1:${port}/json`)).json()).toHaveLength(1)
  expect(existsSync(join(TMPDIR, 'node-compile-cache'))).toBe(false)
})

it('troupe start exits with 0 if the reader of its log has ended first', async () => {
  const flags = [
    '--port',
    '0',
    '--host',
    '127.0.0.1',
    '--advertised-host',
    '127.0.0.1',
    '--drain-ms',
    '0',
  ]
  const command = [join(root, 'packages/troupe/bin/troupe.js'), 'start', ...flags]
  const node = spawn(process.execPath, command, { cwd: folder, env: { TROUPE_STORE: '.troupe' } })
  onTestFinished(() => void node.kill('SIGKILL'))
  for await (const line of createInterface(node.stdout)) if (line.includes('node is ready')) break
  await once(node.stdout.destroy(), 'close')
  node.kill()
  expect(await once(node, 'exit')).toEqual([0, null])
})

it('a server that is bundled as CommonJS serves its metrics without a warning about them', async () => {
  write('server.ts', SERVER)
  const flags = ['--bundle', '--platform=node', '--external:lmdb', '--outfile=server.cjs']
  await succeed(folder, [join(root, 'node_modules/.bin/esbuild'), 'server.ts', ...flags])
  const output = await succeed(folder, [process.execPath, 'server.cjs'])
  expect(output.split('\n').filter((line) => line.includes('metrics'))).toEqual(['metrics: 200'])
})
