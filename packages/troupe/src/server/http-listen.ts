import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { AddressInfo, Server } from 'node:net'
import { TroupeError, type TroupeErrorCode } from '../errors.ts'

export async function listen(server: Server, host: string, port: number): Promise<number> {
  try {
    await once(server.listen(port, host), 'listening')
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    // `::` means all addresses, also on a machine without IPv6.
    if (host === '::' && (code === 'EAFNOSUPPORT' || code === 'EADDRNOTAVAIL'))
      return listen(server, '0.0.0.0', port)
    const problem =
      code === 'EADDRINUSE'
        ? `port ${port} is in use; stop the program that holds it, or choose another with --port`
        : `cannot listen on ${host}:${port}: ${message}`
    throw new TroupeError('START_FAILED', problem, { cause })
  }
  // A failed accept (no file descriptors) must not crash the process.
  server.on('error', (error) => process.emitWarning(error))
  return (server.address() as AddressInfo).port
}

export function refuse(
  response: ServerResponse,
  status: number,
  code: TroupeErrorCode,
  message: string,
): void {
  if (response.headersSent) response.destroy()
  else
    response
      .writeHead(status, { 'content-type': 'application/json' })
      .end(JSON.stringify({ error: { code, message } }))
}
