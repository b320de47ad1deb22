import type { MembershipEnvironment } from '../membership/environment.ts'
import type { UniqueAddress } from '../node-address.ts'
import { membersOf, unreachableOf } from '../membership/gossip.ts'
import { Heartbeats } from './heartbeats.ts'
import { isVoting } from '../membership/member.ts'
import { heartbeatProtocol } from '../membership/messages.ts'

/** Sends heartbeats to the monitored nodes, and replies to incoming ones. */
export class HeartbeatsDriver {
  readonly #env: MembershipEnvironment
  readonly #heartbeats: Heartbeats
  /** Whether to recompute the monitored nodes at the next tick, which batches simultaneous joins. */
  #isRingStale = false

  constructor(env: MembershipEnvironment) {
    this.#env = env
    this.#heartbeats = new Heartbeats(env.self, env.settings)
  }

  start(): void {
    const { context, remoting, self } = this.#env
    // Reply without going through a mailbox, so that a busy node does not appear dead.
    remoting.register(heartbeatProtocol, (from, { isResponse, sequence, node }) => {
      if (isResponse)
        context.self.tell({ type: 'HeartbeatAnswered', by: from, at: this.#env.now() })
      else if (node.uid === self.uid) {
        remoting.post(from, heartbeatProtocol, { isResponse: true, sequence, node })
      }
    })
  }

  /** Opens a link to `to` with a deliberately misaddressed heartbeat, which every release ignores. */
  dial(to: UniqueAddress): void {
    const { remoting, self } = this.#env
    remoting.post(to, heartbeatProtocol, { isResponse: false, sequence: 0, node: self })
  }

  onHeartbeatReply(by: UniqueAddress, at: number): void {
    this.#heartbeats.onHeartbeatReply(by, at)
  }

  /** Whether all monitored, reachable nodes have replied recently; see `Heartbeats.haveAllReplied`. */
  haveAllReplied(silenceMaxMs: number): boolean {
    return this.#heartbeats.haveAllReplied(this.#env.now(), silenceMaxMs)
  }

  /** When this node last had contact with the cluster; see `Heartbeats.lastMajorityContactAt`. */
  lastMajorityContactAt(): number {
    const voters = membersOf(this.#env.membership.gossip).filter(isVoting)
    return this.#heartbeats.lastMajorityContactAt(voters.map(({ node }) => node))
  }

  /** Records that the members or their reachability have changed. */
  onMembersChanged(): void {
    this.#isRingStale = true
  }

  /** Sends the next heartbeats, and reports changes of reachability to the membership. */
  tick(): void {
    const { membership } = this.#env
    const { gossip } = membership
    const now = this.#env.now()
    if (this.#isRingStale) {
      this.#isRingStale = false
      const unreachable = unreachableOf(gossip, this.#env.self)
      this.#heartbeats.onMembersChanged(
        membersOf(gossip).map(({ node }) => node),
        unreachable,
        now,
      )
    }
    const { sequence, to, lateMs } = this.#heartbeats.tick(now)
    if (lateMs > 2 * this.#env.settings.heartbeatIntervalMs) {
      this.#env.log.warn(
        { lateMs: Math.round(lateMs) },
        'heartbeats were late: the process was paused or its event loop is blocked. Other nodes may mark it unreachable',
      )
    }
    for (const node of to) {
      this.#env.remoting.post(node, heartbeatProtocol, { isResponse: false, sequence, node })
    }
    this.#env.perform(
      membership.observeReachabilities(this.#heartbeats.takeReachabilityChanges(now)),
    )
  }
}
