import type { Batch } from '../../record/work/outbox.ts'

/**
 * Bounds the memory of the batches of sends that one node has in flight. Pure. Times are monotonic.
 *
 * A batch may start while its target and the target's type together hold less than is free. So a stalled type takes
 * half of the limit and a stalled entity a third, and sends to others go on. A type with no batch may always start one.
 */
export class DeliveryLimit {
  bytes = 0
  /** How often a batch has had to wait in the store. */
  postponed = 0
  readonly #bytesMax: number
  readonly #types = new Map<string, InFlight>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Returns 0 if the batch may start; call `release` when it has ended. Otherwise returns the pause before its next try. */
  acquire(batch: Batch, now: number): number {
    let type = this.#types.get(batch.type)
    if (type === undefined)
      this.#types.set(
        batch.type,
        (type = { bytes: 0, targets: new Map(), startedAt: new Map(), startsSum: 0 }),
      )
    const held = type.bytes + (type.targets.get(batch.id) ?? 0)
    if (held > 0 && held >= this.#bytesMax - this.bytes) {
      this.postponed++
      // The mean age tells how fast batches end. The oldest may wait for one busy entity among many idle ones.
      const ageMs = now - type.startsSum / type.startedAt.size
      return Math.min(Math.max(ageMs, PAUSE_MS_MIN), PAUSE_MS_MAX)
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

/** The batches for one entity type. */
interface InFlight {
  bytes: number
  /** The bytes by entity id. */
  readonly targets: Map<string, number>
  readonly startedAt: Map<Batch, number>
  startsSum: number
}

/** At least what the batch adds to the waiting calls of its sender and its target. */
function bytesOf({ sends }: Batch): number {
  return sends.reduce((sum, { args }) => sum + args.length, 2 * sends[0].args.length + BATCH_BYTES)
}

/** Includes the two entities that a batch keeps in memory. */
const BATCH_BYTES = 12 * 1_024
const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 120_000
