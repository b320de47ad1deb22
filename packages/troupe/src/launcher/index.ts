/**
 * Runs an app on a cluster of local processes: `troupe dev` as a function.
 *
 * @module
 */
import { checkHolders } from '../api/roles.ts'
import { TroupeError } from '../errors.ts'
import { listen } from '../server/http-listen.ts'
import { shortened, withoutPasswords } from '../terminal.ts'
import { watchEnvFile } from './env-file.ts'
import { explain } from './explain.ts'
import { Fleet, NODES_MAX } from './fleet.ts'
import { lockStore, storeOf } from './local-store.ts'
import type { LaunchOptions, LocalCluster, LocalNode } from './types.ts'

export type { Fault } from '../client/node-reports.ts'
export type { LaunchEvent, LaunchOptions, LocalCluster, LocalNode } from './types.ts'

/** Starts the app that `file` exports by default. Resolves when all nodes serve calls. No node outlives this process. */
export async function launch(file: string, options: LaunchOptions = {}): Promise<LocalCluster> {
  const { nodes: count = 3 } = options
  if (!Number.isInteger(count) || count < 1 || count > NODES_MAX) {
    throw new TroupeError(
      'INVALID_SETTING',
      `nodes must be a whole number from 1 to ${NODES_MAX}, got ${count}`,
    )
  }
  checkHolders(
    options.roles ?? {},
    Array.from({ length: count }, (_, i) => i + 1),
  )
  const store = storeOf(options)
  const fleet = new Fleet(file, store, options)
  try {
    // Start the node processes early, so that they load Troupe while this process loads its compiler and server.
    fleet.prepareStart()
    return await serve(fleet, file, store, options)
  } catch (error) {
    await fleet.stop()
    throw error
  }
}

async function serve(
  fleet: Fleet,
  file: string,
  store: string,
  options: LaunchOptions,
): Promise<LocalCluster> {
  const { port = 7070, onEvent, signal } = options
  const [{ frontServer }, { Versions }] = await Promise.all([
    import('./front.ts'),
    import('./versions.ts'),
  ])
  const nodes = (): LocalNode[] =>
    fleet.slots.map(({ name, child, state, url }, i) => ({
      name,
      pid: child?.pid,
      state,
      url,
      ...(fleet.debugging && { inspectPort: fleet.debugging.portOf(i) }),
    }))

  // Reloads and faults run one at a time.
  let queue: Promise<unknown> = Promise.resolve()
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const done = queue.then(work)
    queue = done.catch(() => {})
    return done
  }
  const fault: LocalCluster['fault'] = (name, node, how) =>
    inTurn(() => fleet.fault(name, node, how?.hold, how?.delay))
  const server = frontServer(fleet, fault)
  const url = `http://127.0.0.1:${await listen(server, '127.0.0.1', port)}`

  let unlock: (() => void) | undefined
  const deploy = async (): Promise<void> => {
    await versions.next(async (version) => {
      unlock ??= await lockStore(store)
      await fleet.deploy(version)
    })
    fleet.notices.reloadError = undefined
    // Delay starting spare processes, so that requests queued during the reload run first.
    if (options.watch) setTimeout(() => fleet.prepareReload(), 800).unref()
    onEvent?.({ event: 'ready', url, nodes: nodes() })
  }
  const report = (error: unknown): void => {
    if (stopping !== undefined) return
    const message = (fleet.notices.reloadError = withoutPasswords(explain(error)))
    fleet.timeline.note(Date.now(), '', `The reload failed: ${shortened(message, 500)}`)
    onEvent?.({ event: 'error', message })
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
  const versions = new Versions(file, options.watch ? reload : undefined)
  const { watch, envFile } = options
  const unwatch = watch && envFile !== undefined ? watchEnvFile(envFile, reload) : undefined

  let stopping: Promise<void> | undefined
  const shutDown = async (): Promise<void> => {
    unwatch?.()
    server.close()
    await fleet.stop()
    await queue
    versions.close()
    server.closeAllConnections()
    unlock?.()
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
