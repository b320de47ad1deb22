/** Scripts that were written for release 0.7.0. Each runs there and on this checkout. */
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { postgresPool } from '../../processes/support/postgres-pool.ts'
import { postgresPrograms, startPostgres } from '../../processes/support/postgres-server.ts'
import { freePorts } from '../../processes/support/real-nodes.ts'
import { certificateAuthority } from '../../processes/support/test-certificates.ts'
import { succeed, troupe, troupeStart } from '../../processes/support/troupe-command.ts'
import { newStore, sidesOf } from './sides.ts'

const APP = `
import { actor, defineApp, entity, UserError } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { LWWMapKey } from 'troupe/replicator'
const idle = Behaviors.receive(() => Behaviors.same)
const parent = actor('parent', () => Behaviors.setup((context) => (context.spawn(idle, 'child'), idle)))
const shop = entity('shop', {
  state: {},
  methods: {
    variable: (self, name) => process.env[name],
    refuse() { throw new UserError('CLOSED') },
    async offer(self) {
      const offer = { z: -0, a: undefined, 2: [1.5, null], at: new Date(0), tags: new Set(['b', 'a']), bytes: Buffer.of(1) }
      await self.deps.data.update(LWWMapKey.create('offers'), (map) => map.put('tea', offer))
    },
  },
})
export default defineApp({ name: 'shop', entities: { shop }, actors: [parent], deps: { data: (node) => node.data } })
`

async function proxy(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

describe.each(Object.values(sidesOf('0.7.0')))(
  'scripts written for release 0.7.0, run on the $name code',
  ({ checkout, project }) => {
    let folder = ''
    const write = (name: string, content: string) => writeFileSync(join(folder, name), content)
    const run = (args: string[], variables = {}) => troupe(folder, args, variables, checkout).ended
    const success = (part: string) => ({ code: 0, output: expect.stringContaining(part) })
    beforeEach(() => {
      folder = mkdtempSync(join(project, 'app-'))
      write('app.ts', APP)
    })

    /** Returns a function that runs a command against the cluster. */
    async function dev(flags: string[], variables = {}) {
      const command = troupe(
        folder,
        ['dev', '--json', '--port', '0', ...flags],
        variables,
        checkout,
      )
      onTestFinished(async () => void (await command.stop()))
      const { url } = JSON.parse(await command.line('"event":"ready"'))
      return (...args: string[]) => run([...args, '--url', url])
    }

    it('sslrootcert=system in the store URL reads a CA file that is literally named "system"', async () => {
      const [port] = await freePorts(1)
      const server = await startPostgres(postgresPrograms()!, 'off', '127.0.0.1', port)
      onTestFinished(() => server.stop())
      const authority = certificateAuthority()
      await server.useTls(authority.issue(['127.0.0.1']))
      write('system', authority.certificate)
      const store = `${server.url}?sslmode=verify-full&sslrootcert=system`
      expect(await run(['migrate', '--store', store])).toEqual(success('is up to date'))
    })

    it('migrate, check and export prefer the password in the store URL over TROUPE_STORE_PASSWORD_FILE', async () => {
      const url = await newStore('PostgreSQL')
      const pool = postgresPool(url)
      await pool.query("create role with_password login superuser password 'right'")
      await pool.end()
      const store = url.replace('postgres@', 'with_password:right@')
      const variables = { TROUPE_STORE_PASSWORD_FILE: 'password' }
      write('password', 'right\n')
      const node = await troupeStart(folder, { ...variables, TROUPE_STORE: store }, checkout)
      expect((await node.stop()).code).toBe(0)

      write('password', 'of another role\n')
      const withParameter = `${store.replace(':right', '')}&password=right`
      expect([
        await run(['migrate', '--store', store], variables),
        await run(['check', '--store', store], variables),
        await run(['export', '--out', 'out', '--store', withParameter], variables),
      ]).toEqual(['is up to date', 'Checked', 'Exported'].map(success))
    })

    it.each([
      ['gzip', gzipSync],
      ['deflate', deflateSync],
      ['br', brotliCompressSync],
    ])(
      'troupe call decodes a response that a proxy has compressed with %s',
      async (encoding, compress) => {
        const url = await proxy((_, response) =>
          response.setHeader('content-encoding', encoding).end(compress('{"result":7}')),
        )
        const args = ['call', 'shop', 'a', 'add', '--timeout', '5s', '--url', url]
        expect(await run(args)).toEqual({ code: 0, output: '7' })
      },
    )

    it('troupe call follows a 308 redirect with the original arguments and token', async () => {
      const calls: unknown[] = []
      const url = await proxy((request, response) => {
        if (!request.url?.startsWith('/moved/'))
          return void response.writeHead(308, { location: `/moved${request.url}` }).end()
        void text(request).then((body) => {
          calls.push([request.method, request.headers.authorization, body])
          return response.end('{"result":7}')
        })
      })
      const args = ['call', 'shop', 'a', 'add', '2', '--token', 'key', '--url', url]
      expect(await run(args)).toEqual({ code: 0, output: '7' })
      expect(calls).toEqual([['POST', 'Bearer key', '[2]']])
    })

    it('troupe call, troupe inspect and troupe data keep their output and exit codes when used with troupe dev', async () => {
      write('.env', 'MAIL=file\nREGION=file')
      const remote = await dev(['--nodes', '2'], { REGION: 'shell' })
      const call = (...args: string[]) => remote('call', 'shop', 'a', ...args)
      expect(await call('offer')).toMatchObject({ code: 0 })
      expect(await call('variable', '"MAIL"')).toEqual({ code: 0, output: '"file"' })
      expect(await call('variable', '"REGION"')).toEqual({ code: 0, output: '"shell"' })
      expect(await call('refuse')).toEqual({ code: 1, output: 'CLOSED' })
      expect(await remote('inspect', 'parent')).toEqual(
        success('activity  idle\nmailbox   0\nstash     0\ntimers    none'),
      )
      await expect
        .poll(() => remote('data', 'offers'), { timeout: 30_000 })
        .toEqual(success('The replicas agree.'))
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
      await dev(flags, { NODE_V8_COVERAGE: 'coverage', TMPDIR })
      expect(await (await fetch(`http://127.0.0.1:${port}/json`)).json()).toHaveLength(1)
      expect(existsSync(join(TMPDIR, 'node-compile-cache'))).toBe(false)
    })
  },
)
