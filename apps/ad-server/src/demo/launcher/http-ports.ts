import { randomInt } from 'node:crypto'
import { createServer, type Server } from 'node:net'
import { portError } from '../../errors.ts'

export interface NodePorts {
  readonly httpPort: number
  readonly clusterPort: number
}

export async function nodePorts(
  nodes: number,
  host: string,
  base: number | undefined,
): Promise<readonly NodePorts[]> {
  const ports = await freePorts(2 * nodes, host, base)
  return Array.from({ length: nodes }, (_, i) => ({
    httpPort: ports[2 * i] ?? 0,
    clusterPort: ports[2 * i + 1] ?? 0,
  }))
}

/** Finds `count` free ports, consecutive from `base` if given. Throws `PORT_UNUSABLE` if one cannot be bound. */
export async function freePorts(
  count: number,
  host: string = '127.0.0.1',
  base?: number,
): Promise<number[]> {
  const servers: Server[] = []
  try {
    // Keep each port open until all are found, so that none is chosen twice.
    for (let i = 0; i < count; i++)
      servers.push(await (base === undefined ? listeningOnAny(host) : listening(host, base + i)))
    return servers.map(portOf)
  } finally {
    await Promise.all(servers.map(closed))
  }
}

/**
 * Listens on a free port. Tries to avoid the ephemeral range (from 32768 on Linux, 49152 on macOS and Windows), because
 * another socket could take an ephemeral port while a node restarts.
 */
async function listeningOnAny(host: string): Promise<Server> {
  for (let attempt = 0; attempt < 20; attempt++) {
    const server = await listening(host, randomInt(12_000, 25_000)).catch(() => undefined)
    if (server !== undefined) return server
  }
  return listening(host, 0)
}

function listening(host: string, port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', (cause) => reject(portError(port, '--port', cause)))
    server.listen({ host, port, exclusive: true }, () => resolve(server))
  })
}

function portOf(server: Server): number {
  const address = server.address()
  return typeof address === 'object' && address !== null ? address.port : 0
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}
