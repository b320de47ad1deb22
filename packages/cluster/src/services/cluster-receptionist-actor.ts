import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  SupervisorStrategy,
} from '@troupe/actor'
import {
  internal,
  type LinkCommand,
  type LocalRef,
  type LocalServices,
  ReceptionistCore,
  type RemoteInstance,
} from '@troupe/actor/spi'
import type { ClusterEvent } from '../cluster-events.ts'
import { isLeavingForGood, type Member } from '../membership/member.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { Remoting } from '../remote/remoting.ts'
import { CatchUp, lacksServices } from './catch-up.ts'
import { KnownServices, type ServiceInstance } from './known-services.ts'
import {
  INSTANCES_MAX,
  NAME_LENGTH_MAX,
  type ServicesMessage,
  servicesProtocol,
} from './messages.ts'

/** The members of `Cluster` that this actor uses. */
interface LocalNode {
  readonly self: UniqueAddress
  readonly remoting: Remoting
  readonly settings: { readonly gossipIntervalMs: number }
  subscribe(subscriber: ActorRef<ClusterEvent>): void
}

type Message =
  | LocalServices
  | ClusterEvent
  | { readonly type: 'FromPeer'; readonly from: UniqueAddress; readonly message: ServicesMessage }
  | { readonly type: 'PushTick' }
  | { readonly type: 'GossipTick' }
  | { readonly type: 'Joined' }
  | { readonly type: 'CaughtUp' }

/**
 * Creates the actor that replicates receptionist registrations between members. Local changes are pushed to peers, and
 * lost updates are repaired by comparing digests with one peer per gossip round. It resumes after a failure, because
 * all remote lookups depend on it.
 */
export function clusterReceptionistActor(cluster: LocalNode): Behavior<never> {
  const behavior = Behaviors.setup<Message>((context) => {
    const driver = new Driver(context, cluster)
    return Behaviors.receive((message) => {
      driver.receive(message)
      driver.checkCatchUp()
      return Behaviors.same
    })
  })
  return Behaviors.supervise(behavior).onFailure(SupervisorStrategy.resume) as Behavior<never>
}

class Driver {
  readonly #context: ActorContext<Message>
  readonly #cluster: LocalNode
  readonly #known: KnownServices
  readonly #receptionist: ActorRef<LinkCommand>
  /** The other members, by node key. */
  readonly #peers = new Map<string, UniqueAddress>()
  readonly #random: () => number
  /** The last local version pushed to peers. */
  #pushed = 0
  #isPushing = false
  #isGossiping = false
  #hasJoined = false
  #catchUp: CatchUp | undefined

  constructor(context: ActorContext<Message>, cluster: LocalNode) {
    const { self, system } = context
    this.#context = context
    this.#cluster = cluster
    this.#known = new KnownServices(cluster.self)
    const random = system.platform.random.fork('receptionist')
    this.#random = () => random.next()
    cluster.remoting.register(servicesProtocol, (from, message) =>
      self.tell({ type: 'FromPeer', from, message }),
    )
    lacksServices.add(system)
    cluster.subscribe(self)
    this.#receptionist = ReceptionistCore.of(system).linkToCluster(cluster.self.address, self)
  }

  receive(message: Message): void {
    switch (message.type) {
      case 'LocalServices':
        this.#localServices(message)
        return
      case 'FromPeer':
        this.#fromPeer(message.from, message.message)
        return
      case 'PushTick':
        this.#push()
        return
      case 'GossipTick':
        this.#gossip()
        return
      case 'Joined':
        this.#askPeers()
        return
      case 'CaughtUp':
        this.#catchUp = undefined
        lacksServices.delete(this.#context.system)
        return
      case 'CurrentClusterState': {
        const away = new Set(message.unreachable.map(({ node }) => nodeKey(node)))
        for (const member of message.members) this.#member(member, !away.has(nodeKey(member.node)))
        return
      }
      case 'MemberJoined':
      case 'MemberWeaklyUp':
      case 'MemberUp':
        // Reachability has its own events, so only a new member is assumed reachable.
        if (!this.#peers.has(nodeKey(message.member.node))) this.#member(message.member, true)
        return
      case 'ReachableMember':
      case 'MemberExited':
      case 'MemberDowned':
        this.#member(message.member, true)
        return
      case 'UnreachableMember':
        this.#member(message.member, false)
        return
      case 'MemberRemoved':
        this.#peers.delete(nodeKey(message.member.node))
        this.#publish(this.#known.memberRemoved(message.member.node))
        return
      case 'MemberLeft':
      case 'MemberPreparingForShutdown':
      case 'MemberReadyForShutdown':
      case 'LeaderChanged':
      case 'RoleLeaderChanged':
      case 'DowningDecided':
      case 'ClusterShuttingDown':
        return
      default:
        message satisfies never
    }
  }

  /** Requests the peers' versions by sending an empty digest, which every release treats as a mismatch. */
  #askPeers(): void {
    const peers = this.#some(CATCH_UP_PEERS)
    this.#catchUp = new CatchUp(peers)
    for (const node of peers) this.#send(node, { type: 'Status', digest: [] })
    this.#context.timers.startSingleTimer('catch-up', { type: 'CaughtUp' }, CATCH_UP_MS)
  }

  checkCatchUp(): void {
    if (this.#catchUp?.isDone(this.#known) !== true) return
    this.#catchUp = undefined
    // The new listings first have to pass the receptionist, and reach its subscribers.
    this.#context.timers.startSingleTimer('catch-up', { type: 'CaughtUp' }, 1)
  }

  #localServices({ name, instances }: LocalServices): void {
    this.#known.changeLocal(name, this.#published(name, instances))
    if (this.#isPushing || this.#known.ownVersion === this.#pushed) return
    this.#isPushing = true
    this.#context.timers.startSingleTimer('push', { type: 'PushTick' }, PUSH_AFTER_MS)
  }

  /** Publishes a service's refs, so that other nodes can reach them. */
  #published(name: string, refs: readonly ActorRef<never>[]): readonly ServiceInstance[] {
    if (name.length > NAME_LENGTH_MAX || refs.length > INSTANCES_MAX) {
      this.#context.log.warn(
        { name: name.slice(0, NAME_LENGTH_MAX), instances: refs.length, INSTANCES_MAX },
        'service name too long or too many instances; some registrations are not visible to other nodes',
      )
      if (name.length > NAME_LENGTH_MAX) return []
    }
    return refs.slice(0, INSTANCES_MAX).map((ref) => {
      const local = internal(ref) as LocalRef
      local.publish()
      return { path: local.path, uid: local.uid }
    })
  }

