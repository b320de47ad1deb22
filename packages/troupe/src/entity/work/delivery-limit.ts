import type { Batch } from '../../record/work/outbox.ts'

/**
 * Bounds the memory of one node's in-flight batches of sends. Pure. Times are monotonic.
 *
 * For a new batch, `acquire` adds two amounts: the bytes in flight to the target entity, and those in flight to all
 * entities of its type. The batch may start if the sum is zero, or less than the unused part of the limit. So a stalled
 * type can take about half the limit, and a stalled entity about a third.
 */
export class DeliveryLimit {
  bytes = 0
  postponed = 0
  readonly #bytesMax: number
  readonly #types = new Map<string, InFlight>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Returns 0 if the batch may start; call `release` afterward. Otherwise returns the retry delay in ms. */
  acquire(batch: Batch, now: number): number {
    let type = this.#types.get(batch.type)
    if (type === undefined)
      this.#types.set(
        batch.type,
        (type = {
          bytes: 0,
          targets: new Map(),
          startedAt: new Map(),
          startsSum: 0,
          bookedUntil: 0,
        }),
      )
    const held = type.bytes + (type.targets.get(batch.id) ?? 0)
    if (held > 0 && held >= this.#bytesMax - this.bytes) {
      this.postponed++
      // Use the mean age of the type's in-flight batches as the delay, because the oldest batch may be an outlier.
      const ageMs = now - type.startsSum / type.startedAt.size
      type.bookedUntil = Math.max(type.bookedUntil, now) + RETRY_GAP_MS
      return Math.min(Math.max(ageMs, type.bookedUntil - now, PAUSE_MS_MIN), PAUSE_MS_MAX)
    }
    type.startedAt.set(batch, Math.floor(now))
    type.startsSum += Math.floor(now)
    this.#count(type, batch.id, bytesOf(batch))
    return 0
  }

  release(batch: Batch): void {
    const type = this.#types.get(batch.type) as InFlight
    type.startsSum -= type.startedAt.get(batch) as number
    type.startedAt.delete(batch)
    this.#count(type, batch.id, -bytesOf(batch))
  }

  #count(type: InFlight, id: string, bytes: number): void {
    this.bytes += bytes
    type.bytes += bytes
    const held = (type.targets.get(id) ?? 0) + bytes
    if (held === 0) type.targets.delete(id)
    else type.targets.set(id, held)
  }
}

interface InFlight {
  bytes: number
  /** The bytes in flight, by entity id. */
  readonly targets: Map<string, number>
  readonly startedAt: Map<Batch, number>
  startsSum: number
  /** The time by which all postponed batches can be retried, `RETRY_GAP_MS` apart. */
  bookedUntil: number
}

/** Returns an upper bound of what the batch adds to the waiting calls of its sender and its target. */
function bytesOf({ sends }: Batch): number {
  return sends.reduce((sum, { args }) => sum + args.length, 2 * sends[0].args.length + BATCH_BYTES)
}

/**
 * The memory that a batch needs besides its arguments. It includes the sending and receiving entities, which stay
 * loaded.
 */
const BATCH_BYTES = 12 * 1_024
/**
 * The least mean time between retries of one type's postponed batches, which is about the CPU time of a delivery. Each
 * postponement costs a write, so a large backlog that retried faster would leave no time for deliveries.
 */
const RETRY_GAP_MS = 0.25
const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 120_000
