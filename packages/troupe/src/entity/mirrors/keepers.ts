/**
 * Finds the keepers of a mirror: the members that declare it, and have had its whole map. Each is registered with the
 * receptionist.
 */
import { type ActorRef, Behaviors, Receptionist, ServiceKey } from '@troupe/actor'
import { escapeActorName } from '@troupe/actor/spi'
import type { Cluster, Member } from '@troupe/cluster'

/** Asks whether the member `uid` has joined after the keeper's map was whole. */
interface JoinedLater {
  readonly uid: string
  readonly replyTo: ActorRef<boolean>
}

/** Registers this node as a keeper of the mirror with the key `name`. */
export function becomeKeeper(cluster: Cluster, name: string): void {
  const { system } = cluster
  const earlier = new Set(cluster.state.members.map(({ node }) => node.uid))
  const behavior = Behaviors.receive<JoinedLater>(({ uid, replyTo }) => {
    replyTo.tell(!earlier.has(uid))
    return Behaviors.same
  })
  const keeper = system.systemActorOf(behavior, actorNameOf(name, cluster.self.uid))
  Receptionist.get(system).register(serviceOf(name), keeper)
}

/** Returns the keepers that are Up, the one that joined last first. */
export async function keepersOf(
  cluster: Cluster,
  name: string,
): Promise<readonly (Member & { readonly ref: ActorRef<JoinedLater> })[]> {
  const listing = await Receptionist.get(cluster.system).find(serviceOf(name), TIMEOUT)
  return cluster.state.members
    .flatMap((member) => {
      const end = `/${actorNameOf(name, member.node.uid)}`
      const ref = listing.allServiceInstances.find(({ path }) => path.endsWith(end))
      return ref !== undefined && member.status === 'Up' ? [{ ...member, ref }] : []
    })
    .toSorted((a, b) => b.upNumber - a.upNumber)
}

/**
 * Returns whether this node's initial sync has brought the whole map. That needs a keeper whose map was whole before it
 * knew this node. What a keeper scans later may still be on its way.
 */
export async function hasWholeMap(cluster: Cluster, name: string): Promise<boolean> {
  const { uid } = cluster.self
  try {
    const oldest = (await keepersOf(cluster, name)).at(-1)
    return (await oldest?.ref.ask<boolean>((replyTo) => ({ uid, replyTo }), TIMEOUT)) === true
  } catch {
    return false
  }
}

function serviceOf(name: string): ServiceKey<JoinedLater> {
  return ServiceKey.create<JoinedLater>(name)
}

function actorNameOf(name: string, uid: string): string {
  return escapeActorName(`${name}-${uid}`.replaceAll('/', '-'))
}

const TIMEOUT = { timeoutMs: 5_000 }
