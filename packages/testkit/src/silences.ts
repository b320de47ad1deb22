/** The time that the probes of one test have spent in `expectNoMessage`, for the `within` blocks that are running. */
export class Silences {
  readonly #records = new Set<SilenceRecord>()

  add(fromMs: number, untilMs: number): void {
    for (const record of this.#records) record.spans.push({ fromMs, untilMs })
  }

  /** Collects the silences that end before the result's `stop` is called. */
  record(): SilenceRecord {
    const record: SilenceRecord = new SilenceRecord(() => void this.#records.delete(record))
    this.#records.add(record)
    return record
  }
}

class SilenceRecord {
  readonly spans: { readonly fromMs: number; readonly untilMs: number }[] = []
  readonly stop: () => void

  constructor(stop: () => void) {
    this.stop = stop
  }

  /** The time in which at least one probe was waiting. */
  get totalMs(): number {
    let totalMs = 0
    let countedUntilMs = -Infinity
    for (const { fromMs, untilMs } of this.spans.toSorted((a, b) => a.fromMs - b.fromMs)) {
      totalMs += Math.max(0, untilMs - Math.max(fromMs, countedUntilMs))
      countedUntilMs = Math.max(countedUntilMs, untilMs)
    }
    return totalMs
  }

  includes(atMs: number): boolean {
    return this.spans.some(({ fromMs, untilMs }) => fromMs <= atMs && atMs <= untilMs + ROUNDING_MS)
  }
}

/** Returns the silences that the probes of `test`, a cluster or an actor system, share. */
export function silencesOf(test: object): Silences {
  return byTest.getOrInsertComputed(test, () => new Silences())
}

const byTest = new WeakMap<object, Silences>()
const ROUNDING_MS = 0.001
