import type { UniqueAddress } from '@troupe/cluster'

export interface StandbySettings {
  readonly hostsMin: number
  /** Milliseconds after which a silent peer is assumed not to have started the type. */
  readonly replyTimeoutMs: number
}

/**
 * Decides whether a region on standby hosts shards: only while no other host is ready, or before the first allocation,
 * fewer than `hostsMin`. The region decides this itself, because its coordinator may run a release without standby.
 *
 * Pure. Times are monotonic milliseconds.
 */
export class Standby {
  isHosting = false
  readonly #settings: StandbySettings
  /** The other possible hosts, by uid. `isReady` is undefined until the peer replies. */
  #peers = new Map<string, { readonly askedAt: number; isReady: boolean | undefined }>()
  #hasAllocationBegun = false

  constructor(settings: StandbySettings) {
    this.#settings = settings
  }

  /** Sets the other members that could host shards. Returns the new ones, whose readiness the caller must query. */
  updatePeers(peers: readonly UniqueAddress[], now: number): readonly UniqueAddress[] {
    const before = this.#peers
    this.#peers = new Map(
      peers.map(({ uid }) => [uid, before.get(uid) ?? { askedAt: now, isReady: undefined }]),
    )
    return peers.filter(({ uid }) => !before.has(uid))
  }

  onReadinessReply({ uid }: UniqueAddress, isReady: boolean): void {
    const peer = this.#peers.get(uid)
    if (peer !== undefined) peer.isReady = isReady
  }

  /** Records that some shard has an owner, so the coordinator no longer waits for `hostsMin` hosts. */
  onAllocationSeen(): void {
    this.#hasAllocationBegun = true
  }

  /**
   * Whether standby can end before the replicator's initial sync, which never finishes if a member runs no replicator.
   * It can if some host is ready, and data is `awaited` only from members that have not replied as hosts.
   */
  mayEndBeforeSync(awaited: readonly UniqueAddress[]): boolean {
    return (
      awaited.length > 0 &&
      awaited.every(({ uid }) => this.#peers.get(uid)?.isReady === undefined) &&
      [...this.#peers.values()].some(({ isReady }) => isReady)
    )
  }

  /** Updates `isHosting`. Returns true if it has changed. */
  updateIsHosting(now: number): boolean {
    const { hostsMin, replyTimeoutMs } = this.#settings
    let ready = 0
    let awaited = 0
    for (const { isReady, askedAt } of this.#peers.values()) {
      if (isReady === true) ready++
      else if (isReady === undefined && now - askedAt < replyTimeoutMs) awaited++
    }
    const needed = this.#hasAllocationBegun ? 1 : hostsMin
    const before = this.isHosting
    if (ready >= needed) this.isHosting = false
    else if (ready + awaited < needed) this.isHosting = true
    return this.isHosting !== before
  }
}
