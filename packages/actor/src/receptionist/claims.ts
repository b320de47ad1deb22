import type { ActorRef } from '../refs/actor-ref.ts'
import type { ActorSystem } from '../api/actor-system.ts'
import { Behaviors } from '../api/behaviors.ts'
import { type Claim, SubscriptionClaims } from './subscription-claims.ts'
import { type Listing, ReceptionistCommand, ServiceKey } from './messages.ts'

/**
 * Announces that the sharded actor `subscriber` has subscribed to `subject` on this node or, without `end`, has
 * unsubscribed. Other nodes then drop their copy of the subscription. `end` is called, outside the publisher's turn,
 * when another node makes a later claim.
 */
export type Claimer = (subject: string, subscriber: ActorRef<never>, end?: () => void) => void

type Claims = { readonly type: 'Claims'; readonly node: string; readonly claims: readonly Claim[] }

const CLAIMERS = ServiceKey.create<Claims>('troupe/claims')
const CLAIMS_PER_MESSAGE = 100

/** Starts the actor that exchanges claims with the other nodes that have made any. */
export function startClaimExchange(
  system: ActorSystem,
  receptionist: ActorRef<ReceptionistCommand>,
): Claimer {
  const table = new SubscriptionClaims(system.uid)
  const unsent: Claim[] = []
  /** The other nodes' claim actors. Undefined until the first listing. */
  let peers: readonly ActorRef<Claims>[] | undefined
  const send = (to: readonly ActorRef<Claims>[], all: readonly Claim[]): void => {
    for (let i = 0; i < all.length; i += CLAIMS_PER_MESSAGE) {
      const claims = all.slice(i, i + CLAIMS_PER_MESSAGE)
      for (const peer of to) peer.tell({ type: 'Claims', node: system.uid, claims })
    }
  }
  const behavior = Behaviors.receive<Claims | Listing<Claims> | { readonly type: 'Send' }>(
    (message, { self }) => {
      if (message.type === 'Claims')
        for (const claim of message.claims) table.onRemoteClaim(message.node, claim)
      else if (message.type === 'Listing') {
        const before = peers ?? []
        peers = message.serviceInstances.filter((each) => !each.equals(self))
        // A node that is new, or was unreachable, has missed the earlier claims.
        send(
          peers.filter((each) => !before.some((known) => known.equals(each))),
          table.ownClaims,
        )
      }
      if (peers !== undefined) send(peers, unsent.splice(0))
      return Behaviors.same
    },
  )
  // The `troupe-` prefix hides this actor from tests and tools, and no `actor()` can use it.
  const actor = system.systemActorOf(behavior, 'troupe-subscription-claims')
  receptionist.tell(ReceptionistCommand.register(CLAIMERS, actor))
  receptionist.tell(ReceptionistCommand.subscribe(CLAIMERS, actor))
  return (subject, { path }, end) => {
    const claim = table.claim(`${subject}\n${path}`, system.platform.clock.wallMs(), end)
    if (unsent.push(claim) === 1) actor.tell({ type: 'Send' })
  }
}
