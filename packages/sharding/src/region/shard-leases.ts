import type { ActorContext } from '@troupe/actor'
import { InstanceLease, type LeaseAnswered } from '@troupe/cluster/spi'
import type { Environment } from '../environment.ts'
import type { ShardId } from '../shard-id.ts'

/**
 * Manages the leases of this node's shards: acquires them with retries, monitors them while entities run, and releases
 * them afterwards.
 *
 * After `SILENT_MS` without a reply, the lease store counts as unreachable until it replies again. Shards waiting for a
 * lease are then given up, since other nodes may reach the store.
 */
export class ShardLeases {
  readonly #context: ActorContext<LeaseAnswered>
  readonly #env: Environment
  /** Called when a shard has its lease, so that its entities may start. */
  readonly #onAcquired: (shard: ShardId) => void
  /** Called when the lease store stops or resumes responding. It is initially assumed to respond. */
  readonly #onStoreReachable: (isReached: boolean) => void
  /**
   * The leases of all shards ever hosted here, kept because a lease's last request determines when the next may start.
   */
  readonly #leases = new Map<ShardId, InstanceLease>()
  /** The lease state of each currently hosted shard. */
  readonly #states = new Map<ShardId, 'Asked' | 'Refused' | 'Held'>()
  #hasWarnedOfWait = false
  /** When the first unanswered request since the lease store's last reply was sent. */
  #storeSilentSince: number | undefined
  /** The shard whose lease is requested periodically, to detect when an unresponsive lease store recovers. */
  #storeProbe: { readonly shard: ShardId; isAsked: boolean } | undefined

  constructor(
    context: ActorContext<LeaseAnswered>,
    env: Environment,
    acquired: (shard: ShardId) => void,
    reached: (isReached: boolean) => void,
  ) {
    this.#context = context
    this.#env = env
    this.#onAcquired = acquired
    this.#onStoreReachable = reached
  }

  acquire(shard: ShardId): void {
    this.#states.set(shard, 'Asked')
    // This request replaces any pending probe of the same lease.
    if (this.#storeProbe?.shard === shard) this.#storeProbe.isAsked = false
    this.#requestLease(shard, (isOurs) => {
      this.#states.set(shard, isOurs ? 'Held' : 'Refused')
      if (isOurs) this.#onAcquired(shard)
    })
  }

  #requestLease(shard: ShardId, then: (isOurs: boolean) => void): void {
    const askedAt = this.#now()
    this.#leaseOf(shard)?.acquire((isOurs, hasAnswered) => {
      if (hasAnswered) this.#onStoreReplied()
      else this.#storeSilentSince ??= askedAt
      then(isOurs)
    })
  }

  #onStoreReplied(): void {
    this.#storeSilentSince = undefined
    if (this.#storeProbe === undefined) return
    this.#storeProbe = undefined
    this.#context.log.info({ entityType: this.#env.type.name }, 'lease store is responding again')
    this.#onStoreReachable(true)
  }

  #leaseOf(shard: ShardId): InstanceLease | undefined {
    const known = this.#leases.get(shard)
    const lease = this.#env.leases?.[shard]
    if (known !== undefined || lease === undefined) return known
    const created = new InstanceLease(lease, this.#context, `lease ${shard}`)
    this.#leases.set(shard, created)
    return created
  }

  release(shard: ShardId): void {
    this.#states.delete(shard)
    this.#leases.get(shard)?.release()
  }

  /** Releases all leases at shutdown, so that the next owners need not wait for their expiry. */
  releaseAll(): void {
    for (const shard of this.#leases.keys()) this.release(shard)
  }

  /** Retries refused leases. Returns the shards whose lease is lost or unobtainable. */
  tick(): readonly ShardId[] {
    const lost = this.#findLostLeases()
    const refused = this.#shardsIn('Refused')
    const waiting = [...refused, ...this.#shardsIn('Asked')]
    if (waiting.length === 0 && this.#storeProbe === undefined) this.#storeSilentSince = undefined
    const silentSince = this.#storeSilentSince ?? Infinity
    if (this.#now() - silentSince >= SILENT_MS) {
      this.#onStoreUnresponsive(waiting)
      return [...lost, ...waiting]
    }
    this.#retryRefused(refused, waiting.length > 0)
    return lost
  }

  #retryRefused(refused: readonly ShardId[], isWaiting: boolean): void {
    if (refused.length > 0 && !this.#hasWarnedOfWait) {
      this.#context.log.warn(
        { entityType: this.#env.type.name, shards: refused },
        'shards are waiting for their leases; their messages are buffered. If this persists, check the lease store',
      )
      this.#hasWarnedOfWait = true
    }
    if (!isWaiting) this.#hasWarnedOfWait = false
    for (const shard of refused) this.acquire(shard)
  }

  /**
   * Reports the lease store as unresponsive, and on later calls probes it. `waiting` lists the shards without a lease.
   */
  #onStoreUnresponsive(waiting: readonly ShardId[]): void {
    const probe = this.#storeProbe
    const [first] = waiting
    if (probe === undefined) {
      if (first === undefined) return
      this.#context.log.warn({ entityType: this.#env.type.name, shards: waiting }, SILENT)
      this.#storeProbe = { shard: first, isAsked: false }
      this.#onStoreReachable(false)
      return
    }
    if (probe.isAsked || this.#states.has(probe.shard)) return
    probe.isAsked = true
    this.#requestLease(probe.shard, (isOurs) => {
      probe.isAsked = false
      if (isOurs) this.#leases.get(probe.shard)?.release()
    })
  }

  #findLostLeases(): readonly ShardId[] {
    const lost = this.#shardsIn('Held').filter((shard) => this.#leases.get(shard)?.isHeld !== true)
    if (lost.length > 0) {
      const phrase = 'shard leases lost; stopping their entities. Check the lease store'
      this.#context.log.error({ entityType: this.#env.type.name, shards: lost }, phrase)
    }
    return lost
  }

  #shardsIn(state: 'Asked' | 'Refused' | 'Held'): readonly ShardId[] {
    return [...this.#states].filter(([, each]) => each === state).map(([shard]) => shard)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** How long the lease store may be unresponsive before waiting shards are reallocated. */
const SILENT_MS = 5_000
const SILENT = 'lease store not responding; reallocating shards that are waiting for a lease'
