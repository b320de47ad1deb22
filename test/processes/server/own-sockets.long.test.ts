import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { troupe } from '../support/troupe-command.ts'

const app = join(import.meta.dirname, '../support/sockets-sample.ts')
const folders = mkdtempSync(join(tmpdir(), 'troupe-sockets-'))
afterAll(() => rmSync(folders, { recursive: true }))

const FLAGS = {
  dev: ['--nodes', '1', '--json'],
  start: ['--store', '.troupe', '--host', '127.0.0.1', '--drain-ms', '0'],
}

it.concurrent.for([
  ['dev', 'ws'],
  ['dev', 'fastify'],
  ['start', 'ws'],
  ['start', 'fastify'],
] as const)(
  "troupe %s serves the app's own WebSocket routes and closes them cleanly at shutdown (library: %s)",
  async ([name, library]) => {
    const folder = mkdtempSync(join(folders, name))
    const args = [name, app, '--port', '0', ...FLAGS[name]]
    await using command = troupe(folder, args, { LIBRARY: library })
    const ready = JSON.parse(await command.line(name === 'dev' ? '"ready"' : 'node is ready'))
    const url: string = ready.url ?? `http://127.0.0.1:${ready.port}`
    const open = async (path: string, options = {}) => {
      const socket = new WebSocket(url + path, options)
      await once(socket, 'open')
      return socket
    }
    const count = async (socket: WebSocket) => {
      socket.send('a')
      return String((await once(socket, 'message'))[0])
    }

    const [socket, failing, deaf] = [
      await open('/count'),
      await open('/count'),
      await open('/count'),
    ]
    expect(await count(socket)).toBe(`${library} 1`)
    for (const path of ['/_troupe/edge', '/_troupe/unknown']) {
      const outcome = await open(path).then((own) => (own.close(), 'open'), String)
      expect(outcome).toMatch(path.endsWith('edge') ? 'open' : '404')
    }
    await expect(open('/unknown')).rejects.toThrow('404')
    const offer = get(`${url}/_troupe/alive`, {
      headers: { connection: 'upgrade', upgrade: 'h2c' },
    })
    expect(((await once(offer, 'response'))[0] as IncomingMessage).resume().statusCode).toBe(200)

    if (library === 'ws') await expect(open('/throw')).rejects.toThrow('500')
    failing.send('throw')
    await once(failing, 'close')
    await command.line('thrown by a message handler')
    for (const perMessageDeflate of [false, { threshold: 0 }]) {
      const [first, pinging] = [`${Boolean(perMessageDeflate)}`, await open('/count')]
      const burst = await open('/count', { perMessageDeflate })
      for (const text of [first, 'throw', 'late']) burst.on('error', () => {}).send(text)
      await command.line(`closed after ${first},throw.`)
      pinging.ping()
      await command.line('closed after .')
    }
    const replaying = await open('/count')
    replaying.send('replay')
    expect(String((await once(replaying, 'message'))[0])).toBe('caught')
    replaying.close()
    const strict = await open('/count')
    strict.send('strict')
    strict.send(Buffer.of(0xff), { binary: false })
    await command.line('closed after strict.')
    const invalid = await open('/count')
    invalid.send(Buffer.of(0xff), { binary: false })
    await once(invalid, 'close')
    if (library === 'ws') await command.line('received an invalid frame')
    expect(await count(socket)).toBe(`${library} 2`)

    deaf.pause()
    const closed = once(socket, 'close')
    const { code, output } = await command.stop()
    deaf.terminate()
    expect([code, (await closed)[0]]).toEqual([0, 1001])
    expect(output).not.toContain('still open at the shutdown timeout')
  },
)
