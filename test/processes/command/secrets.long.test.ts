/** Plants a known value in every secret, makes commands and servers fail, and searches all that they show for it. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { pino } from 'pino'
import { defineApp, start } from 'troupe'
import { connect } from 'troupe/client'
import { memoryStorage, openEdge } from 'troupe/edge'
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Untyped } from '../../repo/fault-claims/manual-app.ts'
import { freePort } from '../support/loopback.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { sampleFolder, troupe, troupeDev, troupeStart } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 180_000 })
const PLANTED = 'pl4nted'
const [token, secret, password] = ['token', 'secret', 'password'].map(
  (name) => `${PLANTED}-${name}-0123456789`,
) as [string, string, string]
const programs = postgresPrograms()
const folder = sampleFolder()
afterAll(() => rmSync(folder, { recursive: true, force: true }))
const closed = `127.0.0.1:${await freePort()}`
const START = ['start', '--port', '0', '--host', '127.0.0.1', '--advertised-host', '127.0.0.1']
const leaks = (text: string) => text.split('\n').filter((line) => line.includes(PLANTED))
const shown = (error: unknown) => inspect(error, { depth: 20, showHidden: true })

writeFileSync(join(folder, 'password'), password)
writeFileSync(
  join(folder, 'key.pem'),
  `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END PRIVATE KEY-----\n`,
)

const STORES = [
  `postgresql://shop:${password}@${closed}/shop`,
  `postgresql://${closed}/shop?user=shop&password=${password}`,
  `postgresql://shop:${password}/#?@${closed}/shop`,
  `postgresql://shop:${password}@${closed},${closed}/shop`,
  `"postgresql://shop:${password}@${closed}/shop"`,
  `postgresql:/shop:${password}@${closed}/shop`,
  `jdbc:postgresql://${closed}/shop?password=${password}`,
  `mysql://shop:${password}@${closed}/shop`,
  `host=127.0.0.1 user=shop password=${password}`,
  `shop:${password}@${closed}/shop`,
  `DATABASE_URL=postgresql://shop:${password}@${closed}/shop`,
]

async function expectQuietFailure(args: string[], variables = {}): Promise<void> {
  const { code, output } = await troupe(folder, args, {
    TROUPE_URL: `http://${closed}`,
    ...variables,
  }).ended
  expect.soft([args, code === 0, leaks(output)]).toEqual([args, false, []])
}

describe('a failed command shows no secret', () => {
  it.each([
    [START],
    [['dev', '--port', '0']],
    [['check']],
    [['migrate']],
    [['export', '--out', 'out']],
    [['import', 'password']],
  ])('if %j cannot use its store', async (command) => {
    // Each command passes the setting to the same code, so only `start` gets all of them.
    for (const store of command === START ? STORES : STORES.slice(0, 3))
      await expectQuietFailure([...command, '--store', store])
  })

  it('if a flag is mistyped, missing or invalid', async () => {
    for (const flags of [
      [`--tokne=${token}`],
      [`--secrett=${secret}`],
      [`--stor=${STORES[0]}`],
      ['app.ts', token],
      [STORES[0]!],
      ['--token', PLANTED],
      ['--secret', PLANTED],
      ['--store', STORES[0]!, '--store-password-file', 'password'],
      ['--tls-cert', 'key.pem', '--tls-key', 'key.pem', '--tls-ca', 'key.pem'],
      [
        '--tls-cert',
        'key.pem',
        '--tls-key',
        readFileSync(join(folder, 'key.pem'), 'utf8'),
        '--tls-ca',
        'key.pem',
      ],
    ])
      await expectQuietFailure([...START, '--cluster-host', '127.0.0.1', ...flags])
  })

  it.each([
    ['status'],
    ['call', 'counter', 'a', 'get'],
    ['watch', 'counter', 'a', 'get'],
    ['work'],
  ])('if %s cannot send its token, or reach the node', async (...command) => {
    const args = command[0] === 'call' ? [...command, '--timeout', '1s'] : command
    await expectQuietFailure(args, { TROUPE_TOKEN: `${token}\n${token}` })
    await expectQuietFailure(args, { TROUPE_TOKEN: `${token}€` })
    await expectQuietFailure(args, { TROUPE_URL: `http://ann:${password}@${closed}` })
    await expectQuietFailure(args, { TROUPE_URL: `ann:${password}@${closed}` })
  })

  it('and neither does the help', async () => {
    const variables = { TROUPE_TOKEN: token, TROUPE_SECRET: secret, TROUPE_STORE: STORES[0] }
    const { output } = await troupe(folder, ['start', '--help'], variables).ended
    expect(output).toContain('TROUPE_TOKEN')
    expect(leaks(output)).toEqual([])
  })
})

it('a failed start logs its reason, and neither the log nor the error has a secret', async () => {
  const lines: string[] = []
  const logger = pino({ level: 'trace' }, { write: (line) => void lines.push(line) })
  const app = defineApp({ name: 'shop', entities: {} })
  for (const options of [
    ...STORES.map((store) => ({ store })),
    { store: join(folder, 'unused'), cluster: { secret: PLANTED } },
    { store: join(folder, 'unused'), cluster: { secrett: secret } as object },
    { store: join(folder, 'unused'), cluster: { tls: { key: secret, cert: 'no', ca: 'no' } } },
  ]) {
    const error: unknown = await start(app, { ...options, logger }).then(
      (node) => node.stop(),
      (cause: unknown) => cause,
    )

    expect.soft([options, error instanceof Error]).toEqual([options, true])
    const failures = lines.filter((line) => line.includes('the node failed to start'))
    expect
      .soft(failures.map((line) => JSON.parse(line).reason))
      .toEqual([(error as Error)?.message.replace(':password@', ':***@')])
    expect.soft(leaks([shown(error), ...lines.splice(0)].join('\n'))).toEqual([])
  }
})

it("the log of a failed start masks a password in the error of the app's dependency", async () => {
  const lines: string[] = []
  const logger = pino({}, { write: (line) => void lines.push(line) })
  const db = () => Promise.reject(new Error(`cannot connect to ${STORES[0]}`))

  const started = start(defineApp({ name: 'shop', deps: { db } }), {
    store: join(folder, 'dependency'),
    logger,
  })

  await expect(started).rejects.toThrow('cannot connect')
  expect(lines.join()).toContain('cannot connect to postgresql://shop:***@')
  expect(leaks(lines.join('\n'))).toEqual([])
})

describe.skipIf(programs === undefined)('a running node', () => {
  const PAGES = [
    '',
    'ready',
    'alive',
    'metrics',
    'status',
    'keys',
    'timeline',
    'actors?target=counter/a',
    'entities/counter/a',
    'repair/work',
    'missing',
  ]
  const pagesOf = (url: string) =>
    Promise.all(
      PAGES.flatMap((path) =>
        [token, `${token}-wrong`].map(async (each) => {
          const response = await fetch(`${url}/_troupe/${path}`, {
            headers: { authorization: `Bearer ${each}` },
          })
          return `${JSON.stringify([...response.headers])} ${await response.text()}`
        }),
      ),
    )

  async function postgres() {
    const server = await startPostgres(programs!)
    onTestFinished(() => server.stop())
    return { server, store: server.url.replace('postgres@', `postgres:${password}@`) }
  }

  it('shows no secret in its log, pages and errors, with refused clients, a refused peer and a store outage', async () => {
    const { server, store } = await postgres()
    const project = sampleFolder()
    onTestFinished(() => rmSync(project, { recursive: true }))
    const sample = readFileSync(join(project, 'app.ts'), 'utf8')
    const hooks = `name: 'sample', authenticate: () => { throw new Error('no directory') },
      edge: { read: [views], authorize: () => { throw new Error('no directory') } },`
    writeFileSync(join(project, 'app.ts'), sample.replace("name: 'sample',", hooks))
    const variables = {
      TROUPE_STORE: store,
      TROUPE_TOKEN: token,
      TROUPE_ADVERTISED_HOST: '127.0.0.1',
      TROUPE_CLUSTER_HOST: '127.0.0.1',
      TROUPE_LOG_LEVEL: 'trace',
    }
    await using node = await troupeStart(project, { ...variables, TROUPE_SECRET: secret })
    await using peer = troupe(project, START, { ...variables, TROUPE_SECRET: `${secret}-wrong` })
    const seen: string[] = []
    const fail = (call: Promise<unknown>) =>
      call.then(
        () => expect.unreachable(),
        (error) => seen.push(shown(error)),
      )
    const call = (options: object, method = 'get') =>
      (connect(node.url, options) as Untyped)
        .counter('a', { timeout: '2s' })
        [method]() as Promise<unknown>

    for (const transport of ['http', 'websocket']) {
      await fail(call({ token: `${token}-wrong`, transport }))
      await fail(call({ token, transport }, 'crash'))
    }
    await fail(call({ userToken: token }))
    await using edge = await openEdge(node.url, {
      storage: memoryStorage(),
      token,
      onError: (error) => seen.push(shown(error)),
    })
    await node.line('edge request failed')
    await fetch(`${node.url}/throw`, {
      headers: { authorization: `Bearer ${token}`, cookie: token },
    })
    await fetch(`${node.url}/_troupe/status?token=${token}`)
    await peer.line('secret')
    seen.push(shown(edge.error), ...(await pagesOf(node.url)))
    await server.crash()
    await fail(call({ token }, 'note'))
    seen.push(...(await pagesOf(node.url)))
    seen.push(
      (await troupe(project, ['status'], { ...variables, TROUPE_URL: node.url }).ended).output,
    )
    await server.restart()
    for (const each of [peer, node]) seen.push((await each.stop()).output)
    await troupe(project, ['export', '--out', 'all.jsonl'], variables).ended
    seen.push(readFileSync(join(project, 'all.jsonl'), 'utf8'))

    expect(seen.join('\n')).toMatch(/troupe_[^]*store opened[^]*no directory/)
    expect(leaks(seen.join('\n'))).toEqual([])
  })

  it('of troupe dev shows no secret of its store or of .env', async () => {
    const { store } = await postgres()
    const project = sampleFolder()
    onTestFinished(() => rmSync(project, { recursive: true }))
    writeFileSync(
      join(project, '.env'),
      `API_KEY=${secret}\nTROUPE_TOKEN=${token}\nTROUPE_STORE=${store}\n`,
    )
    await using dev = await troupeDev(project, '--nodes', '1', '--verbose', '--store', store)

    const seen = [
      ...(await pagesOf(dev.url)),
      (await dev.run('status')).output,
      (await dev.stop()).output,
    ]
    writeFileSync(join(project, '.env'), `API_KEY="${secret}\nTOKEN ${token}\n${password}\n`)
    await using again = troupe(project, ['dev', '--port', '0', '--nodes', '1'])
    await Promise.race([again.line('Ready with').catch(() => {}), again.ended])
    seen.push((await again.stop()).output)

    expect(leaks(seen.join('\n'))).toEqual([])
  })
})
