import { once } from 'node:events'
import { type AddressInfo, createServer, Server } from 'node:net'
import { onTestFinished, vi } from 'vitest'

/** Makes each server of this test bind loopback in place of all interfaces. Returns the hosts that were requested. */
export function bindOnlyLoopback(): string[] {
  const hosts: string[] = []
  const listen = Reflect.get(Server.prototype, 'listen') as (...args: unknown[]) => Server
  const spy = vi.spyOn(Server.prototype, 'listen').mockImplementation(function (
    this: Server,
    ...[port, host, ...rest]: unknown[]
  ) {
    // An object of options would carry its own host past this replacement.
    if (typeof port !== 'number') throw new Error('bindOnlyLoopback needs listen(port, host)')
    hosts.push(String(host))
    return listen.call(this, port, '127.0.0.1', ...rest)
  })
  onTestFinished(() => spy.mockRestore())
  return hosts
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}
