import type { Logger } from '@troupe/actor'
import type { UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import type { ClusterSettings } from '../settings.ts'
import { type Gossip, membersOf, unreachableOf } from '../membership/gossip.ts'
import { Heartbeats } from './heartbeats.ts'
import { isVoting } from '../membership/member.ts'
import { heartbeatProtocol } from '../membership/messages.ts'

/** What heartbeats need of the actor they live in. */
export interface HeartbeatsHost {
  readonly log: Logger
  now(): number
  /** Somebody has answered: to be handed to `answered` in the actor's next turn. */
  heard(by: UniqueAddress, at: number): void
}

/** Sends heartbeats to those whom this node watches, and answers those of others. */
export class HeartbeatsDriver {
  readonly #remoting: Remoting
  readonly #settings: ClusterSettings
  readonly #host: HeartbeatsHost
  readonly #heartbeats: Heartbeats
  /** Whom to watch is found out when the next heartbeats are due: many may join at once. */
  #isRingStale = false

  constructor(remoting: Remoting, settings: ClusterSettings, host: HeartbeatsHost) {
    this.#remoting = remoting
    this.#settings = settings
    this.#host = host
    this.#heartbeats = new Heartbeats(remoting.self, settings)
  }

  start(): void {
    // Answered here and now, ahead of all mailboxes: a busy node is not a dead one.
    this.#remoting.register(heartbeatProtocol, (from, { isResponse, sequence, node }) => {
      if (isResponse) this.#host.heard(from, this.#host.now())
      else if (node.uid === this.#remoting.self.uid) {
        this.#remoting.post(from, heartbeatProtocol, { isResponse: true, sequence, node })
      }
    })
  }

  answered(by: UniqueAddress, at: number): void {
    this.#heartbeats.answered(by, at)
  }

  /** Nobody whom this node watches, and who counts as reachable, is silent at present, or has been for longer. */
  hasHeardAll(silenceMaxMs: number): boolean {
    return this.#heartbeats.hasHeardAll(this.#host.now(), silenceMaxMs)
  }

  /** When this node last had contact with the cluster; see `Heartbeats.heardAt`. */
  heardAt(gossip: Gossip): number {
    const voters = membersOf(gossip).filter(isVoting)
    return this.#heartbeats.heardAt(voters.map(({ node }) => node))
  }

  /** There are other members than before, or others are unreachable. */
  membersChanged(): void {
    this.#isRingStale = true
  }

  /** Sends the next heartbeats; returns whose reachability looks different from before. */
  tick(gossip: Gossip): ReturnType<Heartbeats['check']> {
    const now = this.#host.now()
    if (this.#isRingStale) {
      this.#isRingStale = false
      const unreachable = unreachableOf(gossip, this.#remoting.self)
      this.#heartbeats.membersChanged(
        membersOf(gossip).map(({ node }) => node),
        unreachable,
        now,
      )
    }
    const { sequence, to, lateMs } = this.#heartbeats.tick(now)
    if (lateMs > 2 * this.#settings.heartbeatIntervalMs) {
      this.#host.log.warn(
        { lateMs: Math.round(lateMs) },
        'heartbeats were late: the process was paused or its event loop is blocked. Other nodes may mark it unreachable',
      )
    }
    for (const node of to) {
      this.#remoting.post(node, heartbeatProtocol, { isResponse: false, sequence, node })
    }
    return this.#heartbeats.check(now)
  }
}
