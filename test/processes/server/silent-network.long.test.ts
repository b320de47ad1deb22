/** A process exits after it has closed its clients or stopped its node, even if its peers have gone silent. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { defineApp, entity, serveEdge, serveLive, start } from 'troupe'
import { connect as connectClient } from 'troupe/client'
import { GCounterKey, memoryStorage, openEdge } from 'troupe/edge'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { freePort } from '../support/loopback.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { program } from '../support/troupe-command.ts'

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as AddressInfo).port
}

/** Forwards connections to `port`, and also serves as a proxy for it. While `isSilent`, nothing passes. */
async function linkTo(port: number) {
  const link = { isSilent: false, proxied: 0 }
  const server = createServer({ allowHalfOpen: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    const forward = (from: Socket, to: Socket) => {
      onTestEnd.push(from)
      from.on('error', () => {}).on('end', () => link.isSilent || to.end())
      from.on('data', (chunk: Buffer) => {
        if (!String(chunk).startsWith('GET http://')) return link.isSilent || to.write(chunk)
        link.proxied++
        return to.write(String(chunk).replace(/http:\/\/[^/]+/, ''))
      })
    }
    forward(near, far)
    forward(far, near)
  })
  const onTestEnd: Socket[] = []
  onTestFinished(() => onTestEnd.forEach((socket) => socket.destroy()))
  return Object.assign(link, { port: await listen(server) })
}

/** Runs `before` in a process, silences `link`, runs `after`, and returns the exit code. */
async function exitOf(
  link: { isSilent: boolean },
  before: string,
  after: string,
  options: { variables?: object; whenReady?: () => Promise<unknown> } = {},
) {
  const source = `${before}
    const running = setInterval(() => {}, 1_000)
    await new Promise((resolve) => (process.once('SIGUSR2', resolve), console.log('ready')))
    ${after}
    clearInterval(running)
    console.log('closed')`
  const child = program(
    `${root}/test`,
    [process.execPath, '--input-type=module', '-e', source],
    options.variables,
  )
  await child.line('ready')
  await options.whenReady?.()
  link.isSilent = true
  void child.stop('SIGUSR2')
  await child.line('closed')
  return Promise.race([
    child.ended.then(({ code }) => code),
    sleep(10_000, 'still running', { ref: false }),
  ])
}

const Views = GCounterKey.create('views')
const app = defineApp({
  name: 'ads',
  entities: {
    ad: entity('ad', {
      state: 0,
      methods: {},
      queries: { views: (self) => self.state },
      access: { views: () => true },
    }),
  },
  authenticate: () => ({ id: 'ann' }),
  edge: { read: [Views], write: [Views], authorize: () => true },
})

async function serve() {
  const store = mkdtempSync(join(tmpdir(), 'troupe-clients-'))
  onTestFinished(() => rmSync(store, { recursive: true }))
  const cluster = { host: '127.0.0.1', port: 0 }
  const node = await start(app, { store, cluster, logger: pino({ level: 'silent' }) })
  onTestFinished(() => node.stop())
  const server = createHttpServer()
  serveEdge(node, server)
  serveLive(node, server)
  return linkTo(await listen(server))
}

it.each([false, true])(
  'a process exits after edge.close() (through a proxy: %s)',
  async (isProxied) => {
    const link = await serve()
    const url = `http://127.0.0.1:${link.port}`
    const proxy = {
      NODE_USE_ENV_PROXY: '1',
      HTTP_PROXY: url,
      http_proxy: url,
      NO_PROXY: '',
      no_proxy: '',
    }
    const open = `const { memoryStorage, openEdge } = await import('troupe/edge')
    const edge = await openEdge('${url}', { storage: memoryStorage(), token: () => 'ann' })
    await edge.whenSynced()`

    expect(
      await exitOf(link, open, 'await edge.close()', { variables: isProxied ? proxy : {} }),
    ).toBe(0)
    expect(link.proxied).toBe(Number(isProxied))
  },
)

it('a process keeps running while its edge client is open', async () => {
  const { port } = await serve()
  const source = `const { memoryStorage, openEdge } = await import('troupe/edge')
    await (await openEdge('http://127.0.0.1:${port}', { storage: memoryStorage() })).whenSynced()
    setTimeout(() => (console.log('still running'), process.exit()), 1_000).unref()`

  const { output } = await program(`${root}/test`, [
    process.execPath,
    '--input-type=module',
    '-e',
    source,
  ]).ended

  expect(output).toBe('still running')
})

it('a process exits after its watch through connect() has ended', async () => {
  const link = await serve()
  const watch = `const { connect } = await import('troupe/client')
    const views = connect('http://127.0.0.1:${link.port}', { userToken: 'ann' }).ad.watch('a').views()
    const reader = views[Symbol.asyncIterator]()
    await reader.next()`

  expect(await exitOf(link, watch, 'await reader.return()')).toBe(0)
})

it('a process exits after node.stop() while its clients are silent', async () => {
  const port = await freePort()
  const link = await linkTo(port)
  const run = `const { defineApp, entity, serveEdge, serveLive, start } = await import('troupe')
    const { memoryStore } = await import('troupe/persistence')
    const ad = entity('ad', { state: 0, methods: {}, queries: { views: (self) => self.state }, access: { views: () => true } })
    const app = defineApp({ name: 'ads', entities: { ad }, authenticate: () => ({ id: 'ann' }), edge: { read: [], authorize: () => true } })
    const node = await start(app, { store: memoryStore(), cluster: { host: '127.0.0.1', port: 0 } })
    const server = (await import('node:http')).createServer()
    serveEdge(node, server)
    serveLive(node, server)
    await new Promise((resolve) => server.listen(${port}, '127.0.0.1', resolve))`
  const closing = new AbortController()
  onTestFinished(() => closing.abort())
  async function whenReady() {
    const url = `http://127.0.0.1:${link.port}`
    const edge = await openEdge(url, { storage: memoryStorage() })
    onTestFinished(() => edge.close())
    await edge.whenSynced()
    await connectClient<typeof app>(url, { userToken: 'ann', signal: closing.signal })
      .ad('a')
      .views()
  }

  expect(await exitOf(link, run, 'await node.stop(); server.close()', { whenReady })).toBe(0)
})

const programs = postgresPrograms()

it.skipIf(programs === undefined)(
  'a process exits after it has closed its PostgreSQL store',
  async () => {
    const port = await freePort()
    const server = await startPostgres(programs as string, 'off', '127.0.0.1', port)
    onTestFinished(() => server.stop())
    const link = await linkTo(port)
    const open = `const { postgresStore } = await import('troupe/persistence/postgres')
    const store = postgresStore({ url: 'postgres://postgres@127.0.0.1:${link.port}/postgres' })
    await store.open()`

    expect(await exitOf(link, open, 'await store.close()')).toBe(0)
  },
)
