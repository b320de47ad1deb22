import { BUCKETS, LatencyHistogram } from '../../latency-histogram.ts'
import { REASONS } from '../serve-path.ts'
import { shared } from '../table/shared-memory.ts'

const TOTALS = ['requests', 'served', 'ads', 'impressions', 'clicks', 'lostClicks'] as const
const STATUSES = [400, 403, 405, 409, 414] as const
const REFUSALS = ['forged', 'expired', 'replayed'] as const
const NAMES = [...TOTALS, ...REASONS, ...STATUSES, ...REFUSALS]
const POSITIONS = new Map(NAMES.map((name, i) => [name, i]))

export type CounterName = (typeof NAMES)[number]

/**
 * One thread's serving counters. They are in shared memory, so that the main thread can read them even after the
 * serving thread exits.
 */
export class ServeCounters {
  readonly memory: Float64Array
  readonly decisionMs: LatencyHistogram
  /** The time from parsing an ad request to writing its response. */
  readonly handlingMs: LatencyHistogram

  constructor(memory: Float64Array = shared(Float64Array, NAMES.length + 2 * BUCKETS)) {
    this.memory = memory
    this.decisionMs = new LatencyHistogram(memory.subarray(NAMES.length, -BUCKETS))
    this.handlingMs = new LatencyHistogram(memory.subarray(-BUCKETS))
  }

  get(name: CounterName): number {
    return this.memory[POSITIONS.get(name) as number] as number
  }

  add(name: CounterName, count: number = 1): void {
    const position = POSITIONS.get(name) as number
    this.memory[position] = (this.memory[position] as number) + count
  }

  plus(other: ServeCounters): ServeCounters {
    return new ServeCounters(this.memory.map((count, i) => count + (other.memory[i] as number)))
  }

  counts(): Record<'requests' | 'served' | 'ads' | 'impressions' | 'clicks', number> &
    Record<'noContent' | 'httpErrors' | 'beaconsRefused', Record<string, number>> {
    const counted = (names: readonly CounterName[]): Record<string, number> =>
      Object.fromEntries(names.map((name) => [name, this.get(name)]).filter(([, count]) => count))
    return {
      requests: this.get('requests'),
      served: this.get('served'),
      ads: this.get('ads'),
      impressions: this.get('impressions'),
      clicks: this.get('clicks'),
      noContent: counted(REASONS),
      httpErrors: counted(STATUSES),
      beaconsRefused: counted(REFUSALS),
    }
  }
}
