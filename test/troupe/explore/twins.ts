import type { App } from 'troupe'
import type { Harness } from 'troupe/test'

/** An app with one bug, its corrected twin, and a scenario for both. */
export interface Twins {
  readonly bug: string
  /** The fault that exposes the bug, as `exploreApp` words it. */
  readonly foundBy: RegExp
  create(isFixed: boolean): { app: App<unknown>; scenario: (t: Harness) => Promise<void> }
}
