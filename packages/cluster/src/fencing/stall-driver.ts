import type { Logger } from '@troupe/actor'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import type { Membership } from '../membership/membership.ts'
import { membershipProtocol } from '../membership/messages.ts'
import type { StallGuard } from './stall-guard.ts'

/** What the stall guard needs of the actor it lives in. */
export interface StallHost {
  readonly log: Logger
  /** The downing strategy never lets a minority of the voters down the majority. */
  readonly majorityDecides: boolean
  now(): number
  membership(): Membership
  /** The doubt whether this node is still a member has ended well. */
  validated(): void
}

/** Asks the others, after this node stood still, whether it is still a member; and answers them. */
export class StallDriver {
  readonly #remoting: Remoting
  readonly #guard: StallGuard
  readonly #host: StallHost

  constructor(remoting: Remoting, guard: StallGuard, host: StallHost) {
    this.#remoting = remoting
    this.#guard = guard
    this.#host = host
  }

  /** `from` stood still, and wants to know whether we still count it. */
  asked(from: UniqueAddress, round: number): void {
    const membership = this.#host.membership()
    // Whoever has left or was removed counts nobody, which says nothing about `from`.
    if (!membership.isMember) return
    const isMember = membership.counts(from)
    const { gossip } = membership
    const key = nodeKey(from)
    // News of a recent join may not have arrived yet, and a denial would shut the new node down.
    if (!gossip.members.has(key) && !gossip.tombstones.has(key)) return
    const isInDoubt = isMember && this.#guard.isFenced(this.#host.now())
    if (isInDoubt && !this.#guard.mayConfirm(from, gossip, this.#host.majorityDecides)) return
    this.#remoting.post(from, membershipProtocol, { type: 'StillMemberAck', round, isMember })
  }

  /** `from` still counts us. */
  confirmed(from: UniqueAddress, round: number): void {
    this.#guard.confirmed(from, round)
    this.settle()
  }

  /** To be called every second. */
  tick(): void {
    const ticks = this.#guard.tick(this.#host.now())
    if (ticks === 0) return
    this.settle()
    const { round, to } = this.#guard.questions(this.#host.membership())
    if (ticks % WARN_EVERY_TICKS === WARN_AFTER_TICKS && to.length > 0) {
      this.#host.log.warn(
        { waitingFor: to.map(({ address }) => address) },
        'node is fenced after a process pause; entities, singletons and remote messages wait until a majority confirms its membership. Check connectivity to the listed nodes',
      )
    }
    for (const node of to) {
      this.#remoting.post(node, membershipProtocol, { type: 'StillMember', round })
    }
  }

  /** To be called when there are other members, too: fewer answers may be enough then. */
  settle(): void {
    const { isMember, gossip } = this.#host.membership()
    if (!isMember || !this.#guard.settle(gossip)) return
    this.#host.log.warn(
      { stalls: this.#guard.stalls },
      'process paused longer than stallLimitMs; membership confirmed, resuming',
    )
    this.#host.validated()
  }
}

const WARN_AFTER_TICKS = 5
const WARN_EVERY_TICKS = 60
