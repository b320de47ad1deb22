/** The security parameters of a store's URL that the driver ignores. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { postgresStore } from '@troupe/persistence/postgres'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { freePort } from '../support/loopback.ts'
import { postgresPool } from '../support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'
import { certificateAuthority } from '../support/test-certificates.ts'

const certified = certificateAuthority().issue(['127.0.0.1'])

/** Opens and closes a store. Returns 'ok', or the error's message. */
async function logIn(url: string): Promise<string> {
  try {
    const store = postgresStore({ url })
    await store.open().finally(() => store.close())
    return 'ok'
  } catch (error) {
    return (error as Error).message
  }
}

function request(code: number, text = ''): Buffer {
  const message = Buffer.from(`R00000000${text}`)
  message.writeInt32BE(message.length - 1, 1)
  message.writeInt32BE(code, 5)
  return message
}

const ADMITTED = Buffer.concat([request(0), Buffer.from('5a0000000549', 'hex')])
const REPLIES = {
  'a clear-text password': [request(3)],
  'an MD5 password': [request(5, 'salt')],
  'SCRAM without binding': [request(10, 'SCRAM-SHA-256\0\0')],
  nothing: [ADMITTED],
  'a password, and admits it in the same packet': [Buffer.concat([request(3), ADMITTED])],
  'SCRAM with binding, and then gives no proof': [request(10, 'SCRAM-SHA-256-PLUS\0\0'), ADMITTED],
}

/** Starts a server that sends `replies` in turn. `unanswered` gets what the client sends after the last. */
async function mock(replies: readonly Buffer[]) {
  const unanswered: string[] = []
  const serve = (socket: Socket, left: Buffer[]) =>
    socket
      .on('error', () => {})
      .on('data', function reply(chunk: Buffer) {
        if (chunk.length === 8 && left.length === replies.length) {
          socket.off('data', reply).write('S')
          serve(new TLSSocket(socket, { isServer: true, ...certified }), left)
        } else if (left.length > 0) socket.write(left.shift()!)
        else {
          unanswered.push(String(chunk))
          socket.destroy()
        }
      })
  const server = createServer((socket) => void serve(socket, [...replies]))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  return { unanswered, url: `postgres://shop:the-password@127.0.0.1:${port}/shop` }
}

describe('channel_binding=require', () => {
  it.each(Object.entries(REPLIES))(
    'sends no password or query to a TLS server that asks for %s',
    async (_, replies) => {
      const { url, unanswered } = await mock(replies)

      expect(await logIn(`${url}?sslmode=no-verify&channel_binding=require`)).toMatch(
        /without (channel binding|proving)/,
      )
      expect(unanswered).toEqual([])
      await logIn(`${url}?sslmode=no-verify&channel_binding=prefer`)
      expect(unanswered).not.toEqual([])
    },
  )

  it('needs TLS, and is read from PGCHANNELBINDING unless the URL has a value', async () => {
    const { url, unanswered } = await mock(REPLIES['a clear-text password'])
    vi.stubEnv('PGCHANNELBINDING', 'require')
    onTestFinished(() => void vi.unstubAllEnvs())

    expect(await logIn(url)).toContain('needs TLS')
    expect(unanswered).toEqual([])
    await logIn(`${url}?channel_binding=disable`)
    expect(unanswered.join()).toContain('the-password')
  })
})

it.each([
  ['scram-sha-256', 'a clear-text password', false],
  ['scram-sha-256', 'nothing', false],
  ['md5,password', 'a clear-text password', true],
  ['!password,!md5', 'an MD5 password', false],
  ['!password', 'an MD5 password', true],
  ['!none', 'nothing', false],
  ['none', 'nothing', true],
] as const)(
  'require_auth=%s, if the server asks for %s, goes on: %s',
  async (list, asks, goesOn) => {
    const { url, unanswered } = await mock(REPLIES[asks])

    const outcome = await logIn(`${url}?require_auth=${list}`)

    expect([outcome.includes('require_auth does not allow'), unanswered.length > 0]).toEqual([
      !goesOn,
      goesOn,
    ])
  },
)

it.each([
  'channel_binding=required',
  'require_auth=md5,!password',
  'require_auth=scram',
  'gssencmode=require',
  'requiressl=1',
  'sslmode=',
  'sslMode=require',
  'ssl=require',
  'requirepeer=postgres',
  'sslcertmode=require',
  'sslcrl=revoked.pem',
  'sslcrldir=revoked',
  'ssl_min_protocol_version=TLSv1.3',
  'ssl_max_protocol_version=TLSv1.2',
])('a store refuses %s', async (parameter) => {
  const { url, unanswered } = await mock(REPLIES['a clear-text password'])

  expect(await logIn(`${url}?${parameter}`)).toContain(
    `${parameter.split('=')[0]} in the URL cannot be honored`,
  )
  expect(unanswered).toEqual([])
})

it('a store refuses a misspelled PGSSLMODE, which would turn TLS off', async () => {
  const { url, unanswered } = await mock(REPLIES['a clear-text password'])
  vi.stubEnv('PGSSLMODE', 'verify_full')
  onTestFinished(() => void vi.unstubAllEnvs())

  expect(await logIn(url)).toContain('PGSSLMODE cannot be honored')
  expect(unanswered).toEqual([])
})

const programs = postgresPrograms()

it.skipIf(programs === undefined)(
  'a store logs in to PostgreSQL with channel binding',
  { tags: 'long' },
  async () => {
    const server = await startPostgres(programs as string, 'off', '127.0.0.1', await freePort())
    onTestFinished(() => server.stop())
    await server.useTls(certified)
    const admin = postgresPool(server.url)
    await admin.query("create role with_password login superuser password 'secret'")
    await admin.query(
      "do $$ begin execute format('copy (values (%L)) to %L', 'host all all samenet scram-sha-256', current_setting('hba_file')); end $$",
    )
    await admin.end()
    await server.configure()
    const url = (password: string) =>
      `${server.url.replace('postgres@', `with_password:${password}@`)}?`
    const STRICT = 'sslmode=no-verify&channel_binding=require&require_auth=scram-sha-256'

    expect(
      await logIn(`${url('secret')}${STRICT}&gssencmode=disable&ssl_min_protocol_version=TLSv1.2`),
    ).toBe('ok')
    expect(await logIn(url('wrong') + STRICT)).toContain('password authentication failed')
    expect(await logIn(`${url('secret')}channel_binding=prefer`)).toBe('ok')
    expect(await logIn(`${url('secret')}channel_binding=require`)).toContain('needs TLS')
  },
)
