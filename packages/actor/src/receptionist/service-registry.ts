import type { ActorRef } from '../refs/actor-ref.ts'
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
 * Invariant: `#namesByRef` maps a ref to exactly the names for which it is a service or subscriber.
 */
export class ServiceRegistry {
  readonly #entries = new Map<string, Entry>()
  /** The names that each ref serves or subscribes to, by ref identity. */
  readonly #namesByRef = new Map<unknown, Set<string>>()

  /** Returns false if `ref` was already registered. */
  register(name: string, ref: ActorRef<never>): boolean {
    const entry = this.#ensureEntry(name)
    const { identity } = internal(ref)
    if (entry.localInstances.has(identity)) return false
    entry.localInstances.set(identity, ref)
    entry.invalidateLists()
    this.#indexName(identity, name)
    return true
  }

  /** Returns false if `ref` was not registered. */
  deregister(name: string, ref: ActorRef<never>): boolean {
    const entry = this.#entries.get(name)
    const { identity } = internal(ref)
    if (entry === undefined || !entry.localInstances.delete(identity)) return false
    entry.invalidateLists()
    this.#unindexNameIfUnused(identity, name, entry)
    return true
  }

  /** Returns false if `subscriber` was already subscribed. */
  subscribe(name: string, subscriber: ActorRef<never>): boolean {
    const { identity } = internal(subscriber)
    const { subscribers } = this.#ensureEntry(name)
    this.#indexName(identity, name)
    return subscribers.size < subscribers.set(identity, subscriber).size
  }

  unsubscribe(name: string, subscriber: ActorRef<never>): void {
    const entry = this.#entries.get(name)
    const { identity } = internal(subscriber)
    if (entry?.subscribers.delete(identity) === true)
      this.#unindexNameIfUnused(identity, name, entry)
  }

  /** Removes a stopped actor, and returns the names under which it was registered. */
  remove(ref: ActorRef<never>): readonly string[] {
    const { identity } = internal(ref)
    const names = [...(this.#namesByRef.get(identity) ?? [])]
    const lost = names.filter((name) => this.deregister(name, ref))
    for (const name of names) this.unsubscribe(name, ref)
    return lost
  }

  /** True while `ref` is a service or a subscriber of something. */
  isUsed(ref: ActorRef<never>): boolean {
    return this.#namesByRef.has(internal(ref).identity)
  }

  /** Replaces the remote instances of `name`, and returns the kind of change. */
  replaceRemote(name: string, instances: readonly RemoteInstance[]): Change {
    const entry = this.#ensureEntry(name)
    const before = new Map(entry.remoteInstances.map((each) => [internal(each.ref).identity, each]))
    const after = new Map(instances.map((each) => [internal(each.ref).identity, each]))
    let change: Change = before.size === after.size ? 'Nothing' : 'Instances'
    for (const [identity, { isReachable }] of after) {
      const known = before.get(identity)
      if (known === undefined) change = 'Instances'
      else if (known.isReachable !== isReachable && change === 'Nothing') change = 'Reachability'
    }
    entry.remoteInstances = [...after.values()]
    entry.invalidateLists()
    this.#deleteIfEmpty(name, entry)
    return change
  }

  /**
   * Builds a listing. `changed` means that instances were added or removed. Listings share their arrays until the next
   * change.
   */
  listing(name: string, changed: boolean): Listing<never> {
    const { reachable, all } = (this.#entries.get(name) ?? EMPTY).instanceLists()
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
    return [...(this.#entries.get(name)?.localInstances.values() ?? [])]
  }

  /** Returns every name that has a service or subscriber. */
  names(): readonly string[] {
    return [...this.#entries.keys()]
  }

  #ensureEntry(name: string): Entry {
    let entry = this.#entries.get(name)
    if (entry === undefined) this.#entries.set(name, (entry = new Entry()))
    return entry
  }

  #indexName(identity: unknown, name: string): void {
    const names = this.#namesByRef.get(identity)
    if (names === undefined) this.#namesByRef.set(identity, new Set<string>().add(name))
    else names.add(name)
  }

  #unindexNameIfUnused(identity: unknown, name: string, entry: Entry): void {
    if (entry.localInstances.has(identity) || entry.subscribers.has(identity)) return
    const names = this.#namesByRef.get(identity)
    // Emptying a Set would make V8 rehash it.
    if (names?.size === 1) this.#namesByRef.delete(identity)
    else names?.delete(name)
    this.#deleteIfEmpty(name, entry)
  }

  #deleteIfEmpty(name: string, { localInstances, remoteInstances, subscribers }: Entry): void {
    if (localInstances.size + remoteInstances.length + subscribers.size === 0)
      this.#entries.delete(name)
  }
}

/** The instances and subscribers of one key. */
class Entry {
  readonly localInstances = new Map<unknown, ActorRef<never>>()
  readonly subscribers = new Map<unknown, ActorRef<never>>()
  #remoteInstances: readonly RemoteInstance[] = []
  #remoteLists: Lists = NO_LISTS
  #cachedLists: Lists | undefined

  instanceLists(): Lists {
    if (this.#cachedLists !== undefined) return this.#cachedLists
    const local = [...this.localInstances.values()]
    // Unlike a spread of two arrays, `concat` copies them as blocks.
    return (this.#cachedLists = {
      reachable: local.concat(this.#remoteLists.reachable),
      all: local.concat(this.#remoteLists.all),
    })
  }

  get remoteInstances(): readonly RemoteInstance[] {
    return this.#remoteInstances
  }

  set remoteInstances(instances: readonly RemoteInstance[]) {
    this.#remoteInstances = instances
    this.#remoteLists = {
      reachable: instances.filter(({ isReachable }) => isReachable).map(({ ref }) => ref),
      all: instances.map(({ ref }) => ref),
    }
  }

  invalidateLists(): void {
    this.#cachedLists = undefined
  }
}

interface Lists {
  readonly reachable: readonly ActorRef<never>[]
  readonly all: readonly ActorRef<never>[]
}

const NO_LISTS: Lists = { reachable: [], all: [] }
const EMPTY = new Entry()
