import { ActorSystem, type ActorSystemOptions, Behaviors } from '@troupe/actor'
import { checkNames } from '@troupe/actor/spi'
import { Cluster, type ClusterSettings } from '@troupe/cluster'
import type { PersistenceStore } from '@troupe/persistence'
import type { ShardingSettings } from '@troupe/sharding'
import { type App, type AppNode, checkApp } from './app.ts'
import { TroupeError } from './errors.ts'
import { keyStoreOf, openStore } from './node/open-store.ts'
import { durableKeysOf, LINK_SETTINGS, RunningNode } from './node/running-node.ts'

/** Options of `start`. */
export interface StartOptions<Deps = unknown> extends Pick<
  ActorSystemOptions,
  'logger' | 'observer' | 'platform'
> {
  /** A folder (LMDB), a PostgreSQL URL, or your own store. All nodes share it. Default `.troupe`. */
  readonly store?: string | PersistenceStore | undefined
  /** Identifies this node's copy of the durable keys: unique, and stable across restarts. Default `node`. */
  readonly name?: string | undefined
  /** Address, seeds, secret and other cluster settings. */
  readonly cluster?: Partial<ClusterSettings> | undefined
  /** Sharding settings for all entity types. */
  readonly sharding?: Partial<ShardingSettings> | undefined
  /** Dependencies to use in place of the app's factories. */
  readonly deps?: Partial<Deps> | undefined
}

/** Starts one node of `app` in this process. Resolves when the node serves calls. */
export async function start<E, Deps>(
  app: App<E, Deps>,
  options: StartOptions<NoInfer<Deps>> = {},
): Promise<AppNode<E, Deps>> {
  return (await startNode(app, options)) as unknown as AppNode<E, Deps>
}

/** `start` for the command and the gateway, which need the node's internals. */
export async function startNode(app: unknown, options: StartOptions): Promise<RunningNode> {
  checkApp(app)
  checkNames(options, OPTIONS, TroupeError)
  const { store: setting = '.troupe', name = 'node', cluster, sharding, deps, ...rest } = options
  const keyStore = durableKeysOf(app).length > 0 ? await keyStoreOf(setting, name) : undefined
  const store = await openStore(setting)
  const system = ActorSystem.create(Behaviors.empty, app.name, rest)
  try {
    const member = await Cluster.start(system, { ...LINK_SETTINGS, ...cluster })
    const node = await RunningNode.start(app, member, { name, store, keyStore, deps, sharding })
    await whenReady(node)
    return node
  } catch (error) {
    await system.terminate('start failed')
    await store.close()
    throw error
  }
}

export async function whenReady(node: RunningNode): Promise<void> {
  const { timers, cluster } = node
  const deadline = timers.elapsed() + READY_MS
  await cluster.whenUp({ timeoutMs: READY_MS })
  while (!node.isReady) {
    if (timers.isStopped || timers.elapsed() > deadline) {
      const reason = node.persistence.health.reason ?? 'no shard coordinator replied'
      throw new TroupeError('START_FAILED', `the node joined but cannot serve calls: ${reason}`)
    }
    await timers.sleep(10)
  }
}

const READY_MS = 120_000
const OPTIONS: Readonly<Record<keyof StartOptions, true>> = {
  store: true,
  name: true,
  cluster: true,
  sharding: true,
  deps: true,
  logger: true,
  observer: true,
  platform: true,
}
