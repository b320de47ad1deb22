import type { ClusterState, UniqueAddress } from '@troupe/cluster'
import { nodeKey, RemovalMargin } from '@troupe/cluster/spi'

/**
 * Computes when the entities of removed nodes have certainly stopped.
 *
 * A node that a new process has replaced, even after its removal, has stopped. Any other may keep running behind a
 * partition for the `RemovalMargin`. The margin delays nothing after a graceful leave, which hands off all shards
 * first.
 */
export class RemovedNodes {
  readonly #marginMs: number
  readonly #margin: RemovalMargin
  readonly #stopped = new Map<string, { readonly address: string; readonly at: number }>()

  constructor(marginMs: number) {
    this.#marginMs = marginMs
    this.#margin = new RemovalMargin(marginMs)
  }

  /** Records the cluster state. Call on every membership change. */
  viewed({ members, unreachable }: ClusterState, now: number): void {
    this.#margin.viewed(members, unreachable, now)
  }

  /** Records a removal, and returns the time by which the node has certainly stopped. */
  removed(node: UniqueAddress, isReplaced: boolean, now: number): number {
    const at = isReplaced ? now : this.#margin.stoppedAt(node, now)
    this.#stopped.set(nodeKey(node), { address: node.address, at })
    return at
  }

  /** Marks earlier processes at this address as stopped, because a new one runs there. */
  replaced({ address }: UniqueAddress, now: number): void {
    for (const [key, stopped] of this.#stopped) {
      if (stopped.address === address && stopped.at > now)
        this.#stopped.set(key, { address, at: now })
    }
  }

  /** Returns when `node` has certainly stopped: a full margin from now if this node missed the removal. */
  stoppedAt(node: UniqueAddress, now: number): number {
    return this.#stopped.get(nodeKey(node))?.at ?? now + this.#marginMs
  }

  tick(now: number): void {
    for (const [key, { at }] of this.#stopped) if (now - at > KEPT_MS) this.#stopped.delete(key)
  }
}

/** How long removals are remembered. */
const KEPT_MS = 600_000
