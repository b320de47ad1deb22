import { build } from 'esbuild'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'

/** `preload` is code that runs before the command. */
const troupe = (preload: string, ...args: string[]) =>
  promisify(execFile)(
    process.execPath,
    [
      `--import=data:text/javascript,${encodeURIComponent(preload)}`,
      join(root, 'packages/troupe/bin/troupe.js'),
      ...args,
    ],
    { env: { ...process.env, HTTP_PROXY: '', http_proxy: '' } },
  )

async function call(preload: string, listener: RequestListener, ...flags: string[]) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return (await troupe(preload, 'call', 'a', 'b', 'c', '"é"', '--url', url, ...flags)).stdout
}
const echo: RequestListener = (request, reply) =>
  void text(request).then((body) => reply.end(`{"result":${body.slice(1, -1)}}`))

it('troupe call works without the global fetch, and retries a request whose response was truncated', async () => {
  let requests = 0
  const output = await call('delete globalThis.fetch', (request, reply) =>
    ++requests > 1 ? echo(request, reply) : reply.write('{', () => reply.destroy()),
  )
  expect([output, requests]).toEqual(['"é"\n', 2])
})

it('troupe call follows an HTTP redirect', async () => {
  const output = await call('', (request, reply) =>
    request.url === '/new'
      ? echo(request, reply)
      : reply.writeHead(307, { location: '/new' }).end(),
  )
  expect(output).toBe('"é"\n')
})

it.each(['Bun', 'Deno'])(
  'if process.versions lists %s, the troupe command adds a "needs Node.js" hint to its errors',
  async (name) => {
    const preload = `process.versions.${name.toLowerCase()} = '1'`
    await expect(troupe(preload, 'status', '--url', 'none')).rejects.toThrow(
      new RegExp(`needs Node.js.*${name}`),
    )
    await expect(troupe(preload, 'check', '--store', 'no://store')).rejects.toThrow('needs Node.js')
    expect((await troupe(preload, '--version')).stderr).toBe('')
  },
)

it.each([
  ['cli/main', ['commander']],
  ['cli/remote', ['@exodus', '@troupe/actor/text']],
  ['cli/dev', ['@exodus', '@troupe/actor/text', 'dotenv']],
  ['launcher/front', ['@exodus', '@hono', '@troupe/actor/text', 'hono', 'httpxy', 'ws']],
])('the entry point %s statically imports only the packages %j', async (entry, expected) => {
  const packages = new Set()
  await build({
    entryPoints: [join(root, `packages/troupe/dist/${entry}.js`)],
    bundle: true,
    write: false,
    format: 'esm',
    plugins: [
      {
        name: 'static imports',
        setup: (plugin) =>
          plugin.onResolve({ filter: /./ }, ({ kind, path }) => {
            if (kind === 'dynamic-import' || path.startsWith('node:')) return { external: true }
            if (kind === 'entry-point' || path.startsWith('.')) return undefined
            packages.add(path.startsWith('@troupe/') ? path : path.split('/')[0])
            return { external: true }
          }),
      },
    ],
  })
  expect(packages).toEqual(new Set(expected))
})

it.each(['start', 'export', 'work retry a b c'])(
  'troupe %s hides the password when it quotes a mistyped flag',
  async (command) => {
    const flags = ['--stor=postgres://shop:hunter2@127.0.0.1/shop']
    if (command === 'export') flags.push('--store', 'a', '--out', 'b')
    const { stderr } = await troupe('', ...command.split(' '), ...flags).catch((error) => error)
    expect(stderr).toContain("unknown option '--stor=***'")
    expect(stderr).not.toContain('hunter2')
  },
)
