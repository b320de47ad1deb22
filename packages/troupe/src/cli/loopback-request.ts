import type { IncomingMessage } from 'node:http'
import { buffer, text } from 'node:stream/consumers'
import type { Send } from '../client/http-client.ts'

/**
 * Sends a request to this machine with `node:http`, because loading `fetch` takes longer than the rest of a command.
 * Falls back to `fetch` for other hosts, proxies and redirects.
 */
export const loopbackRequest: Send = async (url, init) => {
  const isLoopback = /^http:\/\/(127\.0\.0\.1|localhost)(:\d+)?$/.test(url.origin)
  if (!isLoopback || process.env['HTTP_PROXY'] || process.env['http_proxy']) return fetch(url, init)
  const { body, ...options } = init
  options.headers = {
    accept: '*/*',
    'accept-encoding': 'identity',
    'user-agent': 'node',
    ...init.headers,
  }
  // A static import would read `http.WebSocket`, which loads the slow `fetch` module.
  const { request } = process.getBuiltinModule('node:http')
  const reply = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, options, resolve).on('error', reject).end(body)
  })
  const { statusCode: status = 0, headers } = reply
  if (status >= 300 && status < 400) {
    reply.destroy()
    return fetch(url, init)
  }
  return {
    status,
    url: url.href,
    headers: { get: (name) => headers[name]?.toString() ?? null, has: (name) => name in headers },
    text: () => textOf(reply).finally(() => init.signal.throwIfAborted()),
  }
}

/** Reads the response body, decompressing it, because a proxy may compress unasked. */
async function textOf(reply: IncomingMessage): Promise<string> {
  const encoding = reply.headers['content-encoding'] ?? ''
  if (!['gzip', 'deflate', 'br'].includes(encoding)) return text(reply)
  const { brotliDecompressSync, unzipSync } = process.getBuiltinModule('node:zlib')
  return (encoding === 'br' ? brotliDecompressSync : unzipSync)(await buffer(reply)).toString()
}
