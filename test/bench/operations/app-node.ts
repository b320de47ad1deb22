import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type App, type AppNode, start } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { logger } from '../accounts.ts'
import { memoryNetwork } from '../memory-network.ts'
import { nodePlatform } from 'troupe/actor'
import { type Kind, newStore, storeKinds } from '../stores.ts'

export type StoreKind = Kind | 'memory'
export const STORES: readonly StoreKind[] = ['memory', ...storeKinds()]

export interface OpenNode<E> {
  readonly node: AppNode<E>
  /** The URL of the store, if that is PostgreSQL. */
  readonly url: string | undefined
}

/** Starts one node with default settings on an empty store. */
export async function openNode<E>(
  app: App<E>,
  kind: StoreKind,
  scope: AsyncDisposableStack,
): Promise<OpenNode<E>> {
  const place =
    kind === 'memory' ? undefined : scope.adopt(await newStore(kind), ({ remove }) => remove())
  const alone = {
    name: 'node',
    store: memoryStore(),
    platform: { ...nodePlatform(), network: memoryNetwork() },
    cluster: { host: '127.0.0.1', port: 1, seeds: ['127.0.0.1:1'] },
  }
  const options =
    place === undefined ? alone : { store: place.store, cluster: { host: '127.0.0.1' } }
  const node = scope.adopt(await start(app, { ...options, logger }), (each) => each.stop())
  return { node, url: kind === 'postgres' ? place?.store : undefined }
}

export async function openServer(
  scope: AsyncDisposableStack,
  listener?: RequestListener,
): Promise<{ server: Server; url: string }> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  scope.defer(() => server.close().closeAllConnections())
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}
