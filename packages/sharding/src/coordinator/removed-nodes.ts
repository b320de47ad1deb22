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
  readonly #removalMarginMs: number
  readonly #removalMargin: RemovalMargin
  readonly #stopTimes = new Map<string, { readonly address: string; readonly at: number }>()

  constructor(marginMs: number) {
    this.#removalMarginMs = marginMs
    this.#removalMargin = new RemovalMargin(marginMs)
  }

  /** Records the cluster state. Call on every membership change. */
  onClusterState({ members, unreachable }: ClusterState, now: number): void {
    this.#removalMargin.onMembersChanged(members, unreachable, now)
  }

  /** Records a removal, and returns the time by which the node has certainly stopped. */
  recordRemoval(node: UniqueAddress, isReplaced: boolean, now: number): number {
    const at = isReplaced ? now : this.#removalMargin.marginEndsAt(node, now)
    this.#stopTimes.set(nodeKey(node), { address: node.address, at })
    return at
  }

  /** Marks earlier processes at this address as stopped, because a new one runs there. */
  onNodeReplaced({ address }: UniqueAddress, now: number): void {
    for (const [key, stopped] of this.#stopTimes) {
      if (stopped.address === address && stopped.at > now)
        this.#stopTimes.set(key, { address, at: now })
    }
  }

  /** Returns when `node` has certainly stopped: a full margin from now if this node missed the removal. */
  stoppedAt(node: UniqueAddress, now: number): number {
    return this.#stopTimes.get(nodeKey(node))?.at ?? now + this.#removalMarginMs
  }

  forgetOld(now: number): void {
    for (const [key, { at }] of this.#stopTimes) if (now - at > KEPT_MS) this.#stopTimes.delete(key)
  }
}

/** How long removals are remembered. */
const KEPT_MS = 600_000
