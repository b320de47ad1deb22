import type { ActorSystem, Extension } from '../api/actor-system.ts'

/**
 * Defines a metric: its unprefixed name (counters end in `_total`), its help text, and a reader, which returns
 * undefined if there is no value. The label `by` distinguishes several values. The label `le` makes a histogram:
 * cumulative buckets up to `+Inf`, plus a value labeled `sum`. The `known` values of `by` start at 0, because
 * Prometheus sees no increase in a series' first sample.
 */
export type Figure<T> = readonly [
  name: string,
  help: string,
  read: (counts: T) => number | Iterable<Labelled> | undefined,
  by?: string,
  known?: readonly string[],
]

/** A label value, and the metric's value for it. */
export type Labelled = readonly [label: string, value: number]

/** A group of related metrics. */
export interface MetricSource<T = never> {
  /** Returns the data for all `figures`. Called once per scrape. */
  readonly counts: () => T
  readonly figures: readonly Figure<T>[]
  /** Labels shared by all `figures`, such as the entity type. Default: none. */
  readonly labels?: Readonly<Record<string, string>>
}

/** A system's registry of metrics. Packages add their sources once, independently of any exporter. */
export class MetricSources {
  readonly #system: ActorSystem
  readonly #sources: MetricSource[] = []
  readonly #subscribers = new Set<(source: MetricSource) => void>()

  /** Use `MetricSources.get` instead. */
  constructor(system: ActorSystem) {
    this.#system = system
  }

  static get(system: ActorSystem): MetricSources {
    return system.extension(extension)
  }

  /** Exposes `source` to current and future exporters. An exporter's error is only logged, so the caller continues. */
  add<T>(source: MetricSource<T>): void {
    const known = source as unknown as MetricSource
    this.#sources.push(known)
    for (const subscriber of this.#subscribers) {
      try {
        subscriber(known)
      } catch (err) {
        this.#system.log.error({ err }, 'metrics not exposed')
      }
    }
  }

  /** Calls `subscriber` with every current and future source. Returns a function that unsubscribes. */
  subscribe(subscriber: (source: MetricSource) => void): () => void {
    for (const source of this.#sources) subscriber(source)
    this.#subscribers.add(subscriber)
    return () => void this.#subscribers.delete(subscriber)
  }
}

const extension: Extension<MetricSources> = {
  name: 'metric-sources',
  create: (system) => new MetricSources(system),
}
