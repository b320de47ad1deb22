import type { Logger } from '@troupe/actor'
import { RateLimitedLog } from '@troupe/actor/spi'
import type { UniqueAddress } from '@troupe/cluster'
import type { Environment } from '../environment.ts'
import { hostingMembers } from '../hosting-members.ts'
import type { HandOffMessage, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import type { Region } from './region.ts'

/**
 * Moves a stopped shard's unhandled messages and timers, its *backlog*, ahead of newer messages. The old owner sends
 * `BacklogFollows` to every host, and each replies `BacklogAwaited`. The one that gets the shard opens it only when a
 * `Drained` marker ends the backlog, or at a timeout. The messages themselves wait in the buffer of `Region`.
 */
export class BacklogTransfers {
  readonly #env: Environment
  readonly #region: Region
  readonly #log: RateLimitedLog
  /** The stopped shards for which `BacklogFollows` was sent, with the uids of hosts that have not replied. */
  readonly #announced = new Map<ShardId, { readonly peers: Set<string>; readonly until: number }>()

  constructor(env: Environment, region: Region, log: Logger) {
    this.#env = env
    this.#region = region
    this.#log = new RateLimitedLog(log, env.cluster.system.platform.clock)
  }

  get isAnnouncing(): boolean {
    return this.#announced.size > 0
  }

  /** Sends `BacklogFollows` once to every possible new owner. Returns true when all have replied or timed out. */
  announce(shard: ShardId, now: number): boolean {
    const { cluster, role, links, settings } = this.#env
    let announced = this.#announced.get(shard)
    if (announced === undefined) {
      const epoch = this.#region.epochOf(shard) ?? 0
      this.#region.expectBacklog(shard, { node: cluster.self, epoch }, Infinity)
      announced = { peers: new Set(), until: now + settings.retryMs / 2 }
      this.#announced.set(shard, announced)
      for (const { node } of hostingMembers(cluster.state, role)) {
        if (node.uid === cluster.self.uid) continue
        announced.peers.add(node.uid)
        links.sendHandOff(node, { type: 'BacklogFollows', shard, epoch })
      }
    }
    if (announced.peers.size === 0) return true
    if (now < announced.until) return false
    this.#log.warn(
      { shard, nodes: [...announced.peers] },
      'shard backlog moves without a reply from the listed nodes; if one of them gets the shard, later messages may overtake it',
    )
    return true
  }

  /** Handles `BacklogFollows` from the old owner. */
  onAnnouncement(node: UniqueAddress, { shard, epoch }: HandOffMessage, now: number): void {
    const { leaveTimeoutMs, handOffTimeoutMs } = this.#env.settings
    this.#region.expectBacklog(shard, { node, epoch }, now + leaveTimeoutMs + handOffTimeoutMs)
    this.#env.links.sendHandOff(node, { type: 'BacklogAwaited', shard, epoch })
  }

  /** Handles a host's `BacklogAwaited`. Returns false if it is for another epoch than the hosted one. */
  onAcknowledged({ uid }: UniqueAddress, { shard, epoch }: HandOffMessage): boolean {
    if (epoch !== this.#region.epochOf(shard)) return false
    this.#announced.get(shard)?.peers.delete(uid)
    return true
  }

  endAnnouncement(shard: ShardId): void {
    this.#announced.delete(shard)
  }

  /** Warns of each backlog that has not arrived in time, and calls `stopWaiting` for it. */
  expireOverdue(now: number, stopWaiting: (shard: ShardId, oldOwner: ShardHome) => void): void {
    for (const [shard, { node, epoch }] of this.#region.overdueBacklogs(now)) {
      this.#log.warn(
        { shard, node: node.address },
        'shard backlog did not arrive in time; continuing without it. Check the previous owner',
      )
      stopWaiting(shard, { node, epoch })
    }
  }
}
