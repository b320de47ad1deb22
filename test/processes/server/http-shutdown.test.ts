import { once } from 'node:events'
import {
  Agent,
  createServer,
  get,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { ActorSystem, Behaviors, closeWithSystem } from '@troupe/actor'
import { ActorTestKit, CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'

const PHASE = 'service-requests-done'

/** A server that answers when the test says so, and a client that would use one connection for ever. */
async function service({ phaseTimeoutMs }: { readonly phaseTimeoutMs: number }) {
  const logs = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'shop', { logger: logs.logger })
  system.coordinatedShutdown.phaseTimeout(PHASE, phaseTimeoutMs)
  const server = createServer({ keepAliveTimeout: 0 })
  closeWithSystem(system, server, { drainMs: 0 })
  const port = await listening(server)
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  /** Sends a request; gives what the server has to answer it with, and what the client gets. */
  const ask = async () => {
    const received = answerOf(port, agent)
    const [, response] = (await Promise.race([once(server, 'request'), received])) as [
      unknown,
      ServerResponse,
    ]
    return { received, response }
  }
  return { logs, system, ask, server, port }
}

async function listening(server: Server): Promise<number> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

function answerOf(port: number, agent: Agent): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = get({ host: '127.0.0.1', port, agent }, (response) => {
      response
        .resume()
        .on('end', () => resolve(response))
        .on('error', reject)
    })
    request.on('error', reject)
  })
}

describe('an HTTP server registered with closeWithSystem', () => {
  it('completes an in-flight request with "Connection: close" at shutdown, and then refuses new connections', async () => {
    const { system, ask } = await service({ phaseTimeoutMs: 60_000 })
    const first = await ask()
    first.response.end()
    expect((await first.received).headers.connection).toBe('keep-alive')

    const last = await ask()
    system.coordinatedShutdown.addTask(PHASE, 'answer', () => void last.response.end())
    await system.terminate()

    expect((await last.received).headers.connection).toBe('close')
    await expect(ask()).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })

  it('finishes a partly written response at shutdown, and then accepts no further request', async () => {
    const { system, ask } = await service({ phaseTimeoutMs: 60_000 })
    const { received, response } = await ask()
    response.write('once upon a time')
    system.coordinatedShutdown.addTask(PHASE, 'answer', () => void response.end('the end'))

    await system.terminate()

    expect((await received).complete).toBe(true)
    await expect(ask()).rejects.toThrow()
  })

  it('keeps serving requests, with "Connection: close", for drainMs after shutdown begins', async () => {
    await using kit = ActorTestKit.create()
    const server = createServer((_request, response) => response.end('ok'))
    closeWithSystem(kit.system, server, { drainMs: 8_000 })
    const port = await listening(server)
    const agents = Array.from({ length: 20 }, () => new Agent({ keepAlive: true, maxSockets: 1 }))
    const connections = async () => {
      const answers = await Promise.all(agents.map((agent) => answerOf(port, agent)))
      return [...new Set(answers.map(({ headers }) => headers.connection))]
    }
    expect(await connections()).toEqual(['keep-alive'])

    const terminated = kit.system.terminate()
    await kit.settle()
    expect(await connections()).toEqual(['close'])
    await kit.clock.advance(7_999)
    expect(await connections()).toEqual(['close'])
    await kit.clock.advance(1)
    await terminated

    await expect(connections()).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })

  it.each<[string, (system: ActorSystem<never>) => Promise<void>]>([
    ['SIGINT', (system) => system.terminate('SIGINT')],
    [
      'a call to coordinatedShutdown.fail',
      (system) => system.coordinatedShutdown.fail('downed by the cluster'),
    ],
  ])('closes without waiting for drainMs after %s', async (_, end) => {
    await using kit = ActorTestKit.create()
    const server = createServer((_request, response) => response.end('ok'))
    closeWithSystem(kit.system, server, { drainMs: 8_000 })
    const port = await listening(server)

    await end(kit.system)

    await expect(answerOf(port, new Agent())).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })

  it('closes WebSockets with code 1001 at shutdown, without reaching the shutdown timeout', async () => {
    const { logs, system, server, port } = await service({ phaseTimeoutMs: 60_000 })
    const sockets = new WebSocketServer({ server })
    const client = new WebSocket(`ws://127.0.0.1:${port}`)
    const closed = once(client, 'close')
    await once(client, 'open')
    const [peer] = sockets.clients
    peer?.send('one more word')
    expect(String((await once(client, 'message'))[0])).toBe('one more word')

    await system.terminate()

    expect((await closed)[0]).toBe(1001)
    expect(
      logs.withPhrase(
        'HTTP requests still open at the shutdown timeout; closing their connections',
      ),
    ).toEqual([])
  })

  it('destroys an upgraded connection that is still open at the shutdown timeout', async () => {
    const { logs, system, server, port } = await service({ phaseTimeoutMs: 200 })
    const upgrade = 'GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n'
    server.once('request', (_request, response: ServerResponse) => response.end('no socket'))
    const plain = connect(port, '127.0.0.1', () => plain.write(upgrade))
    expect(String((await once(plain, 'data'))[0])).toContain('200 OK')
    server.on('upgrade', () => {})
    const silent = connect(port, '127.0.0.1', () => silent.write(upgrade))
    const ended = once(silent.resume(), 'close')
    await once(server, 'upgrade')

    await system.terminate()

    await ended
    expect(
      logs.withPhrase(
        'HTTP requests still open at the shutdown timeout; closing their connections',
      ),
    ).toMatchObject([{ fields: { requests: 0, upgraded: 1 } }])
  })

  it('resets a request that is still open at the shutdown timeout, and logs the number of such requests', async () => {
    const { logs, system, ask } = await service({ phaseTimeoutMs: 200 })
    const { received } = await ask()

    const terminated = system.terminate()

    await expect(received).rejects.toMatchObject({ code: 'ECONNRESET' })
    await terminated
    expect(
      logs.withPhrase(
        'HTTP requests still open at the shutdown timeout; closing their connections',
      ),
    ).toMatchObject([{ fields: { requests: 1 } }])
  })
})
