import type { Row, RowChange, Stored, Write } from '@troupe/persistence'
import type { Call } from './protocol.ts'
import { decodeRecord, encodeRecord, type EntityRecord, type KeyRange } from './record.ts'

export const START = 1_700_000_000_000
export const MINUTE = 60_000
export const HOUR: number = 60 * MINUTE

/** What a store holds for one entity. */
export class FakeStore {
  record: EntityRecord = {}
  revision = 0
  events: Stored[] = []
  readonly rows: Map<string, Uint8Array> = new Map()

  /** The record as a new owner reads it. */
  load(): EntityRecord {
    return decodeRecord(encodeRecord(this.record, 1), 'test')
  }

  range({ from, to }: KeyRange): Row[] {
    const keys = [...this.rows.keys()].filter((key) => key >= from && key < to).sort()
    return keys.map((key) => ({ key, bytes: this.rows.get(key) as Uint8Array }))
  }

  apply(write: EntityRecord & Partial<Pick<Write, 'events' | 'forgetUpTo' | 'rows'>>): void {
    const { events = [], forgetUpTo = 0, rows = [], ...record } = write
    this.record = record
    this.events = this.events.filter(({ revision }) => revision > forgetUpTo)
    for (const event of events) this.events.push({ ...event, revision: ++this.revision })
    if (events.length === 0) this.revision++
    for (const change of rows) this.#change(change)
  }

  #change(change: RowChange): void {
    if (change.type === 'Put') this.rows.set(change.key, change.bytes)
    else if (change.type === 'Delete') this.rows.delete(change.key)
    else for (const { key } of this.range(change)) this.rows.delete(key)
  }
}

/** A seeded generator (mulberry32). */
export class Dice {
  #state: number

  constructor(seed: number) {
    this.#state = seed
  }

  below(limit: number): number {
    let x = (this.#state = (this.#state + 0x6d2b79f5) | 0)
    x = Math.imul(x ^ (x >>> 15), x | 1)
    x ^= x + Math.imul(x ^ (x >>> 7), x | 61)
    return ((x ^ (x >>> 14)) >>> 0) % limit
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T
  }

  /** Runs one of the steps, chosen by weight. */
  run(...steps: readonly (readonly [weight: number, step: () => unknown])[]): void {
    let left = this.below(steps.reduce((sum, [weight]) => sum + weight, 0))
    steps.find(([weight]) => (left -= weight) < 0)?.[1]()
  }
}

export function forSeeds(count: number, run: (dice: Dice) => void): void {
  for (let seed = 1; seed <= count; seed++) {
    try {
      run(new Dice(seed))
    } catch (cause) {
      throw new Error(`with seed ${seed}: ${(cause as Error).message}`, { cause })
    }
  }
}

export function callOf(fields: Partial<Call> = {}): Call {
  return {
    type: 'Call',
    method: 'pay',
    args: '[]',
    caller: 'a',
    sequence: 1,
    floor: 1,
    isRetry: false,
    deadline: START + MINUTE,
    key: undefined,
    chain: undefined,
    replyTo: {} as Call['replyTo'],
    ...fields,
  }
}
