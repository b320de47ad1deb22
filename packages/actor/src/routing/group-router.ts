import type { ActorRef } from '../refs/actor-ref.ts'
import type { Behavior } from '../api/behavior.ts'
import { Behaviors, type OnSignal } from '../api/behaviors.ts'
import type { Listing, ServiceKey } from '../receptionist/messages.ts'
import { BEFORE_LISTING_MAX, ReceptionistCore } from '../receptionist/receptionist.ts'
import { internal } from '../refs/internal-ref.ts'
import { checkKnownOptions } from '../base/unknown-name.ts'
import { Routees } from './routees.ts'
import { RoutingStrategy } from './routing-strategy.ts'

/** Options for `Routers.group`. */
export interface GroupRouterOptions<in M> {
  /** Selects each message's routee. Default: random. */
  readonly strategy?: RoutingStrategy<M>
  /** Messages for which this is true go to every routee instead of one. Default: none. */
  readonly broadcast?: (message: M) => boolean
  /** Use routees of this node only, as long as there are any. Default false. */
  readonly preferLocalRoutees?: boolean
}

/** Implements `Routers.group`. */
export function groupRouter<M>(key: ServiceKey<M>, options: GroupRouterOptions<M>): Behavior<M> {
  checkKnownOptions(options, { strategy: true, broadcast: true, preferLocalRoutees: true })
  const { strategy = RoutingStrategy.random(), broadcast, preferLocalRoutees = false } = options
  return Behaviors.setup<M | ListingChanged<M>>((context) => {
    const { deadLetters } = context.system
    const receptionist = ReceptionistCore.of(context.system)
    const routees = new Routees(context, strategy, broadcast)
    const stash = context.stash(BEFORE_LISTING_MAX)
    /** The latest unapplied listing. Applying it lazily makes a burst of listings cost one update. */
    let fresh: Listing<M> | undefined
    const listings = context.messageAdapter<Listing<M>>((listing) => new ListingChanged(listing))
    receptionist.subscribe(key, listings)
    const onSignal: OnSignal<M | ListingChanged<M>> = (signal) => {
      // The restarted behavior subscribes with a new adapter.
      if (signal.type === 'PreRestart') receptionist.unsubscribe(key, listings)
      return Behaviors.unhandled
    }

    const routing = Behaviors.receive<M | ListingChanged<M>>((message) => {
      if (message instanceof ListingChanged) {
        fresh = message.listing
        return Behaviors.same
      }
      if (fresh !== undefined) {
        routees.replace(usableRoutees(fresh, preferLocalRoutees), receptionist.nodeAddress)
        fresh = undefined
      }
      if (routees.count > 0) routees.tell(message)
      else deadLetters.drop(message, context.self, 'NoRoutees')
      return Behaviors.same
    }, onSignal)

    return Behaviors.receive((message) => {
      if (message instanceof ListingChanged) {
        fresh = message.listing
        return stash.unstashAll(routing)
      }
      if (stash.isFull) deadLetters.drop(message, context.self, 'StashFull')
      else stash.stash(message)
      return Behaviors.same
    }, onSignal)
  })
}

/** Selects the routees. If none is reachable, uses unreachable ones, which might still receive the message. */
function usableRoutees<M>(listing: Listing<M>, preferLocal: boolean): readonly ActorRef<M>[] {
  const { serviceInstances, allServiceInstances } = listing
  const reachable = serviceInstances.length > 0 ? serviceInstances : allServiceInstances
  if (!preferLocal) return reachable
  const local = reachable.filter((ref) => internal(ref).isLocal)
  return local.length > 0 ? local : reachable
}

/** Wraps a listing in a class, so that no user message can be mistaken for it. */
class ListingChanged<in out M> {
  readonly listing: Listing<M>
  constructor(listing: Listing<M>) {
    this.listing = listing
  }
}
