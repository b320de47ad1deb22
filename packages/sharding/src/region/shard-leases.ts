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
  readonly #acquired: (shard: ShardId) => void
  /** Called when the lease store stops or resumes responding. It is initially assumed to respond. */
  readonly #reached: (isReached: boolean) => void
  /**
   * The leases of all shards ever hosted here, kept because a lease's last request determines when the next may start.
   */
  readonly #leases = new Map<ShardId, InstanceLease>()
  /** The lease state of each currently hosted shard. */
  readonly #states = new Map<ShardId, 'Asked' | 'Refused' | 'Held'>()
  #isWaitReported = false
  /** When the first unanswered request since the lease store's last reply was sent. */
  #silentSince: number | undefined
  /** The shard whose lease is requested periodically, to detect when an unresponsive lease store recovers. */
  #probe: { readonly shard: ShardId; isAsked: boolean } | undefined

  constructor(
    context: ActorContext<LeaseAnswered>,
    env: Environment,
    acquired: (shard: ShardId) => void,
    reached: (isReached: boolean) => void,
  ) {
    this.#context = context
    this.#env = env
    this.#acquired = acquired
    this.#reached = reached
  }

  acquire(shard: ShardId): void {
    this.#states.set(shard, 'Asked')
    // This request replaces any pending probe of the same lease.
    if (this.#probe?.shard === shard) this.#probe.isAsked = false
    this.#ask(shard, (isOurs) => {
      this.#states.set(shard, isOurs ? 'Held' : 'Refused')
      if (isOurs) this.#acquired(shard)
    })
  }

  #ask(shard: ShardId, then: (isOurs: boolean) => void): void {
    const askedAt = this.#now()
    this.#leaseOf(shard)?.acquire((isOurs, hasAnswered) => {
      if (hasAnswered) this.#answered()
      else this.#silentSince ??= askedAt
      then(isOurs)
    })
  }

  #answered(): void {
    this.#silentSince = undefined
    if (this.#probe === undefined) return
    this.#probe = undefined
    this.#context.log.info({ entityType: this.#env.type.name }, 'lease store is responding again')
    this.#reached(true)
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
    const lost = this.#lost()
    const refused = this.#shards('Refused')
    const waiting = [...refused, ...this.#shards('Asked')]
    if (waiting.length === 0 && this.#probe === undefined) this.#silentSince = undefined
    const silentSince = this.#silentSince ?? Infinity
    if (this.#now() - silentSince >= SILENT_MS) {
      this.#isSilent(waiting)
      return [...lost, ...waiting]
    }
    this.#askAgain(refused, waiting.length > 0)
    return lost
  }

  #askAgain(refused: readonly ShardId[], isWaiting: boolean): void {
    if (refused.length > 0 && !this.#isWaitReported) {
      this.#context.log.warn(
        { entityType: this.#env.type.name, shards: refused },
        'shards are waiting for their leases; their messages are buffered. If this persists, check the lease store',
      )
      this.#isWaitReported = true
    }
    if (!isWaiting) this.#isWaitReported = false
    for (const shard of refused) this.acquire(shard)
  }

  /**
   * Reports the lease store as unresponsive, and on later calls probes it. `waiting` lists the shards without a lease.
   */
  #isSilent(waiting: readonly ShardId[]): void {
    const probe = this.#probe
    const [first] = waiting
    if (probe === undefined) {
      if (first === undefined) return
      this.#context.log.warn({ entityType: this.#env.type.name, shards: waiting }, SILENT)
      this.#probe = { shard: first, isAsked: false }
      this.#reached(false)
      return
    }
    if (probe.isAsked || this.#states.has(probe.shard)) return
    probe.isAsked = true
    this.#ask(probe.shard, (isOurs) => {
      probe.isAsked = false
      if (isOurs) this.#leases.get(probe.shard)?.release()
    })
  }

  #lost(): readonly ShardId[] {
    const lost = this.#shards('Held').filter((shard) => this.#leases.get(shard)?.isHeld !== true)
    if (lost.length > 0) {
      const phrase = 'shard leases lost; stopping their entities. Check the lease store'
      this.#context.log.error({ entityType: this.#env.type.name, shards: lost }, phrase)
    }
    return lost
  }

  #shards(state: 'Asked' | 'Refused' | 'Held'): readonly ShardId[] {
    return [...this.#states].filter(([, each]) => each === state).map(([shard]) => shard)
  }

  #now(): number {
    return this.#context.system.platform.clock.monotonicMs()
  }
}

/** How long the lease store may be unresponsive before waiting shards are reallocated. */
const SILENT_MS = 5_000
const SILENT = 'lease store not responding; reallocating shards that are waiting for a lease'
