import type { ActorRef } from '../actor-ref.ts'
import { internal } from '../refs/internal-ref.ts'
import type { Listing, ServiceKey } from './messages.ts'

/** A service of another node, as the cluster knows it. */
export interface RemoteInstance {
  readonly ref: ActorRef<never>
  readonly isReachable: boolean
}

/** How a listing has changed: not at all, only in reachability, or in its instances. */
export type Change = 'Nothing' | 'Reachability' | 'Instances'

/**
 * One receptionist's services and subscribers. It holds no duplicates and deletes unused entries, so its size is
 * bounded by the live actors.
 *
 * Invariant: `#names` maps a ref to exactly the names for which it is a service or subscriber.
 */
export class ServiceRegistry {
  readonly #entries = new Map<string, Entry>()
  /** The names that each ref serves or subscribes to, by ref identity. */
  readonly #names = new Map<unknown, Set<string>>()

  /** Returns false if `ref` was already registered. */
  register(name: string, ref: ActorRef<never>): boolean {
    const entry = this.#entry(name)
    const { identity } = internal(ref)
    if (entry.local.has(identity)) return false
    entry.local.set(identity, ref)
    entry.forgetLists()
    this.#use(identity, name)
    return true
  }

  /** Returns false if `ref` was not registered. */
  deregister(name: string, ref: ActorRef<never>): boolean {
    const entry = this.#entries.get(name)
    const { identity } = internal(ref)
    if (entry === undefined || !entry.local.delete(identity)) return false
    entry.forgetLists()
    this.#disuse(identity, name, entry)
    return true
  }

  /** Returns false if `subscriber` was already subscribed. */
  subscribe(name: string, subscriber: ActorRef<never>): boolean {
    const { identity } = internal(subscriber)
    const { subscribers } = this.#entry(name)
    this.#use(identity, name)
    return subscribers.size < subscribers.set(identity, subscriber).size
  }

  unsubscribe(name: string, subscriber: ActorRef<never>): void {
    const entry = this.#entries.get(name)
    const { identity } = internal(subscriber)
    if (entry?.subscribers.delete(identity) === true) this.#disuse(identity, name, entry)
  }

  /** Removes a stopped actor, and returns the names under which it was registered. */
  remove(ref: ActorRef<never>): readonly string[] {
    const { identity } = internal(ref)
    const names = [...(this.#names.get(identity) ?? [])]
    const lost = names.filter((name) => this.deregister(name, ref))
    for (const name of names) this.unsubscribe(name, ref)
    return lost
  }

  /** True while `ref` is a service or a subscriber of something. */
  isUsed(ref: ActorRef<never>): boolean {
    return this.#names.has(internal(ref).identity)
  }

  /** Replaces the remote instances of `name`, and returns the kind of change. */
  replaceRemote(name: string, instances: readonly RemoteInstance[]): Change {
    const entry = this.#entry(name)
    const before = new Map(entry.remote.map((each) => [internal(each.ref).identity, each]))
    const after = new Map(instances.map((each) => [internal(each.ref).identity, each]))
    let change: Change = before.size === after.size ? 'Nothing' : 'Instances'
    for (const [identity, { isReachable }] of after) {
      const known = before.get(identity)
      if (known === undefined) change = 'Instances'
      else if (known.isReachable !== isReachable && change === 'Nothing') change = 'Reachability'
    }
    entry.remote = [...after.values()]
    entry.forgetLists()
    this.#forgetIfEmpty(name, entry)
    return change
  }

  /**
   * Builds a listing. `changed` means that instances were added or removed. Listings share their arrays until the next
   * change.
   */
  listing(name: string, changed: boolean): Listing<never> {
    const { reachable, all } = (this.#entries.get(name) ?? EMPTY).lists()
    return {
      type: 'Listing',
      key: { name } as ServiceKey<never>,
      serviceInstances: reachable,
      allServiceInstances: all,
      servicesWereAddedOrRemoved: changed,
    }
  }

  subscribers(name: string): Iterable<ActorRef<never>> {
    return this.#entries.get(name)?.subscribers.values() ?? []
  }

  localInstances(name: string): readonly ActorRef<never>[] {
    return [...(this.#entries.get(name)?.local.values() ?? [])]
  }

  /** Returns every name that has a service or subscriber. */
  names(): readonly string[] {
    return [...this.#entries.keys()]
  }

  #entry(name: string): Entry {
    let entry = this.#entries.get(name)
    if (entry === undefined) this.#entries.set(name, (entry = new Entry()))
    return entry
  }

  #use(identity: unknown, name: string): void {
    const names = this.#names.get(identity)
    if (names === undefined) this.#names.set(identity, new Set([name]))
    else names.add(name)
  }

  #disuse(identity: unknown, name: string, entry: Entry): void {
    if (entry.local.has(identity) || entry.subscribers.has(identity)) return
    const names = this.#names.get(identity)
    names?.delete(name)
    if (names?.size === 0) this.#names.delete(identity)
    this.#forgetIfEmpty(name, entry)
  }

  #forgetIfEmpty(name: string, { local, remote, subscribers }: Entry): void {
    if (local.size + remote.length + subscribers.size === 0) this.#entries.delete(name)
  }
}

/** The instances and subscribers of one key. */
class Entry {
  readonly local = new Map<unknown, ActorRef<never>>()
  readonly subscribers = new Map<unknown, ActorRef<never>>()
  remote: readonly RemoteInstance[] = []
  #lists: Lists | undefined

  lists(): Lists {
    if (this.#lists !== undefined) return this.#lists
    const local = [...this.local.values()]
    const reachable = this.remote.filter(({ isReachable }) => isReachable)
    return (this.#lists = {
      reachable: [...local, ...reachable.map(({ ref }) => ref)],
      all: [...local, ...this.remote.map(({ ref }) => ref)],
    })
  }

  forgetLists(): void {
    this.#lists = undefined
  }
}

interface Lists {
  readonly reachable: readonly ActorRef<never>[]
  readonly all: readonly ActorRef<never>[]
}

const EMPTY = new Entry()
