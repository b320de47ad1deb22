// Gives each secret of the ad server a known value, and searches all that it prints and serves for that value.
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { campaignOf, scenarioOf } from '../../apps/ad-server-cluster.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { type Command, startBuilt } from '../support/start-command.ts'

const PLANTED = /planted/i
const ADMIN = 'planted-admin-token-0123'
const GATEWAY = 'planted-gateway-token-0123'
const CLUSTER = 'planted-cluster-secret-0123456789abcdef'
const PASSWORD = 'planted-store-password'
const ENV = { AD_ADMIN_TOKEN: ADMIN, TROUPE_TOKEN: GATEWAY, TROUPE_SECRET: CLUSTER }
const NODE =
  'node --host 127.0.0.1 --cluster-host 127.0.0.1 --advertised-host 127.0.0.1 --port 0 --drain-ms 0 --log-level trace'

const programs = postgresPrograms()
const folder = mkdtempSync(join(tmpdir(), 'troupe-secrets-'))
const busy = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
await once(busy, 'listening')
const { port: busyPort } = busy.address() as AddressInfo
afterAll(() => {
  busy.close()
  rmSync(folder, { recursive: true })
})

function fileWith(name: string, text: string, encoding?: 'latin1'): string {
  writeFileSync(join(folder, name), text, encoding)
  return join(folder, name)
}
const catalog = fileWith('ads.json', JSON.stringify(scenarioOf(campaignOf('shoes'))))
const database = `postgresql://ads:${PASSWORD}@127.0.0.1:${busyPort}/ads`

function start(line: string, env: NodeJS.ProcessEnv = {}): Command {
  const store = mkdtempSync(join(folder, 'store-'))
  const command = startBuilt(line.split(' '), { ...ENV, TROUPE_STORE: store, ...env })
  onTestFinished(async () => void (command.process.kill(), await command.ended))
  return command
}

async function outputOf({ ended }: Command): Promise<string> {
  const { stdout, stderr } = await ended
  return stdout + stderr
}

const PAGES =
  `/ /events /healthz /readyz /v1/ad.js /v1/serve?site=site-1&slot=top /v1/serve /v1/click?t=1 /nothing
  /v1/admin/openapi.json /v1/admin/stats /v1/admin/nodes /v1/admin/catalog /v1/admin/metrics
  /_troupe/ /_troupe/ready /_troupe/metrics /_troupe/status /_troupe/keys /_troupe/actors`.split(
    /\s+/,
  )

/** Returns the headers and bodies of all pages, requested without a token, with each token, and with a wrong one. */
async function pagesOf(origin: string, paths = PAGES): Promise<string> {
  const requests = paths.flatMap((path) =>
    ['', ADMIN, GATEWAY, `${ADMIN}-wrong`].map(async (token) => {
      const reply = await fetch(origin + path, { headers: { authorization: `Bearer ${token}` } })
      return `${[...reply.headers].join()}\n${await reply.text()}`
    }),
  )
  return (await Promise.all(requests)).join('\n')
}

it.each([
  [`${NODE} --help`, 'opens /v1/admin'],
  [`${NODE} --admin-token planted`, 'at least 16 characters'],
  [`${NODE} --admin-token ${ADMIN} --nonsense`, 'unknown option'],
  [`${NODE} --admin-token=${ADMIN} --catalog ${folder}/missing`, 'cannot read the catalog'],
  [`${NODE} --port ${busyPort}`, 'in use'],
  [`${NODE} --serve-port ${busyPort}`, 'in use'],
  [`${NODE} --cluster-port ${busyPort}`, 'in use'],
  [`${NODE} --store ${database}?sslrootcert=system&sslmode=require`, 'needs sslmode=verify-full'],
  [
    `${NODE} --store mysql://ads:${PASSWORD}@127.0.0.1:${busyPort}/ads`,
    'must be a folder or a URL',
  ],
  [
    `${NODE} --store ${database} --store-password-file ${fileWith('password', `${PASSWORD}é`, 'latin1')}`,
    'save it as UTF-8',
  ],
  ['--help', '--admin-token'],
  ['--admin-token planted', 'at least 16 characters'],
  [`--admin-tokn=${ADMIN}`, 'is not a flag'],
  [`--admin-token ${ADMIN} ${ADMIN}`, 'is not a flag'],
  [`--page-port ${busyPort}`, 'in use'],
  [`--data ${database} --nodes 1 --page-port 0 --for 1s`, 'must name a folder'],
])('a command that ends at once prints no secret (case %#)', async (line, cause) => {
  const output = await outputOf(start(line))
  expect(output).toContain(cause)
  expect(output).not.toMatch(PLANTED)
})

