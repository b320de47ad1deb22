import type { ActorSystem } from './actor-system.ts'
import type { Extension } from './extension.ts'

/** What a system has counted since it started. */
export interface SystemMetrics {
  /** Messages that were handled, by actors of packages too; signals do not count. */
  readonly messagesProcessed: number
  /** Those of packages, under `/system`, included. */
  readonly actorsStarted: number
  /** How many of them have stopped. */
  readonly actorsStopped: number
  /** What handlers threw, whatever supervision made of it. */
  readonly failures: number
  /** Restarts by supervision, those after a pause included. */
  readonly restarts: number
  /** Questions to which no reply came in time. */
  readonly asksTimedOut: number
  /** Messages whose receivers did not know what to do with them. */
  readonly unhandled: number
  /** The most messages that ever waited for one actor when its turn came. */
  readonly mailboxHighWater: number
  /** Messages that reached nobody, by reason. */
  readonly deadLetters: ReadonlyMap<string, number>
}

/**
 * A figure: its name without the prefix (counters end in `_total`), a sentence about it, and how it is
 * read. Several values of one figure are told apart by the label `by`. Undefined: there is none now.
 */
export type Figure<T> = readonly [
  name: string,
  help: string,
  read: (counts: T) => number | Iterable<Labelled> | undefined,
  by?: string,
]

/** One of several values of a figure, behind the value of its label. */
export type Labelled = readonly [label: string, value: number]

/** Counts that belong together, as a monitoring system sees them. */
export interface MetricSource<T = never> {
  /** What the figures are read from: asked once for all of them, and only when somebody looks. */
  readonly counts: () => T
  /** What there is to see. */
  readonly figures: readonly Figure<T>[]
  /** The same for all figures: which entity type they are about, say. Default: none. */
  readonly labels?: Readonly<Record<string, string>>
}

/**
 * What the packages of a system count, for whoever exposes it. A package says once what it has; it
 * need not know who is listening, nor whether anybody is.
 */
export class MetricSources {
  readonly #system: ActorSystem
  readonly #sources: MetricSource[] = []
  readonly #followers = new Set<(source: MetricSource) => void>()

  /** Use `get`. */
  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Those of `system`. */
  static get(system: ActorSystem): MetricSources {
    return system.extension(extension)
  }

  /** Has `source` exposed by all who follow, now and later. A follower that fails is logged: what counts must go on. */
  add<T>(source: MetricSource<T>): void {
    const known = source as unknown as MetricSource
    this.#sources.push(known)
    for (const follower of this.#followers) {
      try {
        follower(known)
      } catch (err) {
        this.#system.log.error({ err }, 'metrics not exposed')
      }
    }
  }

  /** Tells `follower` of every source there is, and of those to come. Returns how to end that. */
  follow(follower: (source: MetricSource) => void): () => void {
    for (const source of this.#sources) follower(source)
    this.#followers.add(follower)
    return () => void this.#followers.delete(follower)
  }
}

const extension: Extension<MetricSources> = {
  name: 'metric-sources',
  create: (system) => new MetricSources(system),
}
