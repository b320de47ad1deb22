import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { UniqueAddress } from '@troupe/cluster'
import type { Protocol } from '@troupe/cluster/spi'
import type { Environment } from '../environment.ts'
import { membersByAge } from '../hosting-members.ts'
import { STANDBY_ROUND } from '../protocol.ts'
import {
  type ClusterShardingStats,
  type LocalStats,
  type StatsMessage,
  StatsRound,
} from '../metrics.ts'

/** A request for the entity counts of all nodes. */
export interface GetClusterStats {
  readonly type: 'GetClusterStats'
  /** The delay before querying the nodes, in milliseconds. */
  readonly afterMs: number
  /** How long to wait for the nodes' replies, in milliseconds. */
  readonly timeoutMs: number
  readonly replyTo: ActorRef<ClusterShardingStats>
}

type Message =
  | GetClusterStats
  | { readonly type: 'FromPeer'; readonly from: UniqueAddress; readonly message: StatsMessage }
  | { readonly type: 'TimeIsUp'; readonly round: number }

/** A peer's reply to a standby region's readiness check. */
export interface HostAnswered {
  readonly type: 'HostAnswered'
  readonly from: UniqueAddress
  readonly isReady: boolean
  readonly hasShards: boolean
}

/** The stats actor's interface to the local region. */
export interface LocalRegion {
  stats(): LocalStats
  isReadyHost(): boolean
  onReadinessReply(reply: HostAnswered): void
}

/** Creates the actor that reports this node's entity counts, and collects those of other nodes. */
export function statsActor(env: Environment, region: LocalRegion): Behavior<GetClusterStats> {
  return Behaviors.setup<Message>((context) => {
    const { cluster } = env
    const { timers } = context
    const rounds = new StatsRounds(context, env, () => region.stats())
    const { protocol } = rounds
    let postponed = 0
    cluster.remoting.register(protocol, (from, message) => {
      // Reply without going through the mailbox: a reply only has to show that this node's event loop runs.
      if (message.type === 'AskStats') {
        const { round } = message
        const isRefused = round === STANDBY_ROUND && !region.isReadyHost()
        const reply: StatsMessage = isRefused
          ? { type: 'NotReady' }
          : { type: 'Stats', round, ...region.stats() }
        cluster.remoting.post(from, protocol, reply)
      } else if (message.type === 'NotReady' || message.round === STANDBY_ROUND) {
        const isReady = message.type === 'Stats'
        const hasShards = isReady && message.entities.size > 0
        region.onReadinessReply({ type: 'HostAnswered', from, isReady, hasShards })
      } else context.self.tell({ type: 'FromPeer', from, message })
    })
    return Behaviors.receive((message) => {
      if (message.type === 'GetClusterStats') {
        const { afterMs } = message
        if (afterMs === 0) rounds.begin(message)
        else timers.startSingleTimer(`later ${++postponed}`, { ...message, afterMs: 0 }, afterMs)
      }
      if (message.type === 'TimeIsUp') rounds.end(message.round)
      if (message.type === 'FromPeer' && message.message.type === 'Stats') {
        rounds.onReply(message.message.round, message.from, message.message)
      }
      return Behaviors.same
    })
  })
}

class StatsRounds {
  readonly #context: ActorContext<Message>
  readonly #env: Environment
  readonly #localStats: () => LocalStats
  readonly protocol: Protocol<StatsMessage>
  readonly #pendingRounds = new Map<
    number,
    { readonly round: StatsRound; readonly replyTo: ActorRef<ClusterShardingStats> }
  >()
  #lastRoundNumber = STANDBY_ROUND

  constructor(context: ActorContext<Message>, env: Environment, own: () => LocalStats) {
    this.#context = context
    this.#env = env
    this.#localStats = own
    this.protocol = env.links.statsProtocol
  }

  begin({ timeoutMs, replyTo }: GetClusterStats): void {
    const { cluster, role, coordinatorRole } = this.#env
    const number = ++this.#lastRoundNumber
    const round = new StatsRound(
      membersByAge(cluster.state, role),
      membersByAge(cluster.state, coordinatorRole),
    )
    const { nodesToQuery } = round
    this.#pendingRounds.set(number, { round, replyTo })
    const timeIsUp: Message = { type: 'TimeIsUp', round: number }
    this.#context.timers.startSingleTimer(`round ${number}`, timeIsUp, timeoutMs)
    for (const node of nodesToQuery) {
      if (node.uid === cluster.self.uid) this.onReply(number, node, this.#localStats())
      else cluster.remoting.post(node, this.protocol, { type: 'AskStats', round: number })
    }
    if (nodesToQuery.length === 0) this.end(number)
  }

  onReply(number: number, from: UniqueAddress, stats: LocalStats): void {
    const open = this.#pendingRounds.get(number)
    if (open === undefined) return
    open.round.addReply(from, stats)
    if (open.round.isComplete) this.end(number)
  }

  end(number: number): void {
    const open = this.#pendingRounds.get(number)
    this.#pendingRounds.delete(number)
    this.#context.timers.cancel(`round ${number}`)
    open?.replyTo.tell(open.round.stats)
  }
}
