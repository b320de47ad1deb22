import { sizeOf } from '../entity/timeline/timeline.ts'
import type { TimelineEvent, TimelineSink } from '../entity/timeline/types.ts'

export interface TimelineReport {
  readonly type: 'Timeline'
  readonly event: TimelineEvent
  readonly dropped: number
}

/**
 * Sends a node's timeline events to the launcher immediately, so that they survive a method that blocks or ends the
 * process. Drops events while too many are still unsent.
 */
export function timelineReporter(
  send: (report: TimelineReport, sent: () => void) => void,
): TimelineSink {
  let [unsentBytes, dropped] = [0, 0]
  return {
    add(event) {
      const isNew = 'kind' in event
      if (unsentBytes > (isNew ? UNSENT_BYTES_MAX : 2 * UNSENT_BYTES_MAX))
        return void (dropped += Number(isNew))
      const bytes = sizeOf(event)
      unsentBytes += bytes
      send({ type: 'Timeline', event, dropped }, () => (unsentBytes -= bytes))
      dropped = 0
    },
  }
}

const UNSENT_BYTES_MAX = 8 * 1024 * 1024
