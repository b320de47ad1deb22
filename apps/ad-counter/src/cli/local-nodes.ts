import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type App, type AppNode, serveEdge, start } from 'troupe'
import { closeWithSystem, type Logger } from 'troupe/actor'
import { localClusterSettings } from 'troupe/cluster'
import { openEdge } from 'troupe/edge'
import type { Deployment } from '../ad-counter.ts'

export interface LocalNodes extends Deployment {
  readonly urls: readonly string[]
  stop(): Promise<void>
}

interface Options {
  readonly count: number
  /** The first node's HTTP port; 0 picks a free one. */
  readonly port: number
  readonly logger: Logger
  readonly routes: RequestListener
}

/** Starts an in-process cluster with an HTTP port per node. Its data is removed at exit. */
export async function startLocalNodes(
  app: App,
  { count, port, logger, routes }: Options,
): Promise<LocalNodes> {
  const store = mkdtempSync(join(tmpdir(), 'ad-counter-'))
  process.once('exit', () => rmSync(store, { recursive: true, force: true, maxRetries: 3 }))
  const nodes: AppNode[] = []
  const urls: string[] = []
  const stop = async (): Promise<void> => {
    for (const { cluster } of nodes) cluster.prepareForFullShutdown()
    await Promise.all(nodes.map((node) => node.stop()))
  }
  try {
    for (let i = 0; i < count; i++) {
      const seeds = nodes.slice(0, 1).map(({ cluster }) => cluster.self.address)
      const cluster = { ...localClusterSettings(), port: 0, seeds }
      const node = await start(app, { name: `node-${i + 1}`, store, cluster, logger })
      nodes.push(node)
      const server = createServer(routes)
      serveEdge(node, server)
      await once(server.listen(i === 0 ? port : 0, '127.0.0.1'), 'listening')
      closeWithSystem(node.system, server, { drainMs: 0 })
      urls.push(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    }
  } catch (cause) {
    await stop()
    if ((cause as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw cause
    throw new Error(`port ${port} is in use; choose another with --port`, { cause })
  }
  return {
    nodes,
    urls,
    stop,
    sleep,
    openClient: (name) => openEdge(urls, { storage: join(store, name), syncIntervalMs: 0 }),
  }
}
