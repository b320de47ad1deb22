/**
 * Runs an app on a cluster of local processes: `troupe dev` as a function.
 *
 * @module
 */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { TroupeError } from '../errors.ts'
import { listen } from '../gateway/http-listen.ts'
import { compile } from './compile.ts'
import { lockFolder } from '../coordination/lock-file.ts'
import { explain } from './explain.ts'
import { Fleet, NODES_MAX } from './fleet.ts'
import { frontServer } from './front.ts'
import { SourceWatcher } from './source-watcher.ts'
import type { LaunchOptions, LocalCluster, LocalNode } from './types.ts'

export type { Fault } from '../gateway/reports.ts'
export type { LaunchEvent, LaunchOptions, LocalCluster, LocalNode } from './types.ts'

/** Starts the app that `file` exports by default. Resolves when all nodes serve calls. No node outlives this process. */
export async function launch(file: string, options: LaunchOptions = {}): Promise<LocalCluster> {
  const { nodes: count = 3, port = 7070, data = '.troupe', onEvent, signal } = options
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
    throw new TroupeError(
      'INVALID_SETTING',
      `nodes must be a whole number from 1 to ${NODES_MAX}, got ${count}`,
    )
  }
  if (data.includes('://'))
    throw new TroupeError(
      'INVALID_SETTING',
      'data must be a folder; use troupe start for PostgreSQL',
    )
  const fleet = new Fleet(file, resolve(data), options)
  const nodes = (): LocalNode[] =>
    fleet.slots.map(({ name, child, state, url }) => ({ name, pid: child?.pid, state, url }))

  // Reloads and faults take turns.
  let queue: Promise<unknown> = Promise.resolve()
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const done = queue.then(work)
    queue = done.catch(() => {})
    return done
  }
  const fault: LocalCluster['fault'] = (name, node) => inTurn(() => fleet.fault(name, node))
  const server = frontServer(fleet, fault)
  const url = `http://127.0.0.1:${await listen(server, '127.0.0.1', port)}`

  const bundles = mkdtempSync(join(realpathSync(tmpdir()), 'troupe-'))
  let version = 0
  let unlock: (() => void) | undefined
  const deploy = async (): Promise<void> => {
    // Two files take turns: the last good version, and the next one.
    const bundle = join(bundles, `app-${version % 2}.mjs`)
    await compile(file, bundle, (path) => watcher?.add(path))
    unlock ??= await lockFolder(data, 'launcher')
    await fleet.deploy(bundle)
    version++
    if (watcher) {
      watcher.isBroken = false
      // After the requests that have been waiting.
      setTimeout(() => fleet.prepareReload(), 800).unref()
    }
    onEvent?.({ event: 'ready', url, nodes: nodes() })
  }
  const report = (error: unknown): void => {
    if (watcher) watcher.isBroken = true
    if (stopping === undefined) onEvent?.({ event: 'error', message: explain(error) })
  }
  let isReloadQueued = false
  const reload = (): void => {
    if (isReloadQueued) return
    isReloadQueued = true
    inTurn(() => {
      isReloadQueued = false
      return deploy()
    }).catch(report)
  }
  const watcher = options.watch ? new SourceWatcher(reload, report) : undefined

  let stopping: Promise<void> | undefined
  const shutDown = async (): Promise<void> => {
    server.close()
    await fleet.stop()
    await queue
    await watcher?.close()
    server.closeAllConnections()
    unlock?.()
    rmSync(bundles, { recursive: true, force: true })
  }
  const stop = (): Promise<void> => (stopping ??= shutDown())
  signal?.addEventListener('abort', () => void stop(), { once: true })
  try {
    signal?.throwIfAborted()
    await inTurn(deploy)
  } catch (error) {
    await stop()
    throw error
  }
  return {
    url,
    get nodes() {
      return nodes()
    },
    fault,
    stop,
    [Symbol.asyncDispose]: stop,
  }
}
