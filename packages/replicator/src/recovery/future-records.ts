import type { Environment } from '../environment.ts'
import { type Pacer, RETRY_MS } from './pacer.ts'

/** A stored record with a timestamp that is over a minute ahead of this node's clock. */
export interface FutureRecord {
  readonly key: string
  /** The node slot that holds the record. Undefined if the store is not shared. */
  readonly slot: string | undefined
  /** The uid of the process that wrote the copy. */
  readonly writer: string
  /** The record's latest timestamp. */
  readonly wallMs: number
  restore(): void
  discard(): void
}

/**
 * Holds the stored records from the future. Either their writer's clock was ahead, or this node's is behind, and the
 * records cannot show which. They may be the only copy of confirmed writes, so by default they wait for the clock.
 */
export class FutureDatedRecords {
  readonly #env: Environment
  readonly #pacer: Pacer
  #records: FutureRecord[] = []
  #waitReason: string | undefined

  constructor(env: Environment, pacer: Pacer) {
    this.#env = env
    this.#pacer = pacer
  }

  /** What `restoreOrDiscard` is waiting for, if anything. */
  get waitReason(): string | undefined {
    return this.#waitReason
  }

  add(record: FutureRecord): void {
    this.#records.push(record)
  }

  clear(): void {
    this.#records = []
  }

  /**
   * Restores each record once the clock has reached it. Discards the rest as soon as `mayDiscard` holds for all of
   * them. One record that must wait keeps the others too, because it suggests that this node's clock is behind.
   */
  async restoreOrDiscard(mayDiscard: (record: FutureRecord) => boolean): Promise<void> {
    for (let round = 0; this.#records.length > 0; round++) {
      await this.#pacer.forEachYielding(this.#records.splice(0), (record) => {
        const stamp = { wallMs: record.wallMs, counter: 0, replica: record.writer }
        if (this.#env.replica.observe(stamp)) record.restore()
        else this.add(record)
      })
      const awaited = this.#records.filter((record) => !mayDiscard(record))
      if (awaited.length === 0) this.#discardAll()
      else {
        const fields = logFieldsOf(awaited)
        this.#waitReason = `${AWAITED} (${JSON.stringify(fields)})`
        if (round % ROUNDS_PER_WARNING === 0) this.#env.log.warn(fields, AWAITED)
        await this.#pacer.pause(RETRY_MS)
      }
    }
    this.#waitReason = undefined
  }

  #discardAll(): void {
    const records = this.#records.splice(0)
    for (const record of records) {
      this.#env.counters.countRefusal('StampTooFarAhead')
      record.discard()
    }
    if (records.length > 0) this.#env.log.warn(logFieldsOf(records), DISCARDED)
  }
}

/** Describes the record that is furthest ahead, and names the first keys of all. */
function logFieldsOf(records: readonly FutureRecord[]): Record<string, unknown> {
  const { slot, wallMs } = records.reduce((a, b) => (b.wallMs > a.wallMs ? b : a))
  const names = [...new Set(records.map(({ key }) => key))]
  const writtenAt = new Date(wallMs).toISOString()
  return { slot, writtenAt, keys: names.length, names: names.slice(0, NAMES_MAX) }
}

const AWAITED =
  'clock skew: stored writes are more than a minute ahead of this clock. The node starts once its clock is corrected, or has reached them'
const DISCARDED =
  'stored writes were discarded, because their timestamps are more than a minute ahead. Check the clocks'
const NAMES_MAX = 20
const ROUNDS_PER_WARNING = 10
