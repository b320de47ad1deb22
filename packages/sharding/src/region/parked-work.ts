import type { ActorContext } from '@troupe/actor'
import { estimateBytes } from '@troupe/actor/spi'
import type { Envelope } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'
import { CarriedTimer } from './carried-timer.ts'
import type { RestartBackoff } from './restart-backoff.ts'

/** Tells the region to start an entity whose parked messages or timers are due. */
export interface Wake {
  readonly type: 'Wake'
  readonly shard: ShardId
  readonly entityId: string
}

/**
 * The unhandled messages and pending timers of entities that are not running. The next incarnation gets them
 * before anything else, on this node or on the shard's next owner.
 */
export class ParkedWork {
  size = 0
  /** The estimated memory of all parked work. */
  bytes = 0
  readonly #context: ActorContext<Wake>
  readonly #byShard = new Map<
    ShardId,
    Map<string, { work: Envelope[]; bytes: number; dueAt: number }>
  >()
  /** The failure history of entities awaiting a restart, by id. */
  readonly backoffs: Map<string, RestartBackoff> = new Map()
  /** If set, selects the messages still delivered on this node. The rest move with their shard. */
  #deliveryFilter: ((message: unknown) => boolean) | undefined

  constructor(context: ActorContext<Wake>) {
    this.#context = context
  }

  /**
   * Parks a message or timer. Schedules a `Wake` at a timer's due time or after a finite `restMs`, unless an earlier
   * one is scheduled or `setDeliveryFilter` excludes the message.
   */
  add(envelope: Envelope, restMs: number): void {
    const { shard, entityId, message } = envelope
    const { timers, system } = this.#context
    let entities = this.#byShard.get(shard)
    if (entities === undefined) this.#byShard.set(shard, (entities = new Map()))
    const parked = entities.get(entityId) ?? { work: [], bytes: 0, dueAt: Infinity }
    entities.set(entityId, parked)
    parked.work.push(envelope)
    this.size++
    const bytes = estimateEnvelopeBytes(envelope)
    parked.bytes += bytes
    this.bytes += bytes
    if (this.#deliveryFilter?.(message) === false) return
    const delayMs =
      message instanceof CarriedTimer ? Math.min(message.remainingMs, YEAR_MS) : restMs
    const dueAt = system.platform.clock.monotonicMs() + delayMs
    if (dueAt >= parked.dueAt) return
    parked.dueAt = dueAt
    timers.startSingleTimer(`wake ${entityId}`, { type: 'Wake', shard, entityId }, delayMs)
  }

  has(shard: ShardId): boolean {
    return (this.#byShard.get(shard)?.size ?? 0) > 0
  }

  setDeliveryFilter(isDue: (message: unknown) => boolean): void {
    this.#deliveryFilter = isDue
  }

  /** Returns the entities of `shard` for which a `Wake` was scheduled and `take` would return work. */
  dueEntitiesIn(shard: ShardId): readonly string[] {
    return [...(this.#byShard.get(shard) ?? [])].flatMap(([id, { dueAt }]) =>
      dueAt < Infinity && this.hasDueWork(shard, id) ? id : [],
    )
  }

  /** Whether `take` has work for the entity. */
  hasDueWork(shard: ShardId, entityId: string): boolean {
    const work = this.#byShard.get(shard)?.get(entityId)?.work ?? []
    return work.some(({ message }) => this.#deliveryFilter?.(message) !== false)
  }

  /** Removes and returns the work for an incarnation starting on this node. */
  take(shard: ShardId, entityId: string): readonly Envelope[] {
    const work = this.#takeUnfiltered(shard, entityId)
    const isDue = this.#deliveryFilter
    if (isDue === undefined) return work
    for (const each of work) if (!isDue(each.message)) this.add(each, 0)
    return work.filter(({ message }) => isDue(message))
  }

  #takeUnfiltered(shard: ShardId, entityId: string): readonly Envelope[] {
    const entities = this.#byShard.get(shard)
    const { work = [], bytes = 0 } = entities?.get(entityId) ?? {}
    if (entities?.delete(entityId) === true) this.#context.timers.cancel(`wake ${entityId}`)
    this.size -= work.length
    this.bytes -= bytes
    this.backoffs.delete(entityId)
    return work
  }

  /** Removes and returns the work of one shard, or by default all shards. */
  takeAll(shard?: ShardId): readonly Envelope[] {
    if (shard === undefined) return [...this.#byShard.keys()].flatMap((each) => this.takeAll(each))
    return [...(this.#byShard.get(shard)?.keys() ?? [])].flatMap((id) =>
      this.#takeUnfiltered(shard, id),
    )
  }
}

/** Estimates the memory of a waiting message and its envelope. */
export function estimateEnvelopeBytes({ message }: Envelope): number {
  return ENVELOPE_BYTES + estimateBytes(message)
}

const ENVELOPE_BYTES = 80
/** Keeps a delay sent by a peer within the range of a timer. */
const YEAR_MS = 365 * 86_400_000
