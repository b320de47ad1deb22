import {
  type ActorRef,
  type ActorSystem,
  Behaviors,
  type Listing,
  Receptionist,
  ServiceKey,
} from '@troupe/actor'
import { escapeActorName } from '@troupe/actor/spi'
import type { PersistenceStore } from './store.ts'

/**
 * Detects nodes that keep one entity type in separate stores, where a rebalanced entity would restart empty.
 *
 * For each type that it loads with an epoch, up to `TYPES_MAX`, a node registers an actor named after its store's
 * identity with the receptionist. A node that finds only other stores registered refuses to load the type. Nodes that
 * registered at the same time log an error.
 */
export class StoreSharing {
  readonly #system: ActorSystem
  readonly #store: PersistenceStore
  readonly #timeoutMs: number
  readonly #checks = new Map<string, Promise<void>>()
  readonly #logged = new Set<string>()
  #marker: ActorRef<Listing<never>> | undefined

  constructor(system: ActorSystem, store: PersistenceStore, timeoutMs: number) {
    this.#system = system
    this.#store = store
    this.#timeoutMs = timeoutMs
  }

  /**
   * Registers this store for the type of `id`, its part before `|`. Rejects if only other stores are registered for a
   * nonempty type.
   */
  check(id: string): Promise<void> | undefined {
    const type = id.slice(0, Math.max(0, id.indexOf('|')))
    if (!this.#checks.has(type) && this.#checks.size < TYPES_MAX) {
      const checking = this.#register(type)
      this.#checks.set(type, checking)
      checking.catch(() => this.#checks.delete(type))
    }
    return this.#checks.get(type)
  }

  async #register(type: string): Promise<void> {
    const receptionist = Receptionist.get(this.#system)
    const key = ServiceKey.create<never>(KEY_PREFIX + type)
    const listing = await receptionist.find(key, { timeoutMs: this.#timeoutMs })
    const others = this.#reportOthers(listing)
    // Ids without a type may belong to unrelated entities on nodes with different roles.
    if (type !== '' && others > 0 && others === listing.allServiceInstances.length) {
      throw new Error(
        `other nodes keep entities of type ${type} in a different store, so this node would start them empty; give all nodes one store`,
      )
    }
    this.#marker ??= this.#system.systemActorOf(
      Behaviors.receive<Listing<never>>((changed) => {
        this.#reportOthers(changed)
        return Behaviors.same
      }),
      this.#name,
    )
    receptionist.register(key, this.#marker)
    receptionist.subscribe(key, this.#marker)
  }

  /** Logs and counts the nodes that use another store. */
  #reportOthers({ key, allServiceInstances }: Listing<never>): number {
    const others = allServiceInstances
      .map(({ path }) => path)
      .filter((path) => !path.endsWith(`/${this.#name}`))
    const type = key.name.slice(KEY_PREFIX.length)
    if (others.length === 0) this.#logged.delete(type)
    else if (!this.#logged.has(type)) {
      this.#logged.add(type)
      const { name: store, place } = this.#store
      this.#system.log.error(
        { store, place, type, others },
        'nodes use different stores; rebalanced entities cannot find their state. Give all nodes one store',
      )
    }
    return others.length
  }

  get #name(): string {
    return escapeActorName(`persistence-store-${this.#store.identity}`)
  }
}

const KEY_PREFIX = 'troupe-persistence-'
/** Bounds the registrations when ids start with something other than a type. */
const TYPES_MAX = 64
