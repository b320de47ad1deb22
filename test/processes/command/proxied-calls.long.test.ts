import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { text } from 'node:stream/consumers'
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import { expect, it, onTestFinished } from 'vitest'
import { troupe } from '../support/troupe-command.ts'

const run = (args: string[]) => troupe(tmpdir(), args).ended

async function proxy(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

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
