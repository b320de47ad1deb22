import { type ActorRef, Behaviors, type Extension } from '@troupe/actor'
import { Cluster, type ClusterEvent, type UniqueAddress } from '@troupe/cluster'
import type { Protocol, Remoting } from '@troupe/cluster/spi'
import { DistributedData } from '@troupe/replicator'
import type { SimulatedNode } from '@troupe/testkit/cluster'

/** Sharding with one mistake each: a simulation that lets them pass proves nothing. */

/** Planted bug: a node says that it has stopped a shard when it is told to, and stops it a little later. */
export function saysStoppedTooEarly(node: SimulatedNode): void {
  answersTooEarly(node, 'HandOff', ({ shard, epoch }) => ({ type: 'ShardStopped', shard, epoch }))
}

/** Planted bug: a node says that it holds messages back when it is told to, and does so a little later. */
export function saysDrainedTooEarly(node: SimulatedNode): void {
  const by = Cluster.get(node.system).self
  answersTooEarly(node, 'BeginHandOff', ({ shard, home }) => {
    const { epoch } = home as { readonly epoch: number }
    return { type: 'Drained', shard, epoch, by }
  })
}

function answersTooEarly(
  node: SimulatedNode,
  order: string,
  answer: (order: Record<string, unknown>) => unknown,
): void {
  const { remoting } = Cluster.get(node.system)
  let toCoordinator: Protocol<unknown> | undefined
  const register = (protocol: Protocol<unknown>, handle: Handle): void => {
    if (protocol.name.startsWith('sharding-coordinator-')) toCoordinator = protocol
    if (!protocol.name.startsWith('sharding-region-')) {
      remoting.register(protocol, handle)
      return
    }
    remoting.register(protocol, (from, message) => {
      const fields = message as Record<string, unknown>
      if (fields['type'] === order && toCoordinator !== undefined) {
        remoting.post(from, toCoordinator, answer(fields))
        later(node, 300, () => handle(from, message))
      } else handle(from, message)
    })
  }
  disguise(node, {
    remoting: {
      post: remoting.post.bind(remoting),
      hasRoom: remoting.hasRoom.bind(remoting),
      register,
    } as unknown as Remoting,
  })
}

/** Planted bug: every node that was removed counts as stopped, also one on the other side of a split. */
export function trustsRemoval(node: SimulatedNode): void {
  const cluster = Cluster.get(node.system)
  const subscribe = cluster.subscribe.bind(cluster)
  let count = 0
  // A coordinator that takes over reads private fields of the cluster, so a proxy would make it fail.
  cluster.subscribe = (subscriber: ActorRef<ClusterEvent>, ...options): void => {
    const credulous = Behaviors.receive<ClusterEvent>((event) => {
      subscriber.tell(event.type === 'MemberRemoved' ? { ...event, isReplaced: true } : event)
      return Behaviors.same
    })
    subscribe(node.system.systemActorOf(credulous, `credulous-${++count}`), ...options)
  }
}

type Handle = (from: UniqueAddress, message: unknown) => void

/** Has sharding on `node`, and nothing else, see the cluster with `changes`. */
function disguise(node: SimulatedNode, changes: Partial<Cluster>): void {
  const { system } = node
  const cluster = Cluster.get(system)
  DistributedData.get(system)
  const disguised = new Proxy(cluster, {
    get: (_target, name) => {
      if (Object.hasOwn(changes, name)) return Reflect.get(changes, name)
      const value: unknown = Reflect.get(cluster, name, cluster)
      return typeof value === 'function' ? value.bind(cluster) : value
    },
  })
  const extension: Extension<Cluster> = {
    name: 'cluster',
    create: () => disguised,
  }
  system.registerExtension(extension, extension.create(system))
}

function later(node: SimulatedNode, ms: number, happen: () => void): void {
  const timer = { deadlineMs: 0, previous: null, next: null, slot: -1, fire: happen }
  node.system.platform.timers.start(timer, ms)
}
