import type { ActorRef } from '../refs/actor-ref.ts'
import type { ActorContext } from '../api/actor-context.ts'
import type { ActorCell } from '../runtime/cell/actor-cell.ts'
import type { Attempts } from '../runtime/ask/attempts.ts'
import {
  compareRoutees,
  ConsistentHashingLogic,
  RandomLogic,
  RoundRobinLogic,
  type Routee,
  type RoutingLogic,
} from './routing-logic.ts'
import type { RoutingStrategy } from './routing-strategy.ts'

/** Holds one router's routees, and forwards messages to them. */
export class Routees<in out M> {
  readonly #logic: RoutingLogic<M>
  readonly #attempts: Attempts
  readonly #isBroadcast: ((message: M) => boolean) | undefined
  /** The routees, sorted by `compareRoutees` and parallel to `#addresses`. */
  #refs: readonly ActorRef<M>[] = []
  #addresses: readonly Routee[] = []

  constructor(
    context: ActorContext<never>,
    strategy: RoutingStrategy<M>,
    broadcast: ((message: M) => boolean) | undefined,
  ) {
    const { path } = context.self
    // Fork the generator, so that simulated choices depend only on the seed and this router.
    this.#logic = strategy.create(() => context.system.platform.random.fork(`router ${path}`))
    this.#isBroadcast = broadcast
    this.#attempts = (context.self as ActorCell).dispatcher.attempts
    this.#attempts.forwardingActors.add(context.self)
  }

  /** False for the app's own strategy, whose state is unknown after a throw. */
  get hasBuiltInStrategy(): boolean {
    const builtIn = [RoundRobinLogic, RandomLogic, ConsistentHashingLogic]
    return builtIn.some((each) => this.#logic instanceof each)
  }

  get count(): number {
    return this.#refs.length
  }

  /** Replaces the routees. `nodeAddress` is this node's cluster address, or empty without a cluster. */
  replace(refs: readonly ActorRef<M>[], nodeAddress: string): void {
    const routees = refs.map((ref) => ({ ref, ...splitRouteePath(ref.path, nodeAddress) }))
    routees.sort(compareRoutees)
    this.#refs = routees.map(({ ref }) => ref)
    this.#addresses = routees
    this.#updateLogic()
  }

  remove(ref: ActorRef<never>): void {
    const place = this.#refs.findIndex((each) => each.equals(ref))
    this.#refs = this.#refs.filter((_, index) => index !== place)
    this.#addresses = this.#addresses.filter((_, index) => index !== place)
    this.#updateLogic()
  }

  #updateLogic(): void {
    if (this.#addresses.length > 0) this.#logic.update(this.#addresses)
  }

  /** Forwards `message` to one routee, or broadcasts it. There must be a routee. */
  tell(message: M): void {
    const refs = this.#refs
    if (this.#isBroadcast !== undefined && this.#isBroadcast(message)) {
      // One routee must not report a request as expired that another has handled.
      this.#attempts.forget(message)
      for (const ref of refs) ref.tell(message)
    } else this.#attempts.tellRoutee(refs[this.#select(message)] as ActorRef<M>, message)
  }

  /**
   * Selects a routee's index. A retry of a request that is still queued does not advance the round robin. Otherwise,
   * with three attempts and three routees, all routees would run every request concurrently.
   */
  #select(message: M): number {
    const others = (this.#attempts.waitingAttemptOf(message)?.waitingRetries?.size ?? 0) - 1
    const logic = this.#logic
    return others > 0 && logic instanceof RoundRobinLogic
      ? logic.peek(others - 1)
      : logic.select(message)
  }
}

/** Splits `troupe://host:port/user/a`, or a local `/user/a`, into address and path. */
function splitRouteePath(path: string, nodeAddress: string): Routee {
  const scheme = path.indexOf('://')
  if (scheme < 0) return { path, address: nodeAddress }
  const slash = path.indexOf('/', scheme + 3)
  return { path: path.slice(slash), address: path.slice(scheme + 3, slash) }
}
