import { type InternalRef, type LocalRef, SystemMessage } from '@troupe/actor/spi'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { RemoteRef } from '../remote/remote-ref.ts'

interface Watched {
  readonly ref: RemoteRef
  readonly watchers: Map<unknown, InternalRef>
}

interface WatchedByOther {
  readonly target: InternalRef
  readonly watcher: RemoteRef
}

/**
 * Tracks death watches between local and remote actors. Each watch ends with exactly one notice: when the actor stops,
 * or its node is removed or replaced by another incarnation. Unreachability does not end a watch.
 */
export class RemoteWatch {
  readonly #outgoingWatches = new Map<string, Map<string, Watched>>()
  readonly #incomingWatches = new Map<string, Map<string, WatchedByOther>>()

  // ---- local watchers ----

  add(watcher: InternalRef, ref: RemoteRef): void {
    const ofNode = ensureNodeEntry(this.#outgoingWatches, nodeKey(ref.node))
    let watched = ofNode.get(ref.identity)
    if (watched === undefined) ofNode.set(ref.identity, (watched = { ref, watchers: new Map() }))
    watched.watchers.set(watcher.identity, watcher)
  }

  remove(watcher: InternalRef, ref: RemoteRef): void {
    const ofNode = this.#outgoingWatches.get(nodeKey(ref.node))
    const watched = ofNode?.get(ref.identity)
    watched?.watchers.delete(watcher.identity)
    if (watched?.watchers.size === 0) ofNode?.delete(ref.identity)
  }

  /** Notifies the watchers of a stopped remote actor. */
  onRemoteTerminated(ref: RemoteRef): void {
    const ofNode = this.#outgoingWatches.get(nodeKey(ref.node))
    const watched = ofNode?.get(ref.identity)
    if (ofNode === undefined || watched === undefined) return
    ofNode.delete(ref.identity)
    notifyWatchers(watched)
  }

  // ---- remote watchers ----

  addRemoteWatcher(watcher: RemoteRef, target: InternalRef): void {
    ensureNodeEntry(this.#incomingWatches, nodeKey(watcher.node)).set(watchKey(watcher, target), {
      watcher,
      target,
    })
    target.tellSystem(new SystemMessage('Watch', watcher))
  }

  removeRemoteWatcher(watcher: RemoteRef, target: InternalRef): void {
    this.#incomingWatches.get(nodeKey(watcher.node))?.delete(watchKey(watcher, target))
    target.tellSystem(new SystemMessage('Unwatch', watcher))
  }

  /** Forgets a watch whose local `target` has stopped. */
  onLocalTerminated(watcher: RemoteRef, target: InternalRef): void {
    this.#incomingWatches.get(nodeKey(watcher.node))?.delete(watchKey(watcher, target))
  }

  // ---- nodes ----

  /** Notifies the local watchers of the node's actors, and cancels the node's own watches. */
  onNodeRemoved(node: UniqueAddress): void {
    const key = nodeKey(node)
    const ofNode = this.#outgoingWatches.get(key)
    const byNode = this.#incomingWatches.get(key)
    this.#outgoingWatches.delete(key)
    this.#incomingWatches.delete(key)
    for (const watched of ofNode?.values() ?? []) notifyWatchers(watched)
    for (const { watcher, target } of byNode?.values() ?? []) {
      target.tellSystem(new SystemMessage('Unwatch', watcher))
    }
  }

  /** Treats every other incarnation at the address of `node` as removed. */
  onNewIncarnation(node: UniqueAddress): void {
    for (const key of new Set([...this.#outgoingWatches.keys(), ...this.#incomingWatches.keys()])) {
      if (!key.startsWith(`${node.address}#`) || key === nodeKey(node)) continue
      this.onNodeRemoved({ address: node.address, uid: key.slice(node.address.length + 1) })
    }
  }
}

function notifyWatchers({ ref, watchers }: Watched): void {
  for (const watcher of watchers.values()) watcher.tellSystem(new SystemMessage('DeathNotice', ref))
}

function ensureNodeEntry<T>(byNode: Map<string, Map<string, T>>, key: string): Map<string, T> {
  let entry = byNode.get(key)
  if (entry === undefined) byNode.set(key, (entry = new Map()))
  return entry
}

function watchKey(watcher: RemoteRef, target: InternalRef): string {
  const { path, uid } = target as LocalRef
  return `${watcher.identity} ${path}#${uid}`
}
