import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { defineApp, entity, serveGateway, serveLive, start, UserError } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { connect } from 'troupe/client'
import { memoryStore } from 'troupe/persistence'
import { GCounterKey } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { complaints, range } from '../../troupe/app/watched-store.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { program, troupe } from '../support/troupe-command.ts'

const scratch = mkdtempSync(join(tmpdir(), 'troupe-overload-'))
afterAll(() => rmSync(scratch, { recursive: true }))
const token = 'the-token-of-the-tests'
const PATIENTLY = { timeout: 60_000, interval: 100 }

/** A node on a server of the test's own. `fill` exhausts its budget until the returned function is called. */
async function serve() {
  let gate = Promise.resolve()
  const counter = entity('counter', {
    state: 0,
    methods: {
      add: (self) => ++self.state,
      hold: () => gate,
      refuse() {
        throw new UserError('NO')
      },
    },
    access: { add: () => true },
  })
  const app = defineApp({
    name: 'shop',
    entities: { counter },
    authenticate: (given) => ({ id: given.token }),
    settings: {
      logger: complaints().logger,
      waitingBytesMax: 100_000,
      cluster: { acceptablePauseMs: 30_000 },
    },
  })
  const node = await start(app, { store: memoryStore(), cluster: { host: '127.0.0.1', port: 0 } })
  const server = createServer()
  const retries: unknown[] = []
  serveGateway(node, server, { token })
  serveLive(node, server)
  server.on('request', (_, response) => response.end('own route'))
  server.on('connection', (socket) =>
    socket.on('data', (bytes) => bytes.includes('troupe-retry') && retries.push(bytes)),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(async () => {
    await node.stop()
    server.close().closeAllConnections()
  })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  function fill() {
    let open!: () => void
    gate = new Promise((resolve) => (open = resolve))
    const held = range(50).map(() => node.client.counter('held').hold())
    return () => (open(), Promise.all(held))
  }
  return { app, node, server, url, fill, retries }
}

it('under overload, a server shared by the gateway and the app returns 429 for both gateway routes and app routes', async () => {
  const { app, node, server, url, fill } = await serve()
  const post = (authorization: string) =>
    fetch(`${url}/_troupe/entities/counter/a/add`, {
      method: 'POST',
      body: '[]',
      headers: { authorization },
    })
  expect(await (await fetch(url)).text()).toBe('own route')
  expect((await post('Bearer wrong')).status).toBe(401)
  expect(await connect<typeof app>(url, { token }).counter('a').add()).toBe(1)
  expect(() => serveGateway(node, server, { token })).toThrow('call serveGateway once')

  const release = fill()
  for (const reply of [await fetch(url), await post(`Bearer ${token}`)]) {
    expect([reply.status, reply.headers.get('retry-after')]).toEqual([429, '1'])
    expect(await reply.json()).toMatchObject({ error: { code: 'OVERLOADED' } })
  }
  expect((await fetch(`${url}/_troupe/ready`)).status).toBe(200)
  const { output } = await troupe(root, ['status', '--url', url, '--token', token]).ended
  expect(output).toMatch(/LONGEST QUEUE.*\ncounter\/held +\S+ +[\d.]+ +49/)
  await release()
})

it('while a request body is being uploaded, the gateway counts only the bytes received so far toward its memory budget', async () => {
  const { node, url } = await serve()
  const headers = { authorization: `Bearer ${token}` }
  const upload = request(`${url}/_troupe/entities/counter/a/add`, { method: 'POST', headers })
  upload.write('[')
  await expect
    .poll(() => fetch(`${url}/_troupe/metrics`).then((reply) => reply.text()))
    .toMatch(/budget_used_bytes\{.*"waiting".*\} 1$/m)
  upload.end(']')
  expect((await once(upload, 'response'))[0].resume().statusCode).toBe(200)
  await node.stop()

  expect((await fetch(`${url}/_troupe/ready`)).status).toBe(503)
  expect(await (await fetch(url)).text()).toBe('own route')
})

it.each(['http', 'websocket'] as const)(
  'connect() over %s resends a call that was rejected as overloaded, without marking it as a retry',
  async (transport) => {
    const { app, url, fill, retries } = await serve()
    const { counter } = connect<typeof app>(url, { token, transport })
    await counter('a').add()
    const release = fill()
    const patient = counter('a').add()
    const listed = counter.list()[Symbol.asyncIterator]().next()
    await expect(counter('a', { timeout: '2s' }).add()).rejects.toMatchObject({
      code: 'OVERLOADED',
    })
    await release()

    expect([await patient, (await listed).value, retries]).toEqual([2, 'a', []])
  },
)

it('the metric troupe_app_failures_total is exported with the value 0 per error code before the first failure', async () => {
  const { node, url } = await serve()
  const source = readFileSync(join(root, 'packages/troupe/src/errors.ts'), 'utf8')
  const codes = Array.from(source.matchAll(/\| '(\w+)'/g), ([, code]) => code)
  const counts = async () => {
    const metrics = await (await fetch(`${url}/_troupe/metrics`)).text()
    const series = metrics.matchAll(/^troupe_app_failures_total\{.*code="(\w+)".*\} (\d+)$/gm)
    return Object.fromEntries(Array.from(series, ([, code, count]) => [code, Number(count)]))
  }
  const zeros = Object.fromEntries(
    [...codes, 'ABORTED', 'OTHER', 'SEND_FAILED', 'USER_ERROR'].map((code) => [code, 0]),
  )

  expect(await counts()).toEqual(zeros)
  await expect(node.client.counter('a').refuse()).rejects.toThrow(UserError)
  expect(await counts()).toEqual({ ...zeros, USER_ERROR: 1 })
})

it.skipIf(spawnSync('prometheus', ['--version']).error)(
  "the project template's Grafana queries return data from a real Prometheus server",
  async () => {
    const gate = EntityType.create('gate', () => Behaviors.ignore)
    const shop = await serve()
    const toll = await start(defineApp({ name: 'toll', entities: { gate } }), {
      store: memoryStore(),
      logger: complaints().logger,
      cluster: { host: '127.0.0.1', port: 0, acceptablePauseMs: 30_000 },
    })
    await using _ = { [Symbol.asyncDispose]: () => toll.stop() }
    await using server = createServer()
    serveGateway(toll, server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const folder = join(scratch, 'prometheus')
    mkdirSync(folder)
    const jobs = Object.entries({ shop: shop.server, toll: server }).map(([name, each]) => ({
      job_name: name,
      metrics_path: '/_troupe/metrics',
      static_configs: [{ targets: [`127.0.0.1:${(each.address() as AddressInfo).port}`] }],
    }))
    writeFileSync(
      join(folder, 'prometheus.yml'),
      JSON.stringify({ global: { scrape_interval: '1s' }, scrape_configs: jobs }),
    )
    await using prometheus = program(folder, [
      'prometheus',
      '--config.file=prometheus.yml',
      '--storage.tsdb.path=data',
      '--web.listen-address=127.0.0.1:0',
    ])
    const [address] = /127\.0\.0\.1:\d+/.exec(await prometheus.line('Listening on'))!
    const api = async (path: string, parameters: Record<string, string>) => {
      const search = new URLSearchParams(parameters).toString()
      const reply = await fetch(`http://${address}/api/v1/${path}?${search}`)
      return JSON.parse(reply.ok ? await reply.text() : '{}').data
    }
    const valuesOf = async (job: string, expr: string): Promise<number[]> => {
      const query = expr.replaceAll('$job', job).replaceAll('$__rate_interval', '1m')
      const { result = [] } = (await api('query', { query })) ?? {}
      return result.map(({ value }: { value: string[] }) => Number(value[1]))
    }
    const { panels, templating } = JSON.parse(
      readFileSync(join(root, 'packages/troupe/template/deploy/grafana.json'), 'utf8'),
    )
    const queries = (panels as { targets: { expr: string }[] }[]).flatMap(({ targets }) =>
      targets.map(({ expr }) => expr),
    )
    const unanswered = async (job: string, asked: string[]) => {
      await shop.node.client.counter('a').add()
      await shop.node.client
        .counter('a')
        .refuse()
        .catch(() => {})
      const answers = await Promise.all(asked.map((expr) => valuesOf(job, expr)))
      return asked.filter((_expr, i) => !answers[i]!.some(Number.isFinite))
    }

    const [, metric = ''] = /label_values\((\w+), job\)/.exec(JSON.stringify(templating)) ?? []
    const jobsFound = () => api('label/job/values', { 'match[]': metric })
    await expect.poll(jobsFound, PATIENTLY).toEqual(['shop', 'toll'])
    const ofActors = queries.filter(
      (expr) => !/troupe_(app_call|app_failures|app_stored_work|persistence_write)/.test(expr),
    )
    expect(ofActors.length).toBeGreaterThan(10)
    await expect.poll(() => unanswered('shop', queries), PATIENTLY).toEqual([])
    await expect.poll(() => unanswered('toll', ofActors), PATIENTLY).toEqual([])

    toll.system.systemActorOf(Behaviors.stopped, 'mailer').tell('Send')
    const failing = toll.data.update(GCounterKey.create('votes'), () => {
      throw new Error('as planned')
    })
    await expect(failing).rejects.toThrow('as planned')
    for (const name of ['dead_letters', 'replicator_refused']) {
      const expr = queries.find((each) => each.includes(name))!
      await expect.poll(async () => (await valuesOf('toll', expr))[0], PATIENTLY).toBeGreaterThan(0)
    }
  },
)

it.skipIf(postgresPrograms() === undefined)(
  'a node opens no more PostgreSQL connections than databaseConnections allows',
  async () => {
    const server = await startPostgres(postgresPrograms()!)
    onTestFinished(() => server.stop())
    const counter = entity('counter', { state: 0, methods: { add: (self) => ++self.state } })
    const settings = {
      logger: complaints().logger,
      databaseConnections: 4,
      cluster: { acceptablePauseMs: 30_000 },
    }
    await using node = await start(defineApp({ name: 'shop', entities: { counter }, settings }), {
      store: server.url,
    })
    await Promise.all(range(2_000).map((i) => node.client.counter(`${i}`).add()))
    const client = new pg.Client(server.url)
    await client.connect()
    const { rowCount } = await client.query(
      `select from pg_stat_activity where application_name like 'troupe%'`,
    )
    await client.end()

    expect(rowCount).toBeOneOf([3, 4])
  },
)
