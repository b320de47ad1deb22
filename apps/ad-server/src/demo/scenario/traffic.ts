import type { CatalogData } from '../../catalog/catalog-data.ts'

/** A simulation's input: its catalog and traffic model. */
export interface Drive {
  readonly scenario: CatalogData
  /** Returns the catalog for the day containing `scenarioMs`, since recorded bids vary by day. */
  readonly scenarioOn: (scenarioMs: number) => CatalogData
  readonly traffic: Traffic
  /** The row counts of each replayed file; empty without recordings. */
  readonly rows: readonly RowCounts[]
  /** Notes for the user about problems in the recordings, and how the data was adjusted. */
  readonly remarks: readonly string[]
}

export interface Traffic {
  /**
   * The scenario time at which a run begins, in Unix milliseconds. Unless it resumes an earlier run, a run starts at
   * midnight, since budgets are daily.
   */
  readonly startMs: number
  /** Returns the page view rate at a time, relative to the mean. */
  readonly volumeAt: (scenarioMs: number) => number
  /** Chooses the next page to view. `draw` is a random number in [0, 1). */
  readonly nextPage: (draw: number) => PagePlace
  readonly clickFactorAt: (advertiserId: string, scenarioMs: number) => number
}

export interface PagePlace {
  readonly site: number
  readonly page: number
}

/** A recorded file's row counts. Every row read is either used or refused. */
export interface RowCounts {
  readonly file: string
  readonly read: number
  readonly used: number
  readonly refused: Readonly<Record<string, number>>
}