  /** Records a member. Down and Exiting members count as unreachable, since they no longer serve requests. */
  #member(member: Member, isReachable: boolean): void {
    const { node } = member
    if (sameNode(node, this.#cluster.self)) {
      // The events for the other members are in the mailbox already.
      if (!this.#hasJoined) this.#context.self.tell({ type: 'Joined' })
      this.#hasJoined = true
      return
    }
    this.#peers.set(nodeKey(node), node)
    this.#publish(this.#known.memberChanged(node, isReachable && !isLeavingForGood(member)))
    this.#gossipLater()
  }

  #fromPeer(from: UniqueAddress, message: ServicesMessage): void {
    const known = this.#known
    switch (message.type) {
      case 'Status': {
        const [high, low] = known.digest
        if (message.digest[0] === high && message.digest[1] === low) return
        this.#send(from, { type: 'Versions', versions: known.versions(), isReply: false })
        return
      }
      case 'Versions':
        this.#catchUp?.replied(from, message.versions)
        for (const delta of known.missing(message.versions))
          this.#send(from, { type: 'Delta', delta })
        if (!message.isReply && known.lacks(message.versions)) {
          this.#send(from, { type: 'Versions', versions: known.versions(), isReply: true })
        }
        return
      case 'Delta':
        this.#publish(known.receive(from, message.delta))
        this.#gossipLater()
        return
      default:
        message satisfies never
    }
  }

  #push(): void {
    this.#isPushing = false
    const deltas = this.#known.ownSince(this.#pushed)
    this.#pushed = this.#known.ownVersion
    for (const node of this.#some(PUSH_TO_MAX)) {
      for (const delta of deltas) this.#send(node, { type: 'Delta', delta })
    }
    this.#gossipLater()
  }

  #gossip(): void {
    this.#isGossiping = false
    const digest = this.#known.digest
    for (const node of this.#some(1)) this.#send(node, { type: 'Status', digest })
    this.#gossipLater()
  }

  /** Schedules the next gossip round, unless there are no peers or no service was ever registered. */
  #gossipLater(): void {
    if (this.#isGossiping || this.#peers.size === 0 || this.#known.isEmpty) return
    this.#isGossiping = true
    const { gossipIntervalMs } = this.#cluster.settings
    this.#context.timers.startSingleTimer('gossip', { type: 'GossipTick' }, gossipIntervalMs)
  }

  /** Picks up to `count` peers, starting at a random one. */
  #some(count: number): readonly UniqueAddress[] {
    const peers = [...this.#peers.values()]
    if (peers.length <= count) return peers
    const start = Math.floor(this.#random() * peers.length)
    return [...peers.slice(start), ...peers.slice(0, start)].slice(0, count)
  }

  #send(to: UniqueAddress, message: ServicesMessage): void {
    this.#cluster.remoting.post(to, servicesProtocol, message)
  }

  #publish(names: readonly string[]): void {
    const { remoting } = this.#cluster
    for (const name of names) {
      const instances = this.#known
        .remoteInstances(name)
        .map(({ node, path, uid, isReachable }): RemoteInstance => ({
          ref: remoting.remoteRef(node, path, uid),
          isReachable,
        }))
      this.#receptionist.tell({ type: 'RemoteServices', name, instances })
    }
  }
}

/** The delay that batches local changes into one push. */
const PUSH_AFTER_MS = 20
/** The most peers that a change is pushed to. The rest receive it by gossip. */
const PUSH_TO_MAX = 64
/** A new member requests registrations from this many peers, and waits at most `CATCH_UP_MS`. */
const CATCH_UP_PEERS = 8
const CATCH_UP_MS = 3_000
