import { hostPlatform, loadSocket } from '../../sockets/websocket-platform.ts'
import { asEdgeError } from '../errors.ts'
import { checkOptions, socketUrls } from './arguments.ts'
import { folderStorage } from './folder-store.ts'
import { indexedDbStorage } from './indexeddb-store.ts'
import { EdgeReplica } from './replica.ts'
import { SavedState } from './saved-state.ts'
import type { EdgeStorage } from './storage.ts'
import type { Edge, OpenEdgeOptions } from './types.ts'

/**
 * Opens an edge replica of the app at `url`; several URLs are tried in turn. Resolves when the storage is loaded, even
 * without a network. Rejects with INVALID_SETTING, STORAGE_DAMAGED, STORAGE_TOO_NEW, STORAGE_FAILED or EDGE_TIMED_OUT.
 */
export async function openEdge(
  url: string | readonly string[],
  options: OpenEdgeOptions,
): Promise<Edge> {
  const urls = socketUrls(url)
  checkOptions(options)
  const { storage } = options
  await loadSocket(false)
  const platform = hostPlatform(
    'check that a node runs there and that its app has the edge option',
    false,
  )
  const place = typeof storage === 'string' ? `the storage ${storage}` : 'the storage'
  try {
    const opened = typeof storage === 'string' ? await namedStorage(storage) : storage
    return new EdgeReplica(urls, options, await SavedState.load(opened, place, platform), platform)
  } catch (cause) {
    throw asEdgeError(cause, 'STORAGE_FAILED', `cannot open ${place}`)
  }
}

async function namedStorage(name: string): Promise<EdgeStorage> {
  if ('indexedDB' in globalThis) return indexedDbStorage(name)
  if (typeof globalThis.process?.getBuiltinModule === 'function') return folderStorage(name)
  throw new Error('this runtime has neither IndexedDB nor files; pass an EdgeStorage of your own')
}
