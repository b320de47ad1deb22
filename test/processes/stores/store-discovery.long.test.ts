import { X509Certificate } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { pgBouncer, postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { certificateAuthority } from '../support/test-certificates.ts'
import { sampleFolder, troupe, troupeStart } from '../support/troupe-command.ts'

const APP = `
import { defineApp, entity } from 'troupe'
import { GCounterKey, readAll } from 'troupe/replicator'
const views = GCounterKey.create('views')
const counter = entity('counter', {
  state: { count: 0 },
  methods: {
    add: (self, n) => (self.state.count += n),
    view: async (self) => void (await self.data.update(views, (value) => value.increment(7))),
  },
})
export default defineApp({
  name: 'sample',
  entities: { counter },
  durableKeys: ['views'],
  setup: () => process.env.HANG && new Promise(() => console.log('in setup')),
  http: ({ data, cluster }) => async (_, response) => {
    const { value } = await data.get(views, { consistency: readAll({ timeoutMs: 5000 }) })
    response.end(JSON.stringify({ views: value?.value, members: cluster.state.members.length }))
  },
})`
const ENV = {
  TROUPE_TOKEN: 'token-of-the-tests',
  TROUPE_SECRET: 'the secret of the tests',
  TROUPE_ADVERTISED_HOST: '127.0.0.1',
}
const START = ['start', '--port', '0', '--host', '127.0.0.1', '--drain-ms', '0']
const programs = postgresPrograms()
const cleanUps: (() => unknown)[] = []

afterAll(async () => {
  for (const cleanUp of cleanUps.toReversed()) await cleanUp()
})

function project() {
  const folder = sampleFolder()
  writeFileSync(join(folder, 'app.ts'), APP)
  cleanUps.push(() => rmSync(folder, { recursive: true }))
  return folder
}

async function node(folder: string, variables: Record<string, string> = {}) {
  const started = await troupeStart(folder, { ...ENV, ...variables })
  cleanUps.push(() => started.stop('SIGKILL'))
  const sees = (expected: object) =>
    vi.waitFor(
      async () => expect(await (await fetch(started.url)).json()).toMatchObject(expected),
      30_000,
    )
  const addToAll = () =>
    Promise.all('abcdefghijkl'.split('').map((id) => started.client.counter(id).add(1)))
  return { ...started, sees, addToAll }
}

async function survivesCrashes(store: string) {
  const folder = project()
  const named = (name: string) => node(folder, { TROUPE_STORE: store, TROUPE_NAME: name })
  const [a, b, c] = await Promise.all([named('a'), named('b'), named('c')])
  for (const each of [a, b, c]) await each.sees({ members: 3 })
  expect(await a.addToAll()).toEqual(Array(12).fill(1))
  await Promise.all([a.stop('SIGKILL'), b.stop('SIGKILL')])
  expect(await c.addToAll()).toEqual(Array(12).fill(2))
  await c.sees({ members: 1 })
  await c.client.counter('a').view()
  await c.stop('SIGKILL')
  const [d, e] = await Promise.all([named('d'), named('e')])
  for (const each of [d, e]) await each.sees({ members: 2, views: 7 })
  expect(await e.addToAll()).toEqual(Array(12).fill(3))
  for (const each of [d, e]) expect(await each.stop()).toMatchObject({ code: 0 })
  const last = await named('f')
  await last.sees({ members: 1, views: 7 })
  expect((await last.stop()).output).not.toContain('evicted')
}

describe('troupe start without seeds', () => {
  it('forms a cluster through a folder store, and survives the crash of two of three nodes', () =>
    survivesCrashes('data'))

  it.skipIf(!programs || !pgBouncer())(
    'forms a cluster through PostgreSQL behind PgBouncer, and survives the crash of two of three nodes',
    async () => {
      const server = await startPostgres(programs!)
      cleanUps.push(() => server.stop())
      await survivesCrashes(await server.pooled())
    },
  )

  it('fails to start with a wrong or missing secret, and does not disturb the running node', async () => {
    const folder = project()
    const first = await node(folder)
    for (const TROUPE_SECRET of ['another secret of 16 or more', undefined]) {
      const { code, output } = await troupe(folder, START, { ...ENV, TROUPE_SECRET }).ended
      expect(code).toBe(1)
      expect(output).toMatch(
        /^START_FAILED: the node at \S+ uses the same store.*\(.*authenticat.*same secret/m,
      )
      if (TROUPE_SECRET === undefined) expect(output).toContain('set a secret (TROUPE_SECRET)')
    }
    await first.sees({ members: 1 })
    expect((await first.stop()).output).not.toMatch(/evicted|expelling/)
  })

  it('stops gracefully on SIGTERM during startup, and leaves no stale member for the next node to evict', async () => {
    const folder = project()
    await using starting = troupe(folder, START, { HANG: '1', TROUPE_STORE: '.troupe' })
    await starting.line('in setup')
    expect(await starting.stop()).toMatchObject({
      code: 0,
      output: expect.stringContaining('during startup'),
    })
    expect((await (await node(folder)).stop()).output).not.toContain('evicted')
  })

  it('reloads changed TLS certificate files, but keeps the current certificates if the new files are invalid', async () => {
    const folder = project()
    const install = (files: object) =>
      Object.entries(files).forEach(([name, pem]) => writeFileSync(join(folder, name), pem))
    const tls = {
      TROUPE_STORE: '.troupe',
      TROUPE_TLS_CERT: 'cert',
      TROUPE_TLS_KEY: 'key',
      TROUPE_TLS_CA: 'ca',
    }
    install(certificateAuthority('old').issue(['127.0.0.1']))
    await using first = troupe(folder, START, { ...ENV, ...tls })
    const port = Number(JSON.parse(await first.line('node is ready')).address.split(':')[1])
    const renewed = certificateAuthority('new').issue(['127.0.0.1'])
    install(renewed)
    await first.line('TLS certificates reloaded')
    await (await node(folder, tls)).sees({ members: 2 })
    install({ cert: 'half a file' })
    await first.line('TLS certificates not reloaded')
    const socket = connectTls({ host: '127.0.0.1', port, ...renewed })
    await new Promise((resolve, reject) => socket.on('secureConnect', resolve).on('error', reject))
    expect(socket.getPeerCertificate().fingerprint).toBe(
      new X509Certificate(renewed.cert).fingerprint,
    )
    socket.destroy()
  })
})
