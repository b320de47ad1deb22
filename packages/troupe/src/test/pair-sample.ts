import { KeyedRandom } from '@troupe/testkit/spi'
import type { PlannedFault } from './planned-faults.ts'

/**
 * A weighted sample of fault pairs, in bounded memory. A pair is favored if both faults involve the same actor, or if
 * the second fault hits a message that the first fault caused, such as a retry.
 */
export class PairSample {
  count = 0
  readonly #random: KeyedRandom
  readonly #size: number
  readonly #usual = new Map<string, number>()
  #pairs: { readonly rank: number; readonly pair: readonly PlannedFault[] }[] = []

  /** `singles` are the faults possible in the fault-free run. */
  constructor(seed: number, size: number, singles: readonly PlannedFault[]) {
    this.#random = new KeyedRandom(seed)
    this.#size = size
    for (const each of singles) countIn(this.#usual, each)
  }

  /**
   * Considers pairing `first` with each fault in `later`. `earlier` lists the faults that were possible up to `first`.
   */
  offer(
    first: PlannedFault,
    earlier: readonly PlannedFault[],
    later: readonly PlannedFault[],
  ): void {
    const seen = new Map<string, number>()
    for (const each of earlier) countIn(seen, each)
    for (const second of later) {
      const isCaused = countIn(seen, second) > (this.#usual.get(kindOf(second)) ?? 0)
      const isNear = second.actors.some((name) => name !== undefined && first.actors.includes(name))
      const weight = (isCaused ? 4 : 1) * (isNear ? 4 : 1)
      this.#pairs.push({ rank: this.#random.next() ** (1 / weight), pair: [first, second] })
    }
    this.count += later.length
    if (this.#pairs.length > 2 * this.#size) this.#trim()
  }

  take(): (readonly PlannedFault[])[] {
    this.#trim()
    return this.#pairs.map(({ pair }) => pair)
  }

  #trim(): void {
    this.#pairs = this.#pairs.sort((a, b) => b.rank - a.rank).slice(0, this.#size)
  }
}

function kindOf({ fault, type, actors, node }: PlannedFault): string {
  return JSON.stringify([fault, type, actors, node])
}

function countIn(counts: Map<string, number>, planned: PlannedFault): number {
  const kind = kindOf(planned)
  const count = (counts.get(kind) ?? 0) + 1
  counts.set(kind, count)
  return count
}
