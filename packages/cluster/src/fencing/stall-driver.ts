import { downingRules } from '../downing/settings.ts'
import type { HeartbeatsDriver } from '../failure-detection/heartbeats-driver.ts'
import type { MembershipEnvironment } from '../membership/environment.ts'
import type { Gossip } from '../membership/gossip.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { membershipProtocol } from '../membership/messages.ts'
import { ShortPauseDetector } from './short-pauses.ts'
import { StallGuard } from './stall-guard.ts'

/** Requests confirmation of this node's membership after a process pause, and replies to such requests. */
export class StallDriver {
  readonly #guard: StallGuard
  readonly #env: MembershipEnvironment
  /** Whether the downing strategy prevents a minority of voters from downing the majority. */
  readonly #onlyMajorityCanDown: boolean

  constructor(env: MembershipEnvironment, heartbeats: HeartbeatsDriver) {
    const { stallLimitMs, heartbeatIntervalMs, downing, stableAfterMs } = env.settings
    const { strategy, role } = downingRules(downing, stableAfterMs)
    const pauses = new ShortPauseDetector(stallLimitMs, heartbeatIntervalMs, () =>
      heartbeats.lastMajorityContactAt(),
    )
    this.#env = env
    this.#onlyMajorityCanDown = strategy === 'KeepMajority' && role === undefined
    this.#guard = new StallGuard(env.self, stallLimitMs, env.now(), pauses)
    this.#guard.isEvictionSuspended = () => env.node.arbitration?.isEvictionSuspended === true
    env.node.setStallGuard(this.#guard)
  }

  /** Handles a paused peer's request to confirm its membership. */
  onConfirmationRequest(from: UniqueAddress, round: number): void {
    const { membership } = this.#env
    // A node outside the cluster cannot judge the peer's membership.
    if (!membership.isMember) return
    const isMember = membership.isActiveMember(from)
    const { gossip } = membership
    const key = nodeKey(from)
    // News of a recent join may not have arrived yet, and a denial would shut the new node down.
    if (!gossip.members.has(key) && !gossip.tombstones.has(key)) return
    const isInDoubt = isMember && this.#guard.isFenced(this.#env.now())
    if (isInDoubt && !this.#guard.mayConfirm(from, gossip, this.#onlyMajorityCanDown)) return
    this.#env.remoting.post(from, membershipProtocol, { type: 'StillMemberAck', round, isMember })
  }

  /** Records a peer's confirmation of this node's membership. */
  onConfirmation(from: UniqueAddress, round: number): void {
    this.#guard.onConfirmation(from, round)
    this.#unfenceIfConfirmed()
  }

  /** Requests the missing confirmations. Call it every heartbeat interval. */
  tick(): void {
    const ticks = this.#guard.tick(this.#env.now())
    if (ticks === 0) return
    this.#unfenceIfConfirmed()
    const { round, to } = this.#guard.pendingConfirmations(this.#env.membership)
    if (ticks % WARN_EVERY_TICKS === WARN_AFTER_TICKS && to.length > 0) {
      this.#env.log.warn(
        { waitingFor: to.map(({ address }) => address) },
        'node is fenced after a process pause; entities, singletons and remote messages wait until a majority confirms its membership. Check connectivity to the listed nodes',
      )
    }
    for (const node of to) {
      this.#env.remoting.post(node, membershipProtocol, { type: 'StillMember', round })
    }
  }

  /** Rechecks the fence, because fewer confirmations may now suffice. */
  onMembersChanged(gossip: Gossip): void {
    this.#guard.onMembersChanged(gossip, this.#env.now())
    this.#unfenceIfConfirmed()
  }

  #unfenceIfConfirmed(): void {
    const { isMember, gossip } = this.#env.membership
    if (!isMember || !this.#guard.unfenceIfConfirmed(gossip)) return
    this.#env.log.warn(
      { stalls: this.#guard.pauseCount },
      'process paused longer than stallLimitMs; membership confirmed, resuming',
    )
    this.#env.node.onMembershipConfirmed()
  }
}

const WARN_AFTER_TICKS = 5
const WARN_EVERY_TICKS = 60
