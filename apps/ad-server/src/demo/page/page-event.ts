import type { ActorRow } from '../report/actor-rows.ts'
import type { Summary } from '../report/summary.ts'
import type { TourView } from '../launcher/tour/tour.ts'

/**
 * A run's phase. During `ending`, the run waits for the last ads to be charged and for replication to finish. `over`
 * marks the last event, whose summary covers the whole run.
 */
export type RunPhase = 'starting' | 'running' | 'ending' | 'over'

/** An update sent to the dashboard about twice a second. */
export interface PageEvent {
  readonly title: string
  readonly source: string
  readonly summary: Summary
  /** The texts that the page shares with the terminal. */
  readonly texts: {
    readonly actors: readonly ActorRow[]
    readonly index: readonly string[]
    readonly replicas: string
  }
  readonly tour: TourView
  /** How long the measured traffic has run; absent before it begins. */
  readonly elapsedMs?: number
  readonly speed: number
  readonly notices: readonly string[]
  readonly phase: RunPhase
  readonly timesOf: 'warming up' | 'last 10 s' | 'whole run'
}

/** Formats a server-sent event. The JSON has no line breaks, so one `data` line suffices. */
export function encodePageEvent(event: PageEvent): string {
  return `event: summary\ndata: ${JSON.stringify(event)}\n\n`
}
