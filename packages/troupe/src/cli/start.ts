import { terminateOnSignals } from '@troupe/actor'
import { existsSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'
import { pino } from 'pino'
import type { App } from '../api/app.ts'
import { type ServedNode, serveNode } from '../server/http-node.ts'
import { loadApp } from '../loader/load-app.ts'
import { unlessAborted } from '../node/start.ts'
import { followTls, readTls, type TlsFlags } from './certificates.ts'
import { clusterHosts } from './cluster-hosts.ts'

interface StartFlags extends TlsFlags {
  readonly store: string
  readonly port: number
  readonly host: string
  readonly token?: string
  readonly secret?: string
  readonly name?: string
  readonly seeds?: string
  readonly clusterPort: number
  readonly clusterHost?: string
  readonly advertisedHost?: string
  readonly acceptablePauseMs: number
  readonly drainMs: number
  readonly logLevel: string
}

/** `signal` aborts when the process is told to stop. */
export async function start(file: string, flags: StartFlags, signal: AbortSignal): Promise<void> {
  const { store, port, host, secret, drainMs } = flags
  const name = flags.name || `${hostname()}-${port || process.pid}`
  const token = flags.token?.trim() || undefined
  const logger = pino({ level: flags.logLevel, base: { name } }, process.stdout)
  const tls = await readTls(flags)
  const isProtected = secret !== undefined || tls !== undefined
  const cluster = {
    port: flags.clusterPort,
    ...(flags.seeds && { seeds: flags.seeds.split(',').map((seed) => seed.trim()) }),
    ...(isProtected && { secret, tls }),
    ...clusterHosts(
      flags,
      isProtected,
      Object.values(networkInterfaces()).flatMap((each) => each ?? []),
    ),
    acceptablePauseMs: flags.acceptablePauseMs,
  }
  let served: ServedNode
  try {
    const app = await unlessAborted(load(file), signal)
    served = await serveNode(
      app,
      { store, name, cluster, logger, signal },
      { host, port, access: { token }, drainMs },
    )
  } catch (error) {
    if (!signal.aborted) throw error
    logger.info({}, 'signal received during startup; the node has stopped')
    return exitSoon()
  }
  const { node, port: httpPort } = served
  terminateOnSignals(node.system)
  if (signal.aborted) void node.stop()
  if (tls !== undefined) void followTls(node.cluster, flags, tls)
  logger.info(
    { port: httpPort, address: node.cluster.self.address, gateway: token !== undefined },
    'node is ready',
  )
  await node.system.whenTerminated
  exitSoon()
}

/** The store closes meanwhile. Handles that the app left open must not keep a stopped node alive. */
function exitSoon(): void {
  setTimeout(() => process.exit(), 1_000).unref()
}

/** JavaScript is imported as it is. TypeScript is compiled in memory. */
async function load(file: string): Promise<App> {
  if (/\.m?js$/.test(file) && existsSync(file)) return loadApp(undefined, file)
  const { compile } = await import('../loader/compile.ts')
  try {
    return await loadApp(await compile(file), file)
  } finally {
    await (await import('esbuild')).stop()
  }
}
