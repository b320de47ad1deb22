import { type ActorContext, type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { UniqueAddress } from '@troupe/cluster'
import type { Protocol } from '@troupe/cluster/spi'
import type { Environment } from '../environment.ts'
import { membersByAge } from '../hosting-members.ts'
import { STANDBY_ROUND } from '../protocol.ts'
import {
  type ClusterShardingStats,
  type OwnStats,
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
export interface OwnRegion {
  stats(): OwnStats
  isReadyHost(): boolean
  hostAnswered(answer: HostAnswered): void
}

/** Creates the actor that reports this node's entity counts, and collects those of other nodes. */
export function statsActor(env: Environment, region: OwnRegion): Behavior<GetClusterStats> {
  return Behaviors.setup<Message>((context) => {
    const { cluster } = env
    const rounds = new Rounds(context, env, () => region.stats())
    const { protocol } = rounds
    let postponed = 0
    cluster.remoting.register(protocol, (from, message) => {
      // Reply without going through the mailbox: a reply only has to show that this node's event loop runs.
      if (message.type === 'AskStats') {
        const { round } = message
        const isRefused = round === STANDBY_ROUND && !region.isReadyHost()
        const answer: StatsMessage = isRefused
          ? { type: 'NotReady' }
          : { type: 'Stats', round, ...region.stats() }
        cluster.remoting.post(from, protocol, answer)
      } else if (message.type === 'NotReady' || message.round === STANDBY_ROUND) {
        const isReady = message.type === 'Stats'
        const hasShards = isReady && message.entities.size > 0
        region.hostAnswered({ type: 'HostAnswered', from, isReady, hasShards })
      } else context.self.tell({ type: 'FromPeer', from, message })
    })
    return Behaviors.receive((message) => {
      if (message.type === 'GetClusterStats') {
        const { afterMs } = message
        if (afterMs === 0) rounds.begin(message)
        else
          context.timers.startSingleTimer(
            `later ${++postponed}`,
            { ...message, afterMs: 0 },
            afterMs,
          )
      }
      if (message.type === 'TimeIsUp') rounds.end(message.round)
      if (message.type === 'FromPeer' && message.message.type === 'Stats') {
        rounds.answered(message.message.round, message.from, message.message)
      }
      return Behaviors.same
    })
  })
}

class Rounds {
  readonly #context: ActorContext<Message>
  readonly #env: Environment
  readonly #own: () => OwnStats
  readonly protocol: Protocol<StatsMessage>
  readonly #open = new Map<
    number,
    { readonly round: StatsRound; readonly replyTo: ActorRef<ClusterShardingStats> }
  >()
  #last = STANDBY_ROUND

  constructor(context: ActorContext<Message>, env: Environment, own: () => OwnStats) {
    this.#context = context
    this.#env = env
    this.#own = own
    this.protocol = env.links.stats
  }

  begin({ timeoutMs, replyTo }: GetClusterStats): void {
    const { cluster, role, coordinatorRole } = this.#env
    const number = ++this.#last
    const round = new StatsRound(
      membersByAge(cluster.state, role),
      membersByAge(cluster.state, coordinatorRole),
    )
    const { nodes } = round
    this.#open.set(number, { round, replyTo })
    this.#context.timers.startSingleTimer(
      `round ${number}`,
      { type: 'TimeIsUp', round: number },
      timeoutMs,
    )
    for (const node of nodes) {
      if (node.uid === cluster.self.uid) this.answered(number, node, this.#own())
      else cluster.remoting.post(node, this.protocol, { type: 'AskStats', round: number })
    }
    if (nodes.length === 0) this.end(number)
  }

  answered(number: number, from: UniqueAddress, stats: OwnStats): void {
    const open = this.#open.get(number)
    if (open === undefined) return
    open.round.answered(from, stats)
    if (open.round.isComplete) this.end(number)
  }

  end(number: number): void {
    const open = this.#open.get(number)
    this.#open.delete(number)
    this.#context.timers.cancel(`round ${number}`)
    open?.replyTo.tell(open.round.stats)
  }
}
