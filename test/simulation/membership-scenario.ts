import { Behaviors } from '@troupe/actor'
import { type ClusterEvent, type ClusterSettings, localClusterSettings } from '@troupe/cluster'
import type { SimulatedNode } from '@troupe/testkit/cluster'
import type { SimulationBody } from '@troupe/testkit/simulation'
import { simulation } from '../kits/simulation.ts'
import { MembershipHistory } from './membership-history.ts'

/**
 * The scenarios of Akka's and Pekko's multi-node specs of membership, of one data centre, each under the
 * name it has there, with the checks of `MembershipHistory` on every node besides.
 */
export function scenario(
  name: string,
  nodes: number,
  body: SimulationBody,
  more: Partial<ClusterSettings> = {},
): void {
  const settings = { ...localClusterSettings(), ...more }
  const options = { nodes, settings, arbiter: false, seeds: 2, startWithin: '1s' } as const
  simulation(name, options, async (world) => {
    const history = new MembershipHistory()
    await world.onStart(history.start)
    await body(world)
    history.check()
  })
}

/** `a:Up b:Leaving`: the members in the eyes of a node. */
export const statuses = ({ cluster }: SimulatedNode): string =>
  cluster.state.members.map(({ node, status }) => `${node.address[0]}:${status}`).join(' ')

/** Whether all of `nodes` see that. */
export const sees = (nodes: readonly SimulatedNode[], view: string) => (): boolean =>
  nodes.every((node) => statuses(node) === view)

/** The name of the leader in the eyes of a node. */
export const leaderOf = ({ cluster }: SimulatedNode): string | undefined =>
  cluster.state.leader?.address.slice(0, 1)

/** Who becomes what in the eyes of `node`, from now on. */
export function heardOn(
  node: SimulatedNode,
  initial: 'snapshot' | 'events' = 'snapshot',
): string[] {
  const heard: string[] = []
  const subscriber = node.system.systemActorOf<ClusterEvent>(
    Behaviors.receive((event) => {
      heard.push('member' in event ? `${event.type} ${event.member.node.address[0]}` : event.type)
      return Behaviors.same
    }),
    `heard-${initial}`,
  )
  node.cluster.subscribe(subscriber, { initial })
  return heard
}