it.skipIf(!programs)(
  'a node logs and serves no secret, through a wrong password, a foreign peer and an outage of its store',
  { timeout: 240_000 },
  async () => {
    const postgres = await startPostgres(programs as string)
    onTestFinished(() => postgres.stop())
    const as = (user: string) => postgres.url.replace('postgres@', `${user}:${PASSWORD}@`)
    const refused = await outputOf(start(`${NODE} --store ${as('with_password')}`))
    expect(refused).toContain('password authentication failed')

    const node = start(`${NODE} --serve-port 0 --catalog ${catalog} --store ${as('postgres')}`)
    const [, port] = await node.says(/"port":(\d+).*node is ready/)
    const origin = `http://127.0.0.1:${port}`
    const call = (path: string, token: string, init = {}) =>
      fetch(origin + path, { ...init, headers: { authorization: `Bearer ${token}` } })
    // The node has generated the signing secret. An operator of the gateway can read every entity.
    const agreed = await call('/_troupe/entities/secret/signing/agree', GATEWAY, {
      method: 'POST',
      body: '[""]',
    })
    const { result: signing } = (await agreed.json()) as { result: string }
    const { servePort } = (await (await call('/v1/admin/stats', ADMIN)).json()) as {
      servePort: number
    }
    const seen = [refused, await pagesOf(origin), await pagesOf(`http://127.0.0.1:${servePort}`)]

    const stranger = start(`${NODE} --store ${as('postgres')} --secret ${CLUSTER}-other`)
    seen.push(await outputOf(stranger))
    expect(seen.at(-1)).toContain('a different cluster secret')

    await postgres.crash()
    const edit = await call('/v1/admin/sites', ADMIN, { method: 'POST', body: '{"siteId":"blog"}' })
    expect(edit.status).toBe(503)
    seen.push(await edit.text(), await pagesOf(origin))
    await postgres.restart()
    node.process.kill()
    seen.push(await outputOf(node))

    expect(signing).toHaveLength(48)
    expect(
      seen
        .join('\n')
        .split('\n')
        .filter((line) => PLANTED.test(line) || line.includes(signing)),
    ).toEqual([])
  },
)

it('the demo prints, logs and serves no secret that it was given, through the crash of a node', async () => {
  const data = mkdtempSync(join(folder, 'demo-'))
  const demo = start(`--nodes 2 --rate 10 --page-port 0 --data ${data}`)
  const [, origin = ''] = await demo.says(/(http:\S+?:\d+)[^]*all nodes are up/)
  const paths = [
    ...PAGES.filter((path) => path !== '/events'),
    '/ad',
    '/_troupe/timeline?actors=true',
  ]
  const seen = [await pagesOf(origin, paths)]
  expect(seen[0]).toContain('ad_spent_micros')
  await fetch(`${origin}/_troupe/nodes/kill?node=node-2`, { method: 'POST' })
  await demo.says(/node-2 was killed/)
  const events = await fetch(`${origin}/events`)
  demo.process.kill()
  seen.push(await events.text(), await outputOf(demo))

  const logs = readdirSync(data).filter((name) => name.endsWith('.log'))
  expect(logs).toHaveLength(2)
  seen.push(...logs.map((name) => readFileSync(join(data, name), 'utf8')))
  expect(
    seen
      .join('\n')
      .split('\n')
      .filter((line) => PLANTED.test(line)),
  ).toEqual([])
})
